// Package recovery returns the messages that a promotion has lost to their stores.
//
// # Problem
//
// A standby site may be behind when an operator promotes it. The old site then has confirmed messages that the new one never got.
// When its servers return, they set their states aside in files. So does a server whose cluster was formed again without it.
//
// A plain publish of these messages would do harm, because the stores have moved on. Subscribers had acknowledged some of them,
// publishers have sent others again, keys have newer values, and a full queue would drop a new message for an old one.
//
// # Words
//
//	target  a durable, the outlet of a link, or retention, for which the old site had kept a message
//	label   the name of a target in reports, such as "queue orders"
//
// # Steps
//
// The client connects two calls, directly or through a file. [Recoverer.SiteLost] is the export, on any server:
//
//  1. It asks all servers for their saved states, and the leaders for the forks of the present stores.
//  2. It reads the most advanced states, and selects the messages that a fork has cut off and that a target still wanted.
//  3. It asks each store's leader for a dry run. The leader omits the messages that the store has again, or that have expired.
//  4. It sends the messages with their targets, and then a report.
//
// [Recoverer.RecoverMessages] stores them, on the leader of one store. It first asks the stores behind the links whether they discard.
// Then it repeats these steps for up to maxPerTransaction messages at a time:
//
//  1. A targetFilter decides which targets get each message, as in the dry run. It leaves out those that have refused.
//  2. It proposes one transaction. If a target is full, the state machine refuses, and the leader tries half as many messages.
//  3. A target that refuses a single message gets no further one. The other targets continue.
//
// Finally, the client calls SiteLost again, to mark the files that have nothing left to recover.
//
// # Invariants
//
//  1. No target gets a message twice. The store records each recovery in its log, so an operator can repeat any run (store/recover.go).
//  2. No recovered message pushes out another one, or replaces a newer value (store/limits_onlyadds.go, store/recover_belated.go).
//  3. A target that has refused once does so for the whole run. So it gets its lost messages in their order.
//  4. A message keeps its age, unless the operator asks for expired messages.
//
// This package predicts no room, and keeps no state between calls.
//
// # Example
//
// East confirms the messages 1 to 5 for the durables billing and mail. West has only 1 and 2 when the operator promotes it.
// The publisher sends 5 again, and new messages fill mail until it has room for one.
//
// East returns, and the export sends 3 and 4. Billing gets both. Mail gets 3, and the response names it as full.
// When mail has room again, a second run gives it 4, and gives billing nothing.
//
// # Limits
//
// The recovery does not restore the queues, exchanges and bindings of a virtual host. It finds a queue that was declared again by its name.
// An import also gives its lost lines to RecoverMessages. They bypass the filter, and limits treat them as ordinary publishes.
// For a new rare case, prefer a clear refusal to a mechanism. docs/internals/sites.md lists the checks against duplicates.
//
// # Files
//
//	export.go               SiteLost and its steps
//	export_states.go        finds the saved states
//	export_forks.go         finds the forks of the present stores
//	export_sources.go       chooses the states to read
//	export_store.go         sends the lost messages of one store
//	export_options.go       reads the operator's options for one store
//	export_dryrun.go        answers a dry run, on the leader
//	export_republished.go   omits the messages that a publisher has sent again before a link
//	export_report.go        reports the messages that stay out
//	export_topology.go      sends the old topology of a virtual host
//	export_mark.go          marks recovered files
//
//	recover.go              RecoverMessages and its steps
//	recover_transaction.go  prepares one transaction, and handles its refusal
//	recover_batch.go        groups messages by their targets, and encodes them
//	recover_buffers.go      creates missing dead-letter buffers
//
//	filter.go               checks whether a target exists, and whether the message has expired there
//	refusals.go             keeps messages from targets that are full, or behind which something discards
//
//	recoverer.go, calls.go  the handlers' options, and the calls between servers
//	links.go                the paths and positions of links
//	links_ends.go           asks the stores behind links for their rules
//	labels.go               the labels of targets
//	virtualhost.go          the stores and queues of a virtual host
//
// This package is not offered to users, and may change in any version.
package recovery
