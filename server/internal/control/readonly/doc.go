// Package readonly switches the realm, clusters and stores between read-only and read-write, by their
// windows or on an operator's command. Package realm/schedule computes the windows.
//
// This package is not offered to users, and may change in any version.
package readonly
