// Package forward decides what the source of a link sends, and when it settles.
//
// This package is not offered to users, and may change in any version.
//
// The leader of the source runs a [Sender] for each outlet. The sender first asks the destination for
// its positions. Then it sends the backlog behind them as Forward commands, without waiting for each
// answer. It settles what the destination has confirmed. After any doubt it asks again.
//
// The two state machines alone make sure that the destination stores each message once and in order.
// So commands may be lost, repeated or late, and a deposed leader may continue to send. The caller
// must only give each answer to the sender that asked, in the order of its parcels.
//
// The package is deterministic: it has no clock, goroutine or I/O. The server and the simulator both
// drive it. One goroutine at a time may use a Sender.
package forward
