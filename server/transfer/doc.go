// Package transfer moves the states of services. It lets package states save, load and back up the
// services of this server, and it copies a store to another part of its cluster when the storage class
// changes. storemove.go explains why that is safe.
package transfer
