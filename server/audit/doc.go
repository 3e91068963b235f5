// Package audit writes who changed what on a server, and what was refused: one JSON object per line.
//
// This package is not offered to users, and may change in any version.
//
// [Log.Record] never fails and never waits for a disk to be synced. If the file cannot be written, the
// server's log says so, and the next line that can be written says how many are missing. An attacker
// cannot fill the disk: the files have a limit, and of the refusals of one address only some are
// written, with the number of the others. The routine of programs has files of its own: see [Class].
//
// Records have no place for messages, passwords or tokens.
package audit
