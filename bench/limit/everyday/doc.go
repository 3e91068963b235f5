// Package everyday has the everyday loads of the comparisons: many connections, one message
// at a time, and each message handled and acknowledged.
//
// It guarantees that both sides of a comparison get the same load and the same measurement,
// because the scenario everyday of package bench runs on both.
//
// It starts no servers.
package everyday
