// Package streaming has the mechanics of a client's stream: the queue of its outgoing items, the window
// that bounds its answers, the measure of its silence, and the limits of gRPC. It also knows the open
// streams, so that the server can end them.
//
// This package is not offered to users, and may change in any version.
//
// The data that waits for a client is bounded by its window or its credit. A client that does not read
// delays no other client. The server drops a client that neither sends nor reads.
package streaming
