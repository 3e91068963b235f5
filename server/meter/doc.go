// Package meter bounds the memory that a server uses for its clients.
//
// This package is not offered to users, and may change in any version.
//
// A [Meter] counts what each call holds: received data that its handler has not processed,
// and data that the client has not read. gRPC's windows bound that for one call, but not for
// thousands of them. If all calls together hold more than the limit, the meter
//
//   - ends the connections whose clients have kept the server waiting longest, for the rest of
//     a request or for reading an answer;
//   - reads no more from connections that hold much, until others hold less.
//
// Connections on which no user has made a call yet share a small account of their own: see strangers.
//
// The meter also makes handlers wait before they load anything for a client that has not shown that it
// reads: see proof.
//
// So a slow or greedy client loses its connection, and a client that only sends more than the
// server can process is slowed down. A client whose connection ends connects again, and
// continues: a publisher learns what became of its messages, and messages that were delivered
// and not acknowledged are delivered again.
//
// The meter sees the frames of HTTP/2 as they pass, because grpc-go reports none of this. The lean transport
// does report them: see [Told]. The meter also slows down connections that begin calls at an excessive rate.
//
// A gateway for another protocol counts in the same accounts. It opens a [Line] for each connection, and begins a
// [Request] with the first header. After the login, [Request.Enter] gives the request a place of its [Kind], in the shares
// of its user and its store. The request then asks for memory before it allocates it, and reads and writes through
// the meter, which so knows who keeps it waiting. The meter knows nothing of the protocol but how to interrupt a request.
package meter
