// Package records makes TLS cheaper for large writes and reads.
//
// Package crypto/tls makes a system call for each record of 16 KiB, in both directions. A [Raw]
// below it and a [Conn] above it send all records of one Write together, and read ahead.
// [Conn.TryWrite] sends a small message without ever waiting.
package records
