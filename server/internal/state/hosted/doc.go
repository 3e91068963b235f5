// Package hosted is the table of the persistence services on this server, with what is known of each.
// Package reconcile fills the table, and the other parts note there what they learn. The package also
// tells other servers about these services, and asks about theirs.
//
// This package is not offered to users, and may change in any version.
package hosted
