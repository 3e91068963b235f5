// Package link moves the messages of links between the leaders of two stores.
//
// This package is not offered to users, and may change in any version.
//
// A pair is one source and one destination of a link. The leader of the source's cluster runs a
// goroutine for each pair. It opens a gRPC stream to the leader of the destination's cluster, over
// the connection of package relay, and sends Forward commands. That leader proposes them in order,
// and answers each after it is applied.
//
// # What it guarantees
//
//   - Only servers of the realm can open a stream. No client can, not even through a relay.
//   - The commands on the way to one server have a limit in bytes, however many pairs there are. It
//     bounds the memory of both servers.
//   - An idle pair has no timer, sends nothing, and proposes nothing.
//
// # What it does not do
//
// It decides nothing about messages. Package store/forward says what to send, and the two state
// machines refuse everything else. So a stream may end at any moment, and a view may be out of date.
package link
