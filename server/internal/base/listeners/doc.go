// Package listeners protects the listeners of a server. It bounds their connections by the files that the
// process may open, and gives them their certificates. Package secure does the handshakes.
//
// This package is not offered to users, and may change in any version.
package listeners
