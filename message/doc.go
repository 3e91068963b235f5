// Package message defines the format of messages and of the batches that carry
// them. It also has matchers, which select messages by their fields.
//
// # Start here
//
// An application needs only a [Message], which has an opaque body, typed fields and headers:
//
//		m := &message.Message{Body: []byte(`{"extra": "cheese"}`), Key: "order-17"}
//		m.SetString("item", "pizza").SetInt("count", 2)
//
//	  - Body has the content, in any format. Servers never read it.
//	  - Fields are for what servers must see, to filter messages: [Message.SetString], [Message.SetInt], [Message.Get].
//	  - Headers are texts about the message: [Message.SetHeader], [Message.Header].
//	  - Key orders messages, and selects their place in a map. TTL and DeliverAfter say when a message expires, and when it is due.
//	  - An [ID] numbers a stored message.
//
// Package client publishes and receives messages. All other names of this package are for servers, gateways and tools.
//
// # Batches
//
// A [Builder] packs messages into a batch. The same bytes of that batch travel over the network, are
// stored in the log and reach the subscribers. A [Batch] is a read-only view of
// these bytes. Servers cut batches ([AppendSelection]), match them ([Matcher],
// [Index], [Search]) and check them ([ParseBatch], [Batch.Validate]) without
// decoding messages.
//
// A message may also have a time to live, a time of delivery and a key ([Keys]). A batch
// may be compressed ([Options]). Servers add reserved headers to dead letters
// ([Builder.AddLetter]). [FromJSON] and [Message.AppendJSON] convert fields from and to
// JSON; package portable converts whole files.
//
// The field "subject" may hold a subject, such as orders.eu.new ([Message.SetSubject]). Matchers
// select subjects by patterns with wildcards ([ValidPattern], [JoinSubjects]).
//
// # Guarantees
//
//   - Every flipped bit in a batch is detected. Header, head and bodies each have a
//     checksum, which the publisher computes.
//   - No input makes a function of this package panic, or allocate more than the
//     limits in limits.go allow. A batch that ParseBatch accepted can be matched. A
//     batch that Batch.Validate accepted can also be cut and decoded.
//   - Parsing, matching, cutting and building uncompressed batches allocate nothing
//     in steady state. Neither does validating, if the batch has at most 32 names.
//   - Equal calls give equal bytes. Nothing depends on a clock, on random numbers
//     or on the order of a map.
//
// The package does not encrypt. It does not know stores or durables, and it does
// not assign ids to messages.
//
// # Format
//
// The format is a part of the public protocol. The section "Batches" of
// api/perdure/v1/README.md specifies it to the byte, and a test pins its example. A batch is
//
//	header | head | bodies
//
// The head has a directory of the messages, a dictionary of the names of their fields
// and headers, and a part for each message with its control, fields and headers. A
// message that is only a body has an overhead of 4 bytes.
//
// The files testdata/*.golden hold batches of each version. They are never
// rewritten, because later versions must still read old logs and saved states.
//
// # Ids
//
// A batch does not contain the ids of its messages. The store assigns a consecutive
// [ID] to each message when it applies the batch.
package message
