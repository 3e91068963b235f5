// Package route finds where a request goes. A [Finder] turns the name of an endpoint, a store or a cluster
// into a [Target]: the service on this server that may serve it. If another server must serve it, the
// error names that server.
//
// This package is not offered to users, and may change in any version.
//
// A handler uses the target to work in a turn of the group, to replicate a command, and to give an error
// its hint.
package route
