// Package tablepb is the contract of live tables: between table servers, front ends and their
// clients. The servers of a realm do not use it.
//
// The log of a table has the same frames. So fields are added, and never changed, removed or
// renumbered.
package tablepb
