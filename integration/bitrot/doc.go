// Package bitrot changes bytes of stored entries in a server's data directory, as a decaying disk does. Only tests use it.
//
// This package is not offered to users, and may change in any version.
//
// It reads the journal's format by itself, so it also works on the files of a running server.
package bitrot
