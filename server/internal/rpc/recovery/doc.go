// Package recovery exports and recovers the messages that a promotion has lost.
//
// This package is not offered to users, and may change in any version.
package recovery
