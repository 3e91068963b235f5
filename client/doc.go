// Package client is the Go client of a Perdure realm. docs/develop/go.md is the guide, and
// examples/orders is a whole application with its test.
//
// # Start here
//
// Most programs need only these names:
//
//   - [Connect] returns the one client that a program needs, and [Client.Close] ends it.
//   - A [message.Message] has fields, headers and a body. [Client.Publisher] opens an endpoint, and
//     [Publisher.Publish] stores a message there. After [ErrOutcomeUnknown], it may or may not be stored.
//   - [Client.Subscribe] receives the messages of a [Durable]. With [Shared], several instances of a
//     program share them; otherwise the newest instance takes over.
//   - [Subscription.Consume] calls a handler for each message, in several [Workers]. It acknowledges the
//     message, or retries it after an error. [Subscription.Drain] lets the handlers finish.
//   - Failures are silent and endless by default. [OnFailure] shows them, [WithRules] limits the tries and names a store for
//     dead letters, and [CancelOnLoss] ends a handler after the AckTimeout of those rules.
//     [Prefetch] sets how many messages a subscription holds.
//   - A [Delivery] is a received message: d.Body(), d.Text("item"), d.Int("cents"), d.Header("source").
//   - [Client.Map] opens a table of keys and values.
//   - [Client.Tx] publishes, changes keys and acknowledges in one step: all of it, or nothing. After [ErrDeliveryGone], stop;
//     after another [ErrConflict], read again and retry.
//
// "perdure dev" starts servers at 127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420, and package perduretest starts some in a test. Both have
// the endpoint "default", where programs can create durables and maps, and the store "dead-letters".
//
// # The rest
//
//   - Many messages at once: [Publisher.PublishAsync], [Publisher.Flush], [Publisher.PublishBatch].
//   - Repeating a publish safely, also after a restart: [Publisher.PublishOnce], [Client.TxOnce].
//   - Subjects instead of endpoints: [Client.PublishTo], [Client.SubscribeTo].
//   - Priorities: [Merge] receives from several subscriptions, the most urgent one first.
//   - Receiving without a handler: [Subscription.Receive], [Subscription.Fetch], [Subscription.All].
//   - Receiving without a subscription: [Client.Take] leases messages, and [Client.Settle] settles them from any client.
//   - Requests: [Client.Request] waits for the [Delivery.Reply] of a subscriber.
//   - Reading a store without changing it: [Client.Browse].
//   - The newest message of each key: [LastValue] follows it, and [Client.Table] keeps it in memory.
//   - One active instance: [Client.Group] and [Client.Lock], with a [Fence] for its writes.
//   - Options of Connect: [WithTLS], [WithCredentials], [WithRegion], [OnEvent].
//   - Creating endpoints and durables, applying a definition, and reading the status: [Admin].
//
// # Failures
//
// All streams reconnect by themselves. They find the leader of their store, notice a
// broken or silent connection, and continue at the next leader. If the client cannot
// reach a server, another one relays (WithProxy). WithRetry limits how long the client
// tries. A stream that ends for good reports the reason as an error.
//
// # What is guaranteed
//
// If Publish or a Future returns a nil error, the message is stored with the
// durability of its store, or no durable wanted it (see Receipt.Interested). An
// endpoint that confirms nothing is the exception: see Receipt.Confirmed. One
// publisher's messages are stored in the order in which they were published, each
// at most once, across reconnects and changes of leader.
//
// Publishing has three outcomes, and the client never mixes them up: stored (nil),
// unknown and not stored. If errors.Is(err, ErrOutcomeUnknown), the message may or
// may not be stored. Any other error means that it is not stored and will not be.
// When a context ends, only the waiting stops: a message that was already taken is
// still sent. After a deadline, the error's text says why the call waited. Close returns
// a failure to store that no call has reported.
//
// A subscription delivers each message at least once, in the order of the store;
// only redelivered messages come out of order. The client never holds more
// unacknowledged messages than the prefetch, so a slow application receives no more
// until it acknowledges. An acknowledgement is certain when AckSync has returned
// nil. Ack does not wait: the client sends the acknowledgement within about two
// milliseconds, and again after a reconnect. Drain waits for the server's
// confirmation, and fails without it. Consume and Close wait for one second, and do
// not report a missing confirmation.
//
// # What it does not do
//
// A transaction cannot span clusters or storage classes. The client keeps nothing on
// disk but the log of a Table. It does not filter out messages that were delivered to
// another process before. If a program dies before a message is confirmed, the message
// may or may not be stored.
//
// # Ownership and concurrency
//
// All methods may be called from several goroutines. A publisher encodes a message
// before the call returns, so the caller may reuse the message. The data of a
// Delivery shares the bytes of the received frame, so do not change it. Whatever you keep holds the
// whole frame in memory: copy a small part with strings.Clone or bytes.Clone.
//
// Every Close may be called repeatedly, and returns when its goroutines have ended.
// The context limits how long Close waits, but unsent data always gets one second. So
// you can pass Close the context whose end told the program to stop.
//
// # Where the code is
//
// The prefix of a file names its family: publish, subscribe, subjects, take, request, keys, group, tx, table, events, options and admin.
// All of them reach the servers through package internal/route. Package admin has the calls of operators.
package client
