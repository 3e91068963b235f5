// Package ours is our side of a comparison: it builds perdure from the module with
// which the comparison was built, and starts three new servers for each run.
//
// It guarantees that servers and their files are gone when Run returns. After StartDoor, the caller stops them.
package ours
