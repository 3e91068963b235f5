// Package lean is a transport for gRPC that costs little for each message. It sends the same HTTP/2 bytes as grpc-go,
// so a [Client] works with any gRPC server, and a [Server] with any gRPC client.
//
// A connection has one goroutine, its reader, which puts the bytes of each stream into that stream's inbox. A sender
// writes its frames itself, and never waits for the socket: a further goroutine writes what the socket does not take.
// Frames that come during a write share the next one. Streams with much data take turns by frame.
//
// A peer cannot make a connection hold more than its windows and the constants of limits.go allow. A peer that breaks
// the protocol, exceeds a window, or floods the connection with frames that carry no work, loses the connection.
//
// The package has no compression, name resolution, load balancing or retry policy, and knows only the call options
// [google.golang.org/grpc.Header], [google.golang.org/grpc.Trailer] and [google.golang.org/grpc.OnFinish].
package lean
