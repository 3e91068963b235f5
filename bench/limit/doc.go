// Command limit measures the naked pipeline: the minimum cost of replicating messages
// between three processes on this machine. A client sends batches to server A over TCP,
// A sends them to B and C, each appends them to a file, with or without fdatasync, and
// A confirms a batch when two of the three have appended it. There is no Raft, no gRPC
// and no Pebble, so no replicated store can be much faster.
//
// In an everyday load, A gathers single messages of many connections into batches. It also
// delivers the confirmed messages to workers, and logs their acknowledgements.
//
// It also measures perdure with the same bodies, batches and windows, in turns, and
// prints the figures of both.
//
// The three servers are separate processes of this program. They trust their input, and
// are useless after a restart.
package main
