package raftlog

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strings"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
)

// view is what is known of a copy without reading it.
type view struct {
	hole uint64 // an entry of which the opening knows too little, or 0

	generation uint32
	hard       hardState
	conf       *pb.ConfState // of applied; never changed in place
	applied    uint64
	first      uint64
	last       uint64 // at least first-1
	terms      terms  // from first-1 to last
}

func (v *view) mark() mark {
	return mark{
		generation: v.generation,
		term:       v.hard.term, vote: v.hard.vote,
		lastTerm: v.terms.last(), last: v.last,
	}
}

// Log is an engine's copy of one group. It implements cluster.Log.
//
// Its view changes when Append or Checkpoint is called, so reads see a write at once.
// In mode sync the append worker carries out the write later. Until then pending
// counts it, and a read that finds data missing waits for it.
type Log struct {
	engine *Engine
	group  uint64
	copy   Copy

	pending atomic.Int64 // changes not committed yet
	edges   atomic.Int64 // the checkpoints and installs among them

	mu struct {
		sync.RWMutex
		view
		hardDirty bool   // hard is not written yet
		votes     bool   // ... and not only because of its commit
		version   uint64 // rises when entries go
		cache     table  // recent entries; empty in mode memory
		lent      uint64 // up to here cached entries may have been appended as cluster.Write.Lent
		receiver  *Receiver
		closed    bool
		forgot    string // why the replica must not run
	}
	readers readers
	holds   holds
	damage  damage
	// ops are the changes that wait for the append worker; queue.mu guards them.
	ops []*change
}

func newLog(e *Engine, group uint64, c Copy, v view) *Log {
	l := &Log{engine: e, group: group, copy: c}
	l.mu.view = v
	l.readers.now.Store(math.MaxUint64)
	l.readers.before.Store(math.MaxUint64)
	e.cache.enter(l)
	return l
}

// Group returns the id of the group.
func (l *Log) Group() uint64 { return l.group }

// Copy returns whose copy this is.
func (l *Log) Copy() Copy { return l.copy }

// LossAllowed reports whether the durability mode allows the loss that MayHaveForgotten
// reports: the process ended in mode memory, or the machine did in mode async.
func (l *Log) LossAllowed() bool {
	switch l.forgotten() {
	case memoryEnded, bootUnknown, machineRestarted, gaveUp, superseded:
		return true
	}
	return false
}

func (l *Log) forgotten() string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.forgot
}

// GiveUp records, durably, that the replica of this copy never runs again. From then on
// MayHaveForgotten reports it. The copy keeps what it has.
func (l *Log) GiveUp() error { return l.fence(gaveUp) }

// The beginnings of the reasons that FenceAsPast records.
const (
	fromThePast = "its data is from the past, as after the restore of a disk: "
	astray      = fromThePast + "it has left the history of its group: "
)

// FenceAsPast is GiveUp for a copy that is older than what its group knows.
func (l *Log) FenceAsPast(e *cluster.PastError) error {
	if e.Astray {
		return l.fence(astray + e.Proof)
	}
	return l.fence(fromThePast + e.Proof)
}

// Astray reports whether the copy was fenced with [cluster.PastError.Astray].
func (l *Log) Astray() bool { return strings.HasPrefix(l.forgotten(), astray) }

// absent is the reason that FenceAsAbsent records.
const absent = "its group was formed again without it"

// FenceAsAbsent records, durably, that the group has continued without this copy. That replaces another reason.
func (l *Log) FenceAsAbsent() error { return l.refence(l.forgotten(), absent) }

// Absent reports whether FenceAsAbsent was called.
func (l *Log) Absent() bool { return l.forgotten() == absent }

func (l *Log) fence(why string) error { return l.refence("", why) }

// refence replaces the reason of the fence, if it is was.
func (l *Log) refence(was, why string) error {
	e := l.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.mu.registry.find(l.group)
	if known == nil || e.mu.closed {
		return ErrClosed
	}
	if known.Forgot == was {
		known.Forgot = why
		if err := e.mu.registry.save(e.disk, e.opts.Dir); err != nil {
			known.Forgot = was
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.forgot = known.Forgot
	return nil
}

// GaveUp reports whether GiveUp was called for a copy that had its data.
func (l *Log) GaveUp() bool { return l.Ended() || l.forgotten() == superseded }

// superseded is the reason that Supersede records.
const superseded = "its server gave it up, and has asked for a new replica"

// Supersede records, durably, that the server of a copy that has Ended asks for a new replica. From then on the group
// may confirm entries in the name of this copy.
func (l *Log) Supersede() error { return l.refence(gaveUp, superseded) }

// Ended reports whether the copy was given up, and has all that its group has confirmed in its name.
func (l *Log) Ended() bool { return l.forgotten() == gaveUp }

// MayHaveForgotten returns an error that wraps cluster.ErrMayHaveForgotten and
// says why, if the copy may lack something that was promised. It must then not
// take part under its replica id; Engine.Create begins a new copy.
func (l *Log) MayHaveForgotten() error {
	why := l.forgotten()
	if why == "" {
		return nil
	}
	return fmt.Errorf("%w: group %d replica %d: %s", cluster.ErrMayHaveForgotten, l.group, l.copy.ReplicaID, why)
}

// InitialState implements raft.Storage: the hard state as last given, and the
// configuration of the last checkpoint.
func (l *Log) InitialState() (*pb.HardState, *pb.ConfState, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.hard.proto(), proto.CloneOf(l.mu.conf), nil
}

// Term implements raft.Storage.
func (l *Log) Term(index uint64) (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case index+1 < l.mu.first:
		return 0, raft.ErrCompacted
	case index > l.mu.last:
		return 0, raft.ErrUnavailable
	}
	return l.mu.terms.at(index), nil
}

// LastIndex implements raft.Storage.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.last, nil
}

// FirstIndex implements raft.Storage.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.first, nil
}

// Snapshot implements raft.Storage: index, term and configuration of the last
// checkpoint, without data. Capture has the data.
func (l *Log) Snapshot() (*pb.Snapshot, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.mu.applied == 0 {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index:     new(l.mu.applied),
		Term:      new(l.mu.terms.at(l.mu.applied)),
		ConfState: proto.CloneOf(l.mu.conf),
	}}, nil
}

// window is how many entries are looked for at a time, so that a request for all
// of a long log costs what it returns.
const window = 256

// Entries implements raft.Storage. It ends before a damaged entry, unless that is the first one. Turns call it, so it
// waits for a repair only if the entry is above the last checkpoint: the replica cannot continue without such an entry.
func (l *Log) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	entries, err := l.entries(lo, hi, maxSize)
	found := l.repairable(err)
	switch {
	case found == nil:
		return entries, err
	case found.Index > lo:
		return l.Entries(lo, found.Index, maxSize)
	case lo <= l.checkpointed():
		return nil, l.repairLater(found)
	}
	e, err := l.repair(found)
	if err != nil {
		return nil, err
	}
	return []*pb.Entry{e}, nil
}

func (l *Log) checkpointed() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.applied
}

// entries is Entries without a repair.
func (l *Log) entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	var entries []*pb.Entry
	version, size := uint64(0), uint64(0)
	for at := lo; at < hi; {
		s := l.look(cluster.Range{Lo: at, Hi: min(hi, at+window)}, hi, limit{maxSize, size}, false)
		switch {
		case at > lo && (s.closed || s.version != version):
			return entries, nil // these were correct when they were read
		case s.closed:
			return nil, ErrClosed
		case lo < s.first:
			return nil, raft.ErrCompacted
		case hi > s.last+1:
			return nil, raft.ErrUnavailable
		}
		if err := s.fill(); err != nil {
			if err = l.settle(&s, err); err != nil {
				return nil, err
			}
			continue
		}
		version = s.version
		if entries == nil {
			entries = s.entries
		} else {
			entries = append(entries, s.entries...)
		}
		at += uint64(len(s.entries))
		if at < s.want.Hi {
			break // the limit is reached
		}
		size = s.limit.used
	}
	return entries[:len(entries):len(entries)], nil
}

// limit is how many bytes a read may return: all but the first entry must fit.
type limit struct{ most, used uint64 }

// take reports whether one more entry fits, and counts it.
func (m *limit) take(e *pb.Entry) bool {
	was := m.used
	m.used += encodedSize(e)
	return was == 0 || m.used <= m.most
}

// Command implements cluster.Log. It repairs a damaged entry, or returns a DamagedError.
func (l *Log) Command(index uint64) ([]byte, error) {
	l.readers.note(index)
	e, err := l.entry(index)
	if found := l.repairable(err); found != nil {
		e, err = l.repair(found)
	}
	return e.GetData(), err
}

// entry reads one entry, also below the first index. It repairs nothing.
func (l *Log) entry(index uint64) (*pb.Entry, error) {
	for {
		s := l.look(cluster.Range{Lo: index, Hi: index + 1}, index+1, limit{}, true)
		switch {
		case s.closed:
			return nil, ErrClosed
		case index > s.last:
			return nil, raft.ErrUnavailable
		}
		err := s.fill()
		if err == nil {
			return s.entries[0], nil
		}
		if index < s.first && err == errHole {
			if data := l.holds.dead(index); data != nil {
				return newEntry(index, 0, pb.EntryNormal, data), nil
			}
			err = cluster.ErrCollected
		}
		if err := l.settle(&s, err); err != nil {
			return nil, err
		}
	}
}

// sight is the part of the view that a read saw when it began.
type sight struct {
	log         *Log
	generation  uint32
	first, last uint64
	terms       terms
	version     uint64
	pending     bool
	closed      bool
	want        cluster.Range
	limit       limit
	entries     []*pb.Entry // the cached ones of want; holes are nil
}

// look records the view, and which of the wanted entries are cached. It stops when the
// cached entries alone exceed the limit. hi is the end of the whole request. keeps says
// that the caller may read the entries after a Trim; it then gets copies of entries
// that were Lent.
func (l *Log) look(want cluster.Range, hi uint64, m limit, keeps bool) sight {
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := sight{
		log: l, want: want, limit: m, generation: l.mu.generation, first: l.mu.first, last: l.mu.last,
		terms: l.mu.terms, version: l.mu.version, pending: l.pending.Load() > 0, closed: l.mu.closed,
	}
	if s.closed || hi > s.last+1 {
		return s
	}
	s.entries = make([]*pb.Entry, 0, want.Hi-want.Lo)
	for i := want.Lo; i < want.Hi; i++ {
		e := l.mu.cache.get(i)
		if e != nil && !m.take(e) {
			break
		}
		if e != nil && keeps && i <= l.mu.lent {
			e = owned(e)
		}
		s.entries = append(s.entries, e)
	}
	return s
}

var errHole = fmt.Errorf("raftlog: entry is not there")

// fill reads the entries that were not cached, up to the limit. Its error is errHole,
// or one about damage.
func (s *sight) fill() error {
	count := 0
	var hits, misses uint64
	for count < len(s.entries) {
		if e := s.entries[count]; e != nil {
			if !s.limit.take(e) {
				break
			}
			hits++
			count++
			continue
		}
		hole := count
		for hole < len(s.entries) && s.entries[hole] == nil {
			hole++
		}
		got, full, err := s.read(count, hole)
		if err != nil {
			return err
		}
		misses += uint64(got)
		count += got
		if full {
			break
		}
	}
	s.log.engine.cache.count(hits, misses)
	s.entries = s.entries[:count]
	return nil
}

// read reads entries[from:to] up to the limit. It returns how many it kept, and whether
// the limit stopped it.
func (s *sight) read(from, to int) (got int, full bool, err error) {
	var wrong error
	at := s.want.Lo + uint64(from)
	err = s.log.engine.shelf.scan(s.generation, cluster.Range{Lo: at, Hi: s.want.Lo + uint64(to)}, func(e *pb.Entry) bool {
		index := at + uint64(got)
		if e.GetIndex() != index {
			wrong = errHole
			return false
		}
		if index >= s.first && e.GetTerm() != s.terms.at(index) {
			wrong = &CorruptError{Index: index, What: fmt.Sprintf("it is of term %d, not %d", e.GetTerm(), s.terms.at(index))}
			return false
		}
		if full = !s.limit.take(e); full {
			return false
		}
		s.entries[from+got] = e
		got++
		return true
	})
	switch {
	case err != nil:
		return 0, false, err
	case wrong != nil:
		return 0, false, wrong
	case !full && from+got < to:
		return 0, false, errHole
	}
	return got, full, nil
}

// settle decides what a failed read means. It returns nil if the log was changing
// meanwhile; then the caller must look again.
func (l *Log) settle(s *sight, err error) error {
	// Damage in the right record is certain. A busy log always changes, so its reader must not wait for a quiet moment.
	if c := l.repairable(err); c != nil && c.record != nil && (c.Index < s.first || c.record.term == s.terms.at(c.Index)) {
		return inGroup(err, l.group)
	}
	l.mu.RLock()
	changed := l.mu.version != s.version
	l.mu.RUnlock()
	if changed {
		return nil
	}
	if s.pending {
		l.drain()
		return nil
	}
	if err == errHole {
		err = &CorruptError{Index: s.want.Lo, What: "it, or one soon behind it, is not there"}
	}
	return inGroup(err, l.group)
}

// inGroup names the group in a CorruptError.
func inGroup(err error, group uint64) error {
	var c *CorruptError
	if errors.As(err, &c) {
		named := *c
		named.Group = group
		return &named
	}
	return err
}

// encodedSize is the size of an entry as raft counts it: in protobuf.
func encodedSize(e *pb.Entry) uint64 {
	n := 2 + 1 + varintSize(e.GetTerm()) + 1 + varintSize(e.GetIndex())
	if len(e.GetData()) > 0 {
		n += 1 + varintSize(uint64(len(e.GetData()))) + len(e.GetData())
	}
	return uint64(n)
}

func varintSize(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// close makes further use fail, and waits for pending appends.
func (l *Log) close() {
	l.mu.Lock()
	l.mu.closed = true
	r := l.mu.receiver
	l.mu.receiver = nil
	l.mu.Unlock()
	if r != nil {
		r.discard()
	}
	l.drain()
	l.engine.cache.leave(l)
}

// rest returns the change that a clean stop still has to write, or nil.
func (l *Log) rest() *change {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.hardDirty || l.mu.generation == 0 {
		return nil
	}
	l.mu.hardDirty = false
	return &change{group: l.group, generation: l.mu.generation, hard: new(l.mu.hard)}
}
