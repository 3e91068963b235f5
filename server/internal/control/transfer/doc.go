// Package transfer moves the states of services. It lets package states save, load and back up the
// services of this server, and it copies a store that gets another storage class or another cluster.
// storemove.go explains why that is safe.
//
// This package is not offered to users, and may change in any version.
package transfer
