// Package dispatch decides which subscriber gets a message now.
//
// This package is not offered to users, and may change in any version.
//
// The leader of a cluster has one [Dispatcher] for each durable. It matches
// what the durable still owes, which the replicated record knows ([Source]),
// with the credit of the subscribers that are attached.
//
// # Pure, and owned by the group's turns
//
// A Dispatcher has no goroutine, clock, lock or I/O, draws no random number and
// never ranges over a map: equal calls give equal answers, so the simulator can
// replay it. It is called in turns of the group, because it reads the durable's record,
// which may only be read there. Package server/service tells it what happened, and
// passes on what [Dispatcher.Next] hands out.
//
// # Where an id is
//
// New ids are handed out in order; the cursor is one past the last of them.
// Every pending id below the cursor is in exactly one place:
//
//	          Next                Ack                 Gone
//	pending --------> held by one ------> settling ----------> forgotten
//	       Nack,       |  ^  |               ^
//	     Detach, Recall|  |  |Nack, not yet  | Ack after a failover
//	                   v  |  v               |
//	               returned <-- delayed      |
//	                   |    time has come    |
//	                   +---------------------+
//
// Ids above the cursor have a place only if a subscriber has named them, or if they have failed. An id in "settling" was
// acknowledged, but the settlement was not applied yet; it is not handed out. A
// message that a subscriber rejects, or whose deliveries have failed too often, is parked
// instead of returned: see fail.go.
//
// All of it is kept in runs of ids, never one by one. See runs.go.
//
// # Guarantees
//
//   - No id is held by two subscribers at once.
//   - No id above the replicated dispatch watermark is handed out, so a new
//     leader knows which messages may have been delivered.
//   - Returned ids go first, lowest first, then new ids in order. A standard
//     durable therefore delivers in order, and a new attachment starts again at
//     the lowest id that is pending. Only messages that a nack delays are
//     delivered out of order, and the delay outlives the attachment that asked
//     for it.
//   - With priorities, that holds within each level, and the highest level that is due goes first: see lanes.go.
//   - No id is handed out after the record has condemned it. Its holder keeps it.
//   - With an order of keys, a message is delivered only when all messages of its key
//     before it are gone: see order.go.
//   - Messages that the subscribers of an earlier Dispatcher may still have wait for them, and so do later ones until Bypass: see holders.go.
//   - The loss of a client fails only a message that it held alone: see suspects.go and clients.go.
//     Other clients pass the suspects that wait for a trial: see remand.go.
//   - A message whose time or lease has ended gets another holder only after the record has that end.
//   - A message that belongs to a group goes only to subscribers of that group: see group.go.
//   - A standard durable hands out nothing while a lease holds messages: see lease.go.
//   - Subscribers that share a limit take turns, and together never pass it: see pool.go. Only Ask passes a limit.
//   - Otherwise Next leaves nothing behind that a subscriber has credit for.
//   - Losing a Dispatcher loses no message and acknowledges none: a new one
//     starts from the record.
//   - Cost follows the number of runs and batches, not of messages.
//
// # Counts
//
// A delivery that ended without an acknowledgement is counted in the record when
// its release is applied. But the message can be handed out again before that.
// [Span.Ended] is the number of deliveries that the record does not contain yet. Add
// it to the record's count to show how often a message was delivered.
//
// # What it does not do
//
// It replicates nothing: the caller proposes the settlements, releases and
// watermarks that the Dispatcher returns, and reports when they were applied. It times
// deliveries ([Rules]), but not connections: the caller detaches a subscriber that has
// disconnected. It sees ids that are added again below the cursor only after
// [Dispatcher.Ripe].
package dispatch
