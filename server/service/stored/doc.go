// Package stored reads messages from the log of a replica, for the work of a leader that depends on
// their content: dead letters, replays with a matcher, ordering by key, and compaction.
//
// This package is not offered to users, and may change in any version.
//
// The state machine knows only where a message is, and a turn of the group must not wait for a
// disk. So the caller asks the service in a turn, calls this package outside of it, and proposes or
// reports the result. The server and the simulator both do that.
//
// The log may free an entry in between. Its messages were settled then, or compaction has moved them.
// Backfill and Keys return cluster.ErrCollected in that case, and the caller asks the service again.
// Letters and Compacts leave the messages out.
//
// If no member has a whole copy of an entry, its messages match each matcher of a replay, and have no key. So the work
// continues, and the subscriber gets an error where these messages are due.
package stored
