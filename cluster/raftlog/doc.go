// Package raftlog keeps the logs and the state pages of many Raft groups in one
// place for each durability mode, so that one sync serves every group that
// waits. [Log] implements cluster.Log.
//
// This package is not offered to users, and may change in any version.
//
// # Shape
//
//	Engine (one per mode and server)
//	├── registry        which copies exist; boot id; clean stop   (file, replaced whole)
//	├── reserve         room on the disk for when it is full      (empty files)
//	├── watermark       what each copy promised                   (two slots, and a cell for each copy)
//	├── append worker   mode sync: one batch and one sync for all groups
//	├── beside          writes large checkpoints while their groups continue
//	├── shelf           where the bytes are: a journal and Pebble, or memory
//	│   ├── journal     entries and hard states, for all groups one stream
//	│   └── Pebble      copies, edges, pages, where entries below the first index are
//	└── Log × groups    terms, edges, hard state and recent entries in memory
//
// Every local copy of a group lives under a generation, a number that is never
// used again. A snapshot fills a new generation out of sight; one batch then
// switches the group's record to it. So an install, like a fresh replica id, is
// whole or has not happened. When the engine opens, it removes generations that no
// record names.
//
// # Format
//
// All integers are big endian. A key is generation (4 bytes), kind (1), rest.
//
//	generation 0: the engine's own
//	  0 'c'           next generation
//	  0 'f'           the first segment of the journal that an opening reads (8)
//	  0 'g' group(8)  copy: generation(4) replica(8) epoch(2) count(4) voters(8 each)
//	generation n: one copy
//	  n 1             hard state: term(8) vote(8) commit(8)
//	  n 2             edge: applied(8) first(8) term before first(8) ConfState (protobuf)
//	  n 3 page key    page
//	  n 4 index(8)    entry; only where tests keep entries in Pebble
//	  n 5 index(8)    where the journal has an entry below the first index:
//	                  segment(8) offset(4) length(4) term(8) type(1)
//
// A value is version (1), type (1, the raft.EntryType of an entry, else 0), two
// bytes kept for cipher and flags, CRC32C (4) of key, the four bytes before it
// and all behind it, then the content. The content of an entry is index (8),
// term (8; 0 if it came with a snapshot) and its data.
//
// Records of the journal: 1 is an entry, 2 a hard state, 3 an entry that was moved
// out of a segment in which little else was needed. If an entry carries its checksum
// (cluster.EntrySum), and was appended as one that does, the journal computes none.
//
// Before moved entries stands a journal.Remark, whose index is the commit index of their copy.
//
// An entry replaces all entries with higher indexes in its generation. The engine
// finds entries from the first index on by replaying the journal from its floor. For
// entries that a checkpoint leaves below the first index, it writes their positions
// to Pebble. So Pebble sees an entry only if it outlives the checkpoint, and then as a
// key of 13 bytes with a value of 33.
//
// The registry has the format of the directory. Before a directory gets content that an
// earlier version would misread, its format is raised, and earlier versions refuse it.
//
// # What it guarantees
//
//   - For one group, appends take effect in the order of the calls, and so do
//     checkpoints. A checkpoint never overtakes an append. After a crash, the log holds
//     a prefix of the appends, with a prefix of the checkpoints among them. A lost
//     checkpoint is made again from the log.
//   - Mode sync: done runs when the write is on disk. Mode async: when the
//     operating system has it; it reaches the disk within SyncInterval. While a sync is
//     far behind, done waits for it (lag.go). Mode memory: when it is in memory.
//   - Term never falls and the vote never changes within a term; a write that
//     would do so panics, because a caller that asks for it has already erred.
//   - An overwrite removes the whole former suffix in the same batch.
//   - A failed write or sync ends the process. Nothing rests on a retry. The engine
//     waits only for a full disk and for a lack of descriptors: it notices both before
//     anything is lost, and confirms nothing meanwhile.
//   - [Engine.Space] reports a nearly full disk while there is still room for writes
//     that free space: acknowledgements, checkpoints, the release of segments. See
//     reserve.go.
//   - Reads are checked: a hole, a record of another index or term, or a bad checksum
//     is an error, never a shorter log.
//   - With [Options].Members, a read repairs a damaged entry, durably, or returns a
//     [DamagedError]. It never returns or stores a copy that [Wanted.Accepts] refuses.
//     Other damage is a [CorruptError].
//   - [Engine.VerifyFiles] reports a file that the next opening would miss or refuse, unless it can write that file again.
//   - [Log.MayHaveForgotten] reports a copy that may lack something that it promised.
//
// # What it does not do
//
// It does not run Raft, decide what is dead, or repair pages. A copy that is corrupt or
// may have forgotten is replaced by [Engine.Create] under a new replica id.
//
// Damage to the end of the journal, or to the last 32 KiB of Pebble's log, looks like a torn
// write. Such pages are made again from the log. For entries and votes, the watermark tells
// the two apart: it is ahead of each confirmation, and on disk 100 ms later. Only a power cut
// in these 100 ms can take that proof, and only a second sync for each write could prevent that.
package raftlog
