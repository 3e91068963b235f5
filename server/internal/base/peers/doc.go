// Package peers is this server's knowledge of the other servers: how to call them, which features they
// have announced, which are up, and whose disks are full. Package cluster/peer carries the bytes.
//
// This package is not offered to users, and may change in any version.
//
// A part declares each of its calls as a [Call] with a number from calls.go, and answers it with
// [Call.Serve].
package peers
