// Package scrub finds entries that have changed on this server's disk, and gets whole copies of them from other servers.
//
// The log notices damage, verifies a copy and stores it (raftlog.Members). This package is its way to the other members.
// It also repeats failed repairs, reads all data about once a week, answers VerifyCluster, and says what it has found.
// Both verifications also check the files that the next start needs, and write them again if they can.
//
// It does not repair the pages of a state, or the log of the realm group, whose entries no message needs.
// docs/internals/disk.md describes the whole.
package scrub
