// Package channelstate decides what the methods of one AMQP channel do to its deliveries, publishes and confirmations.
//
// A [State] and an [Assembler] have no goroutine, clock or I/O. Their methods return what the caller must do.
//
// # Guarantees
//
//   - Each held delivery leaves the channel exactly once: in a [Settlement], or from [State.Close].
//   - A tag that is unknown, or settled already, is an error, and changes nothing.
//   - A transaction releases none of its publishes and settlements before its commit. A rollback makes its deliveries unsettled again.
//   - Confirmations come in the order of the publishes, one for each.
package channelstate
