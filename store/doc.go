// Package store is the replicated state machine of one cluster: its stores, their
// durables, the sessions of publishers, and the groups and locks of clients.
//
// This package is not offered to users, and may change in any version.
//
// [Machine] applies committed entries. It assigns an id to every accepted message,
// decides which durables want it, remembers the outcomes that each publisher session
// was told, enforces the limits of stores, and knows which entries hold no message
// that is still needed. It keeps no bodies: the log entry is the stored message, and
// the index records its place in the log.
//
// # Deterministic
//
// Equal entries leave equal states and give equal results on every replica.
// There is no clock here, no goroutine, no random number, no I/O, and no map is
// ranged over. Time comes with the entry: T, the stamp, for instants, and R, the
// running time, for durations. clock.go says how both advance.
//
// A command that does not decode changes nothing. It is counted and answered with
// [Invalid], because a malformed entry must not stop every replica for ever. A
// command of an unknown kind comes from a newer version. Apply then refuses the whole
// entry before it applies any part of it, so that a newer program can continue there.
//
// # Commands
//
// The first byte of a command is its kind. The table in command_kinds.go has a row for each kind,
// with the feature and the [Level] that it needs. A function such as [AppendPause] encodes
// a command. Beside publishing and settling, commands do these things:
//
//   - A transaction publishes and settles under conditions, or does nothing
//     ([AppendTransact]). Dead letters and changes of maps are transactions. A store remembers the
//     publish key of one for [PublishKeyWindow], and answers a repeat as it answered the first.
//   - A definition gives durables their rules, and stores their retention ([AppendDefine]).
//     Last-value and map durables keep only the newest message of each key.
//   - Messages expire, and delayed ones become due, only when the leader proposes
//     [AppendAdvance]. [Machine.Due] tells it when.
//   - A rewind replays retained messages ([AppendRewind]). The leader finds those that
//     match, and names them in [AppendBackfill].
//   - The leader removes expired and discarded messages that must become dead letters, or that a
//     subscriber may hold ([Durable.Condemned]). Priorities sort the messages of a durable ([Rank]).
//   - Clients join and leave groups and locks ([Roster]).
//
// # State in pages
//
// The state is kept in pages with a key and canonical content: equal states
// have equal pages, whatever happened before. [Machine.Changed] yields what
// changed since it was last asked, and [Machine.Hash] is the sum of the hashes
// of all pages and looks only at those touched since. Keys are a kind byte, an
// owner and a number, both 8 bytes big endian:
//
//	1  0        0        time, term, counters, level, whether suspended
//	2  0        store    a store
//	3  0        durable  a durable
//	4  durable  page     its pending messages (package durable)
//	5  durable  page     counts of ended deliveries (package durable)
//	6  store    page     up to 128 batches of the index
//	7  0        session  a publisher session
//	8  0        0        the load that is under way, and the last one that ended
//	9  0        0        the read-only stores, if there ever was one
//	10 0        0        the rules of the definition
//	11 0        roster   a group or a lock; page 0 has the last token
//	13 0        0        the chores: work that deletions and changed limits have left (chores.go)
//	14 chore    page     the messages of a deleted durable that the index still counts
//	16 store    page     from here to 31: the extensions of a store, such as its clock
//	32 durable  page     from here to 63: the extensions of a durable, such as its keys
//
// For the pages of a state that is being loaded, 64 is added to the kind.
//
// # Adopted durables
//
// A Deploy cannot create a durable whose name a dynamic one has. [AppendAdoptDurable]
// turns the dynamic durable into the listed one and keeps its backlog, if type and
// matcher agree. [Machine.Unplaced] lists the durables for which that is due. The
// durable's id changes, so its subscribers must subscribe again, and unacknowledged
// messages are redelivered.
//
// # Suspended
//
// A cluster is suspended from [AppendSuspend], or [AppendSuspendUnused], to
// [AppendResume]. The machine then answers [Suspended] to new batches, to attaching,
// creating or deleting durables, and to a definition that deletes anything. Nothing
// expires, because R stands still. Commands that end something are still applied:
// settlements, releases and detaching. So are commands that change nothing: a
// repeated batch is recognised, and ticks keep sessions alive.
//
// # Read-only
//
// [AppendAccess] says which stores are read-only. The machine then answers [ReadOnly] to
// new batches and new durables of these stores, and applies everything else: definitions,
// which the realm has accepted before, and saved states, too. The windows
// depend on time zones. So the leader computes them, and the machine only follows.
//
// # Levels
//
// A command never changes its effect within a [Level]. A correction of its effect takes the
// next level, which [AppendRaise] puts in force.
//
// # Compaction
//
// A Compact moves batches to its own entry, without the content of their dead messages, so that
// the log can free the old entries. [Machine.Sparse] finds such batches, and [AppendCompact] copies
// them. Ids, stamps, accounted sizes and the state hash stay as they are.
//
// # Sealed
//
// [AppendSeal] ends all changes of a store that moves to another group. The machine then
// answers [Sealed] to every command that names the store or one of its durables.
//
// [AppendCloseStores] only stops new messages, with the same answer, while a server counts what a definition would delete.
//
// # Forks
//
// [AppendFork] is the first definition of a cluster that was formed again. Each store then
// begins in an epoch that no lost entry can have used, and no load takes it below that epoch.
// A store remembers where its ids jump: see [Store.Forks]. [ForkInPlace] does the same to the used
// stores of a promoted standby, and empties all groups and locks.
//
// # Links
//
// A definition gives the source of a link a hidden durable for each destination, the [Outlet]. A [Forward]
// stores a batch of it at the destination, which remembers the [Position] of the last message.
// [AppendSettleLink] gives that position to the outlet. Package store/forward decides when.
//
// # Saved and loaded
//
// [Machine.Save] writes the state in the format of package statefile, without log
// positions and without ids that the realm assigned. [Machine.Summary] returns what
// its manifest would contain, the state hash included. [LoadOutline] returns a machine
// that can do both from the pages of a checkpoint, without the memory of the whole state.
//
// A file is loaded by commands, so that every replica gets it: [AppendLoadBegin], an
// [AppendLoadPart] for each block, and [AppendLoadCommit]. Until the commit, the
// loaded state is a separate machine inside this one. It is kept in pages like
// everything else, and is as safe as a message, but it is not visible. The commit
// compares the state hash. Then either all loaded stores replace their targets, or
// none does. The cluster is suspended from the first command to the last.
//
// # What a batch costs
//
// Without matchers a publish costs the same for 1 message as for 65,535: a
// range is added to each pending set and one record to the index. The record
// counts, in live, the pairs of a durable and a message that are pending. At
// zero the batch is dead; an entry is dead when all its batches are.
//
// For durables with matchers, each message is looked up once, in an index by field
// and value. Sizes are computed from the index alone. The size of a message is the
// size of its batch divided by the number of messages, rounded up. A batch counts as
// min(messages, live) messages. With one durable that is exact. With several it is at
// most the stored size, and at least the needed one.
//
// # What a backlog costs
//
// A backlog takes memory for its runs of pending ids and for its batches, however
// many messages they contain. A record of the index takes 56 bytes in the few pages
// that are in use, and about 12 in the others, which are kept in their saved form. Its
// log entry takes 14 more. A checkpoint writes only the pages that changed, so it does
// not grow with the backlog.
//
// A key takes its own bytes twice at most, and about 35 more. A time to live or a delay that
// differs from that of the message before takes about 30 bytes from [LevelCalendar] on.
//
// # What this package does not do
//
// It knows the messages of each lease. Of subscribers it knows only which ones may hold messages;
// package durable/dispatch knows the rest. It does not check permissions or message sizes; the server
// does, before it proposes. It writes nothing to disk; package cluster does.
//
// Nothing here is safe for concurrent use. A Machine belongs to the turns of its
// group, which run one at a time. A view, such as [Durable] or [Store], is valid
// until the next Apply. Copy what you need within the turn.
package store
