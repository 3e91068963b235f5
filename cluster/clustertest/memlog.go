package clustertest

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
)

// Mode is a durability mode, as in cluster/raftlog.
type Mode uint8

// The modes of a MemLog.
const (
	// Memory: Append takes effect and runs done at once; any crash forgets all.
	Memory Mode = iota + 1
	// Async: Append is written and runs done at once; Sync makes what was written
	// survive a power loss.
	Async
	// Sync: Append is queued. Write hands queued steps to the operating system;
	// Sync makes what was written durable and runs its dones.
	Sync
)

func (m Mode) String() string {
	return [...]string{"Mode(0)", "memory", "async", "sync"}[m]
}

// MemLog is a cluster.Log in memory. It knows what would survive which crash. It has no
// goroutine and no clock, and does the same in every run. It is not safe for use by
// several goroutines.
//
// Every Append and Checkpoint is one step. Steps are queued, then written (they survive
// the end of the process), then synced (they survive a power loss), in order. Reads see
// a step as soon as Append or Checkpoint was called.
type MemLog struct {
	mode   Mode
	copy   uint64
	forgot string
	dead   bool // crashed or stopped: appends are dropped

	now    *image // with all steps
	synced *image // with the synced ones

	// steps are the steps that are not synced. The oldest of them are written already;
	// written is their number.
	steps    []step
	written  int
	lent     []*pb.Entry // in now, and their data is overwritten some time after Trim
	receiver *memReceiver
}

// step is one Append or Checkpoint.
type step struct {
	write      cluster.Write
	installed  *image // by write
	checkpoint *cluster.Checkpoint
	done       func(here bool)
}

var _ cluster.Log = (*MemLog)(nil)

// NewMemLog returns a new copy: an empty log with these voters, durable at once.
// replica only names it.
func NewMemLog(mode Mode, replica uint64, voters []uint64) *MemLog {
	i := newImage(&pb.ConfState{Voters: voters})
	return &MemLog{mode: mode, copy: replica, now: i, synced: i.clone()}
}

// MayHaveForgotten returns why the copy may lack something that it promised, or nil.
// The error wraps cluster.ErrMayHaveForgotten.
func (l *MemLog) MayHaveForgotten() error {
	if l.forgot == "" {
		return nil
	}
	return fmt.Errorf("%w: replica %d: %s", cluster.ErrMayHaveForgotten, l.copy, l.forgot)
}

// Append implements cluster.Log. It panics on what raft never asks for.
func (l *MemLog) Append(w cluster.Write, done func(here bool)) (waits bool) {
	if l.dead {
		return false
	}
	s := step{write: w, done: done}
	if w.Install != nil {
		r, ok := w.Install.(*memReceiver)
		if !ok || r != l.receiver {
			panic("clustertest: install of a receiver that is not open")
		}
		l.receiver = nil
		s.installed = r.image
	}
	l.now.check(w, s.installed)
	l.take(s)
	return false
}

// Work implements cluster.Log: nothing ever waits for it.
func (l *MemLog) Work() bool { return false }

// copy replaces lent entries by copies, since a disk would have a copy, too.
func (s *step) copy() {
	if s.write.Lent {
		s.write.Entries, s.write.Lent = copies(s.write.Entries), false
	}
}

func copies(entries []*pb.Entry) []*pb.Entry {
	out := make([]*pb.Entry, len(entries))
	for i, e := range entries {
		out[i] = &pb.Entry{Term: e.Term, Index: e.Index, Type: e.Type, Data: bytes.Clone(e.GetData())}
	}
	return out
}

// Trim implements cluster.Log. It panics if an entry below was lent and is not written.
func (l *MemLog) Trim(below uint64) (borrows bool) {
	for _, s := range l.steps[l.written:] {
		if s.write.Lent && s.write.Entries[0].GetIndex() < below {
			panic(fmt.Sprintf("clustertest: replica %d trims below %d, and entry %d is not written", l.copy, below, s.write.Entries[0].GetIndex()))
		}
	}
	kept := l.lent[:0]
	for _, e := range l.lent {
		if e.GetIndex() >= below {
			kept = append(kept, e)
		} else if l.now.get(e.GetIndex()) == e {
			l.now.put(copies([]*pb.Entry{e})[0])
		}
	}
	clear(l.lent[len(kept):])
	l.lent = kept
	return l.mode != Memory
}

// Checkpoint implements cluster.Log.
func (l *MemLog) Checkpoint(c cluster.Checkpoint) error {
	if l.dead {
		return fmt.Errorf("clustertest: the log of replica %d has crashed", l.copy)
	}
	if err := l.now.checkCheckpoint(c); err != nil {
		return err
	}
	l.take(step{checkpoint: &c})
	return nil
}

// take applies a step to l.now, which reads see. In mode Memory the step is then done.
// In mode Async it is also written at once. In mode Sync it is queued for Write and
// Sync.
func (l *MemLog) take(s step) {
	if s.write.Lent && l.mode == Memory {
		panic(fmt.Sprintf("clustertest: replica %d lends memory to a log that keeps it", l.copy))
	}
	l.now.apply(s)
	if s.write.Lent {
		l.lent = append(l.lent, s.write.Entries...)
	}
	switch l.mode {
	case Memory:
		l.run(s.done, true)
	case Async:
		s.copy()
		done := s.done
		s.done = nil
		l.steps = append(l.steps, s)
		l.written++
		l.run(done, true)
	case Sync:
		l.steps = append(l.steps, s)
	}
}

func (l *MemLog) run(done func(bool), here bool) {
	if done != nil {
		done(here)
	}
}

// Queued is how many steps are not written yet. Only mode sync has any.
func (l *MemLog) Queued() int { return len(l.steps) - l.written }

// Unsynced is how many steps were written and are not synced.
func (l *MemLog) Unsynced() int { return l.written }

// Write hands the n oldest queued steps to the operating system, or all if there
// are fewer. No done runs.
func (l *MemLog) Write(n int) {
	if l.dead {
		return
	}
	to := min(l.written+n, len(l.steps))
	for i := range l.steps[l.written:to] {
		l.steps[l.written+i].copy()
	}
	l.written = to
}

// Sync makes every written step durable and runs the dones that waited for it, in
// order. A done may append; this sync does not include that.
func (l *MemLog) Sync() { l.SyncSome(l.written) }

// SyncSome is Sync of the n oldest written steps only.
func (l *MemLog) SyncSome(n int) {
	if l.dead {
		return
	}
	n = min(n, l.written)
	steps := l.steps[:n:n]
	l.steps = l.steps[n:]
	l.written -= n
	for _, s := range steps {
		l.synced.apply(s)
	}
	for _, s := range steps {
		// If a done crashes the log, the remaining ones do not run.
		if !l.dead {
			l.run(s.done, false)
		}
	}
}

// Flush writes and syncs everything queued, as one round of an append worker.
func (l *MemLog) Flush() {
	l.Write(l.Queued())
	l.Sync()
}

// Crash is how a MemLog ends.
type Crash struct {
	// Power says that the machine lost power. Then the synced steps survive, and the
	// oldest Keep of the steps that were only written. Otherwise only the process
	// ended, and all written steps survive.
	Power bool
	Keep  int
	// Wipe says that the disk is lost, too.
	Wipe bool
}

// Crash ends the log and returns it as the next start finds it. l accepts no more
// steps, and its pending dones never run.
func (l *MemLog) Crash(c Crash) *MemLog {
	l.dead = true
	next := &MemLog{mode: l.mode, copy: l.copy, forgot: l.forgot}
	if l.mode == Memory || c.Wipe {
		next.now = newImage(&pb.ConfState{})
		next.synced = newImage(&pb.ConfState{})
		next.forgot = "its memory ended with the process that held it"
		if c.Wipe {
			next.forgot = "its directory is empty"
		}
		return next
	}
	keep := l.written
	if c.Power {
		keep = min(c.Keep, keep)
		if l.mode == Async && next.forgot == "" {
			next.forgot = "there was no clean stop, and the machine has restarted since"
		}
	}
	// l is dead: the next log can take over its image.
	next.synced = l.synced
	for _, s := range l.steps[:keep] {
		next.synced.apply(s)
	}
	// A start syncs everything that it finds before it takes part.
	next.now = next.synced.clone()
	return next
}

// Stop ends the log cleanly and returns it as the next start finds it.
func (l *MemLog) Stop() *MemLog {
	l.Flush()
	return l.Crash(Crash{})
}

// InitialState implements raft.Storage.
func (l *MemLog) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return proto.CloneOf(l.now.hard), proto.CloneOf(l.now.conf), nil
}

// Entries implements raft.Storage.
func (l *MemLog) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	switch {
	case lo < l.now.first:
		return nil, raft.ErrCompacted
	case hi > l.now.last()+1:
		return nil, raft.ErrUnavailable
	}
	var entries []*pb.Entry
	size := uint64(0)
	for i := lo; i < hi; i++ {
		e := l.now.get(i)
		size += uint64(proto.Size(e))
		if size > maxSize && i > lo {
			break
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// Term implements raft.Storage.
func (l *MemLog) Term(index uint64) (uint64, error) {
	switch {
	case index+1 < l.now.first:
		return 0, raft.ErrCompacted
	case index > l.now.last():
		return 0, raft.ErrUnavailable
	}
	return l.now.term(index), nil
}

// LastIndex implements raft.Storage.
func (l *MemLog) LastIndex() (uint64, error) { return l.now.last(), nil }

// FirstIndex implements raft.Storage.
func (l *MemLog) FirstIndex() (uint64, error) { return l.now.first, nil }

// Snapshot implements raft.Storage.
func (l *MemLog) Snapshot() (*pb.Snapshot, error) {
	if l.now.applied == 0 {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index:     new(l.now.applied),
		Term:      new(l.now.term(l.now.applied)),
		ConfState: proto.CloneOf(l.now.conf),
	}}, nil
}

// Command implements cluster.Log.
func (l *MemLog) Command(index uint64) ([]byte, error) {
	if index > l.now.last() {
		return nil, raft.ErrUnavailable
	}
	e := l.now.get(index)
	if e == nil {
		return nil, cluster.ErrCollected
	}
	return bytes.Clone(e.GetData()), nil
}

// Pages implements cluster.Log.
func (l *MemLog) Pages(yield func(key, value []byte) error) (uint64, error) {
	return l.now.applied, l.now.yieldPages(yield)
}

// Capture implements cluster.Log.
func (l *MemLog) Capture() (cluster.Capture, error) {
	l.Trim(l.now.applied + 1) // a disk has copies of lent entries
	return &memCapture{l.now.clone()}, nil
}

// Receive implements cluster.Log.
func (l *MemLog) Receive(meta *pb.SnapshotMetadata) (cluster.Receiver, error) {
	if meta.GetIndex() == 0 || meta.GetConfState() == nil {
		return nil, fmt.Errorf("clustertest: a snapshot without index or configuration")
	}
	i := newImage(proto.CloneOf(meta.GetConfState()))
	i.applied, i.first, i.termBefore = meta.GetIndex(), meta.GetIndex()+1, meta.GetTerm()
	l.receiver = &memReceiver{log: l, meta: proto.CloneOf(meta), image: i}
	return l.receiver, nil
}

// memReceiver is a generation being filled.
type memReceiver struct {
	log   *MemLog
	meta  *pb.SnapshotMetadata
	image *image
}

func (r *memReceiver) Meta() *pb.SnapshotMetadata { return r.meta }

func (r *memReceiver) Page(key, value []byte) error {
	if r.log.receiver != r {
		return fmt.Errorf("clustertest: this snapshot was discarded or installed")
	}
	r.image.setPage(string(key), append([]byte{}, value...))
	return nil
}

func (r *memReceiver) Entry(index uint64, data []byte) error {
	if r.log.receiver != r {
		return fmt.Errorf("clustertest: this snapshot was discarded or installed")
	}
	if index > r.meta.GetIndex() {
		return fmt.Errorf("clustertest: entry %d in a snapshot at %d", index, r.meta.GetIndex())
	}
	r.image.put(&pb.Entry{Index: new(index), Term: new(uint64(0)), Type: pb.EntryType_EntryNormal.Enum(), Data: data})
	return nil
}

func (r *memReceiver) Abort() error {
	if r.log.receiver == r {
		r.log.receiver = nil
	}
	return nil
}

// memCapture is an image that does not change any more.
type memCapture struct{ image *image }

func (c *memCapture) Applied() uint64 { return c.image.applied }

func (c *memCapture) Pages(yield func(key, value []byte) error) error {
	return c.PagesWith(nil, yield)
}

func (c *memCapture) PagesWith(prefix []byte, yield func(key, value []byte) error) error {
	return c.image.yieldPages(func(key, value []byte) error {
		if !bytes.HasPrefix(key, prefix) {
			return nil
		}
		return yield(key, value)
	})
}

func (c *memCapture) Entries(live []cluster.Range, yield func(index uint64, data []byte) error) error {
	for _, r := range live {
		for i := r.Lo; i < min(r.Hi, c.image.applied+1); i++ {
			e := c.image.get(i)
			if e == nil {
				return fmt.Errorf("clustertest: entry %d is pinned and not there", i)
			}
			if err := yield(i, e.GetData()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *memCapture) Close() error { return nil }
