// Package eventlog has the kinds of events that operators want to know of, and the ring in
// which a server keeps its recent events.
//
// Events are in memory only, and do not depend on log levels. A flood of one kind is cut
// short, and pushes no event of a rarer kind out of the ring.
package eventlog
