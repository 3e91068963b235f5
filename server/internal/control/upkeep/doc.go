// Package upkeep does the background work that the leader of a cluster asks for, because it needs the
// log's bytes: it moves failed messages to their dead-letter store, replays retained messages, reads
// the keys of ordered messages, and compacts. Package stored reads those bytes.
//
// This package is not offered to users, and may change in any version.
package upkeep
