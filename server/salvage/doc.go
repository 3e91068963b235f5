// Package salvage finds the messages in log entries that no state machine can apply: those behind a damaged entry,
// and those in a journal whose other files are damaged.
//
// This package is not offered to users, and may change in any version.
//
// It has no state of a cluster. So it cannot tell which messages were refused, acknowledged or deleted, and knows no ids.
package salvage
