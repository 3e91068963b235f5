// Package faulty is a layer between a real server and its files. With it, tests cause
// faults of disks without rights on the machine:
//
// This package is not offered to users, and may change in any version.
//
//   - The machine loses power. [LosePower] drops a random part of the data that the
//     server has not synced, and the next process finds another boot id.
//   - A sync fails. As on Linux, the data stays readable, later syncs skip it, and it is
//     gone after a power loss, unless it was written again.
//   - The disk is full, or its syncs are slow.
//
// A [Disk] keeps a second copy of every file that the log engines write, outside of the
// data directory. The copy has only what was synced. So what the system still has in its
// cache is the difference between the two, also after the process was killed.
//
// # What it does not do
//
// It does not lose names: a file that was created, renamed or removed stays so. The crash
// tests of cluster/raftlog lose names, too. And the small files that a server writes
// itself, such as server.json, keep their content.
package faulty
