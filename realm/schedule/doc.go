// Package schedule computes when a realm, a cluster or a store is read-only: from the
// windows of its definition, and from what an operator has set by hand.
//
// This package is not offered to users, and may change in any version.
//
// Its functions depend on time zones only, and read no clock. State machines must not use
// them, because databases of time zones differ between servers.
package schedule
