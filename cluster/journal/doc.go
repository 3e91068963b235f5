// Package journal is a segmented, append-only log of records. The records of all
// groups of an engine go into one stream, with one write and one sync for all that
// are pending.
//
// This package is not offered to users, and may change in any version.
//
// # What it guarantees
//
//   - Records come back in the order in which they were appended, and whole: a
//     record has a checksum over its header and one over its data, and its header
//     names the checksum of the record before. Data that carries its own checksum
//     ([Record].Summed) is not summed again, but checked like all other.
//   - After Sync, every record that was appended before it survives a power cut.
//   - [Open] tells a torn tail from damage. Every record says how much of the
//     journal was on disk when it was written. If a later record says that a bad
//     record was on disk, the bad one is a [CorruptError]. Otherwise it was being
//     written when the machine stopped, and the journal ends before it. With
//     [Options].SkipsDamage, Open names the place of damaged records, and continues.
//   - The former content of a recycled file is never taken for a record: sequences
//     never fall within a file's life, and each opening has a nonce in its chain.
//   - The disk has room for a record before it is written. If it has none, or no file
//     can be opened, Append returns [ErrNoRoom] and has written nothing.
//   - After a write or a sync has failed, every further one fails, because the
//     content of the disk is unknown.
//   - All records that Open returns are on disk, even if a sync of a former process
//     failed and the system regards the data as written.
//
// # What it does not do
//
// It does not know what a record means, which of them is needed, or where the
// record of an index is: its caller keeps positions and releases segments. It
// starts no goroutine: Sync runs on the caller's. It does not lock its directory.
//
// Blind spot: the records behind the last one that was written after a sync. Damage to
// them looks like a torn tail, unless the caller knows more: see [Options].Written.
package journal
