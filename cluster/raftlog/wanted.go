package raftlog

import (
	"errors"
	"hash/crc32"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// Members are the other members of an engine's groups. Any goroutine may call the methods, and holds no lock of the engine.
type Members interface {
	// Fetch asks for a whole copy of an entry, and ends within seconds. It returns nil and no error if all members
	// have answered, and none has one. An error says for what the repair waits.
	Fetch(group uint64, w Wanted) (*Whole, error)
	// Noticed says that Log.Damaged or Log.Repaired has changed. It must not block.
	Noticed()
}

// Wanted is what a log still knows of a damaged entry. Servers exchange it as JSON.
type Wanted struct {
	Index     uint64
	Term      uint64  // 0 if it is unknown, as for an entry that came with a snapshot
	Length    *uint32 // of the data; nil if it is unknown
	Sum       *uint32 // of the data, from the record's header; nil if that is damaged too
	Committed bool
	// Any accepts what a log of the same history has at the index. Nobody applies such a copy: see [Log.Behind].
	Any bool
}

// Whole is an entry that a member has read and verified. Servers exchange it as JSON, and the data beside it.
type Whole struct {
	Term uint64 // 0 if it came with a snapshot
	Type pb.EntryType
	Sum  uint32 // CRC32C of Data
	// Kin says that the member's log has the same history as the one that asks: an index and a term name one entry in both.
	Kin       bool
	Committed bool
	Data      []byte `json:"-"`
}

// Accepts reports whether a copy is whole, and is the wanted entry. Nothing that is known may differ, and one of three
// things must prove it: the checksum, the term, or that both logs have committed the index.
func (w Wanted) Accepts(c *Whole) bool {
	carried, sealed := cluster.EntrySum(&pb.Entry{Type: &c.Type, Data: c.Data})
	switch {
	case crc32.Checksum(c.Data, castagnoli) != c.Sum, sealed && cluster.CheckEntry(c.Data) != nil:
		return false
	case w.Length != nil && int(*w.Length) != len(c.Data), w.Term != 0 && c.Term != 0 && w.Term != c.Term:
		return false
	case w.Sum != nil && len(c.Data) > 0:
		return *w.Sum == c.Sum || sealed && *w.Sum == carried
	}
	return c.Kin && (w.Any || w.Term != 0 && w.Term == c.Term || w.Committed && c.Committed)
}

// Lend returns this log's copy of an entry that another member wants, or nil if it has no whole one. The error is
// cluster.ErrCollected if it has freed the entry. Lend never waits for a repair, because the other member may wait for Lend.
func (l *Log) Lend(w Wanted, kin bool) (*Whole, error) {
	committed := l.committed(w.Index) // before the read: an entry that is not committed may be replaced
	e, err := l.entry(w.Index)
	if errors.Is(err, raft.ErrUnavailable) && l.Shortened() {
		e, err = l.behind(w.Index)
	}
	if found := l.repairable(err); found != nil {
		l.note(found)
	}
	if errors.Is(err, ErrCorrupt) || errors.Is(err, raft.ErrUnavailable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c := &Whole{Term: e.GetTerm(), Type: e.GetType(), Sum: crc32.Checksum(e.GetData(), castagnoli), Kin: kin, Committed: committed, Data: e.GetData()}
	if !w.Accepts(c) {
		return nil, nil
	}
	return c, nil
}

func (l *Log) committed(index uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return index <= max(l.mu.applied, l.mu.hard.commit)
}

// wanted describes a damaged entry.
func (l *Log) wanted(found *CorruptError) Wanted {
	w := Wanted{Index: found.Index, Committed: l.committed(found.Index)}
	r := found.record
	if r == nil || r.vague {
		return w
	}
	if w.Term = r.term; r.at.Length != 0 { // see hotEnd.standIn
		w.Length = &r.at.Length
	}
	if h, sum, ok := journalOf(l.engine).journal.Header(r.at); ok && h.Generation == r.generation && h.Index == w.Index && h.Term == r.term {
		w.Sum = &sum
	}
	return w
}
