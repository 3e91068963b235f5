package cluster

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// ErrMayHaveForgotten means that a replica's local copy may lack something that the
// replica promised. Its memory is lost, the end of its log may be lost, or its
// directory is empty although the group knows the replica. It must not take part
// under its old replica id (see doc.go, "The right to vote").
var ErrMayHaveForgotten = errors.New("cluster: this replica may have forgotten what it promised")

// ErrCollected means that the bytes of an entry were freed because no message in it
// is needed any more.
var ErrCollected = errors.New("cluster: entry was collected")

// ErrDamaged means that the bytes of an entry have changed on this replica's disk, and are not repaired. The replica
// still knows the entry's index and term, so it has forgotten no promise, and keeps its vote.
var ErrDamaged = errors.New("cluster: an entry is damaged")

// ErrRepairing is an ErrDamaged of Log.Entries that will probably be over soon.
var ErrRepairing = fmt.Errorf("%w, and is being repaired", ErrDamaged)

// ErrCorrupt means that the stored data of a log is damaged, and that no repair is in sight.
var ErrCorrupt = errors.New("raftlog: stored data is corrupt")

// ErrRepairWaits means that an entry is damaged, and that a member which may have a whole copy did not
// send it. A later read may succeed. Errors of this kind are [DamagedError]s.
var ErrRepairWaits = errors.New("raftlog: the repair of a damaged entry waits")

// DamagedError is the error of a read that has met a damaged entry, and got no whole copy from another member.
// It matches ErrDamaged, and either ErrCorrupt or ErrRepairWaits. It never matches ErrMayHaveForgotten.
type DamagedError struct {
	Group, Index uint64
	// Waits says why a later attempt may succeed. It is empty if all members have answered, and none has a whole copy.
	Waits string
}

func (e *DamagedError) Error() string {
	if e.Waits != "" {
		return fmt.Sprintf("entry %d of the log is damaged, and its repair waits: %s", e.Index, e.Waits)
	}
	return fmt.Sprintf("entry %d of the log is damaged, and no member has a whole copy", e.Index)
}

// Is makes the error match the sentinels that the type's comment names.
func (e *DamagedError) Is(target error) bool {
	return target == ErrDamaged || target == ErrCorrupt && e.Waits == "" || target == ErrRepairWaits && e.Waits != ""
}

// Log is one replica's local copy of its group: the Raft log, whose entries are the
// stored messages, and the pages of the state machine's last checkpoint. From the first
// index ([raft.Storage.FirstIndex]) on, the log has every entry, and Raft may ask for
// it. Below the first index, the log keeps only entries that a message needs. Command
// reads them, until a checkpoint names them as dead.
//
// Any goroutine may call the reading methods ([raft.Storage], Command, Capture) and
// Work. The others are called only in a turn of the group, or before the group runs.
// Turns run one at a time, but not always on the same goroutine.
//
// A Log may keep the bytes that it is given, so nobody may change them afterwards
// unless they are Lent. The bytes that it returns are shared and must not be changed
// either. A failed write ends the process: safety never rests on a retry (fsyncgate).
type Log interface {
	raft.Storage

	// Append writes w as one atomic step. It runs done when w is as durable as the
	// engine's mode promises. For one group, writes take effect and done runs in the
	// order of the calls.
	//
	// Engines that write inline (memory, async) run done before Append returns.
	// Otherwise done runs on the engine's append worker or within Work. It must not
	// block. Its argument here says that it runs within a call that the group made
	// itself, to Append or Work. After done, reads see the write; before, they may.
	//
	// Append returns waits if w has Here set and was left for the caller to write
	// with Work.
	Append(w Write, done func(here bool)) (waits bool)

	// Work writes and syncs the group's pending append on the calling goroutine, and
	// reports whether it did. It does so only if the append worker is idle and
	// nothing is pending in the engine but one small write of this group. Otherwise
	// it leaves everything to the worker.
	//
	// If Append returned waits, call Work soon, but not in a turn of the group,
	// because the disk may be slow.
	Work() bool

	// Checkpoint writes c as one atomic step without waiting for the disk. It
	// survives a crash only if every Append before it survives. The log may write it
	// later, and return its dead entries until then. A Capture sees it in any case.
	Checkpoint(c Checkpoint) error

	// Trim says that no replica will soon ask for the data of entries below an index,
	// so the log need not keep it in memory. After Trim, the log must not read these
	// entries from memory that was Lent. Trim reports whether the log accepts Lent
	// entries. A log that keeps appended entries in the caller's memory returns false.
	Trim(below uint64) (borrows bool)

	// Pages yields the key and value of every page of the state, and returns
	// the index at which it was taken; 0 and no page for a new copy. The slices
	// are valid during the call of yield only.
	Pages(yield func(key, value []byte) error) (applied uint64, err error)

	// Command returns the data of the entry at index, also below the first
	// index, or ErrCollected. It may wait for the repair of a damaged entry, and
	// returns ErrDamaged if that fails. So do the entries of a Capture.
	Command(index uint64) ([]byte, error)

	// Capture pins a consistent view of the copy as of its last checkpoint, to be
	// streamed to another replica or saved. Creating it is cheap. The log frees no
	// space that a capture pins.
	Capture() (Capture, error)

	// Receive begins a new generation, to be filled from a snapshot and then
	// installed by Append. At most one is open; a new call discards the former.
	Receive(meta *pb.SnapshotMetadata) (Receiver, error)
}

// Write is one atomic change of a Log.
type Write struct {
	// HardState is nil when unchanged. A write of nothing but a new Commit
	// need not be synced, nor even reach the disk before the next write.
	HardState *pb.HardState
	// Entries replace whatever the log holds from Entries[0].Index on,
	// including everything above the last of them.
	Entries []*pb.Entry
	// Summed says that every entry which looks as if it carried its checksum (see
	// EntrySum) does carry it. The checksum was computed or checked where the entry
	// came from, so the log may use it as its own.
	Summed bool
	// Lent says that the data of Entries will be overwritten some time after a Trim
	// above them. Trim reports whether the log allows that.
	Lent bool
	// Here says that the caller will call Work if Append returns waits.
	Here bool
	// Install, if not nil, makes the received generation the current one: its
	// pages, its live entries, a log that is empty and begins after the
	// snapshot, HardState and then Entries, in one switch.
	Install Receiver
}

// Checkpoint is state and edges at one applied index.
type Checkpoint struct {
	Applied   uint64
	ConfState *pb.ConfState // of Applied
	// Pages changed since the last checkpoint; a nil Value deletes the page.
	Pages []Page
	// First is the new first index, at most Applied+1. It never falls; the
	// index and term before it are kept, so that Raft can match on them.
	First uint64
	// Dead are entries below First that no message needs. The log frees their bytes,
	// but not before this checkpoint is as durable as they were.
	Dead []Range
	// Later says that some page is of a kind that earlier versions do not know.
	Later bool
	// Level is the replicated level of the state; above 0 only with Later.
	Level uint32
}

// Page is one piece of a state machine's state.
type Page struct {
	Key, Value []byte
	// Lazy, if not nil, stands for Value. Only the pages of a Checkpoint have it.
	Lazy LazyValue
}

// LazyValue is the content of a page that is not encoded yet. Any goroutine may call its methods, and their results never change.
type LazyValue = interface {
	Len() int
	Bytes() []byte
}

// Content returns the value of p. That of a deleted page is nil.
func (p Page) Content() []byte {
	if p.Lazy != nil {
		return p.Lazy.Bytes()
	}
	return p.Value
}

// Size returns the bytes of the key and the content.
func (p Page) Size() int {
	if p.Lazy != nil {
		return len(p.Key) + p.Lazy.Len()
	}
	return len(p.Key) + len(p.Value)
}

// Range is the indexes from Lo on and below Hi.
type Range struct{ Lo, Hi uint64 }

func (r Range) String() string { return fmt.Sprintf("[%d,%d)", r.Lo, r.Hi) }

// Capture is a pinned view of a Log at a checkpoint.
type Capture interface {
	// Applied is the index of the checkpoint.
	Applied() uint64
	// Pages yields the state, as Log.Pages does.
	Pages(yield func(key, value []byte) error) error
	// PagesWith yields the pages whose keys begin with prefix, in the order of keys. It
	// reads no other page. yield may call Entries.
	PagesWith(prefix []byte, yield func(key, value []byte) error) error
	// Entries yields the entries in live, in order, that are at or below
	// Applied. A missing entry is an error: the view is pinned.
	Entries(live []Range, yield func(index uint64, data []byte) error) error
	// Close releases the pin.
	Close() error
}

// Receiver is a generation being filled. It is invisible until installed.
type Receiver interface {
	Meta() *pb.SnapshotMetadata
	Page(key, value []byte) error
	// Entry adds the data of an entry at or below the snapshot's index.
	Entry(index uint64, data []byte) error
	// Abort discards it. After an install it does nothing.
	Abort() error
}
