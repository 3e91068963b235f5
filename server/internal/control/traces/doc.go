// Package traces turns the tracing of a server on, and records the spans of replication. Package messaging
// records those of publishing and delivery, and package spans exports them all.
//
// This package is not offered to users, and may change in any version.
package traces
