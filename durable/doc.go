// Package durable is the replicated record of what each durable still wants.
//
// This package is not offered to users, and may change in any version.
//
// A durable is a named, lasting interest in the messages of one store. The
// store numbers its messages; a durable keeps no bodies, only the numbers of its
// unacknowledged messages: its [Pending] set. For the few redelivered messages it also
// keeps how many deliveries ended without an acknowledgement ([Counts]), and how many
// more may have happened under earlier leaders ([Marks]). A [Calendar] says when messages
// expire or become due. [Sets] sort pending messages by their priority, or by why they must leave.
//
// # Replicated, so deterministic
//
// The store calls these values while it applies committed entries, on every
// replica and in log order. Equal calls leave equal values. Nothing here reads
// a clock, starts a goroutine, draws a random number, does I/O or ranges over a
// map.
//
// The momentary state (which subscriber is connected, how much credit it has, when
// to redeliver) is in package durable/dispatch, on the leader only. A new leader
// rebuilds it from these values.
//
// # Pages
//
// Values are kept and written in pages: pieces with a number of their own, so
// that a checkpoint writes only what changed, and the hash of the state costs
// only what was touched. The content of a page depends only on the value, not on its
// history: equal values have equal pages. [Tracker] records which pages changed.
//
// A [Pending] set is cut into regions of 65,536 ids. A region that holds at most
// 2,048 ids is one page, a list; others have a page for each 4,096 ids that are
// not all absent. So the cost of a durable that wants few of many messages depends on
// those few. A page is one of
//
//	1 | n      a run: n full pages of 4,096 ids, n as uvarint
//	2 | ids    a region: 1 to 2,048 ids, each as 2 bytes, big endian, ascending
//	3 | bits   512 bytes, bit i%64 of the little endian word i/64 is id i
//
// and its number is id>>12 of the first id it may hold. Runs are as long as can
// be, so that hundreds of millions of pending messages are a few bytes.
//
// A page of [Counts] is a list of (id & 4095 as 2 bytes, ended as uvarint),
// ascending.
//
// # Guarantees
//
//   - A message stays pending until the store removes it: for an acknowledgement, a
//     limit, an expiry or a purge, or with its durable.
//   - A count never falls while its message is pending.
//   - Damaged pages are reported by LoadPage or Loaded; nothing panics.
//
// Values are not safe for concurrent use: they belong to the turns of their group.
package durable
