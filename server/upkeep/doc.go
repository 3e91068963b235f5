// Package upkeep does the background work that the leader of a cluster asks for, because it needs the
// log's bytes: it moves failed messages to their dead-letter store, replays retained messages, and reads
// the keys of ordered messages. Package stored reads those bytes.
package upkeep
