// Package alias names messages whose publisher does not know their ids, because a fork came before the confirmation. The old
// site knows the same names. A store keeps them among the ids of its recovered messages, so it takes such a message only once.
//
// The alias of a batch is a hash in the range of very high epochs, with 16 zero bits at its end. Its messages follow it, from 1 on.
// The same set records the numbers by which links know lost messages, and the outlets that are newer than a fork.
// Stores and session files keep aliases, so the hashes never change.
package alias
