// Package dataapi serves the data API over HTTP and JSON. docs/develop/http.md describes it for users.
//
// This package is not offered to users, and may change in any version.
//
// The package is a user of package client. It asks its server who the sender of a request is, and makes the
// calls through a client that is connected within the process. All requests with the same login share that client,
// so their calls share streams and entries of the log. Permissions, failover and the reasons of errors are those of gRPC.
//
// The package keeps nothing that a later request needs, so a caller may send each request to another server.
package dataapi
