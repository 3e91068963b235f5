package raftlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
)

// spot is where a read has looked for an entry.
type spot struct {
	generation uint32
	placed
}

// foundDamaged returns the damage that the opening has found in the entries from the first index on, ascending. s may be nil.
func (s *journalShelf) foundDamaged(generation uint32) (list []*CorruptError) {
	if s == nil {
		return nil
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if h := s.mu.hot[generation]; h != nil {
		for i, p := range h.entries {
			if p.damaged {
				list = append(list, &CorruptError{Index: h.base + uint64(i), What: fmt.Sprintf("its record at %v", p.at), record: &spot{generation, p}})
			}
		}
	}
	return list
}

// markDamaged lets foundDamaged return an entry that a read has found damaged.
func (s *journalShelf) markDamaged(generation uint32, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.mu.hot[generation].find(index); p != nil {
		p.damaged = true
	}
}

// restore appends a whole copy of a damaged entry, like an entry that moves, and puts it on disk. It reports false if
// the entry has died or moved meanwhile.
func (s *journalShelf) restore(was *spot, e *pb.Entry) (stored bool, err error) {
	s.life.RLock()
	defer s.life.RUnlock()
	if s.life.closed {
		return false, ErrClosed
	}
	if p, err := s.lookUp(was.generation, e.GetIndex()); err != nil || p == nil || p.at != was.at {
		return false, err
	}
	if s.disk.reserve.exhausted() {
		return false, journal.ErrNoRoom
	}
	stored, err = s.replace(was, e)
	if err == nil {
		err = s.keepHard(0)
	}
	if err != nil && !errors.Is(err, journal.ErrNoRoom) && !errors.Is(err, ErrCorrupt) {
		fatal(s.disk.opts, fmt.Errorf("raftlog: store entry %d again: %w", e.GetIndex(), err))
	}
	return stored, err
}

// syncAll puts the journal and Pebble on disk.
func (s *journalShelf) syncAll() {
	s.life.RLock()
	defer s.life.RUnlock()
	if s.life.closed {
		return
	}
	if err := s.keepHard(0); err != nil {
		fatal(s.disk.opts, fmt.Errorf("raftlog: sync: %w", err))
	}
}

// replace appends the copy, and gives the entry its position.
func (s *journalShelf) replace(was *spot, e *pb.Entry) (stored bool, err error) {
	w, flight := &s.mu, new(journalWrite)
	w.Lock()
	w.flying[flight] = s.journal.Current() // so that tidy does not release the segment before it is on the account
	w.Unlock()
	defer func() {
		w.Lock()
		defer w.Unlock()
		delete(w.flying, flight)
	}()
	generation, index := was.generation, e.GetIndex()
	at, err := s.appendAgain(nil, []journal.Record{{
		Kind: journalMoved, Type: uint8(e.GetType()), Generation: generation, Index: index, Term: was.term, Data: e.GetData(),
	}})
	if err == nil {
		err = s.journal.Sync() // Pebble must not name a position that is not on disk
	}
	if err != nil {
		return false, err
	}
	now := placed{at: at[0], term: was.term, kind: e.GetType()}
	s.keeping.Lock()
	defer s.keeping.Unlock()
	w.Lock()
	hot := w.hot[generation].find(index)
	if hot != nil && hot.at == was.at {
		w.live[hot.at.Segment] -= hot.size()
		w.live[now.at.Segment] += now.size()
		*hot, stored = now, true
	}
	w.Unlock()
	if hot != nil {
		return stored, nil
	}
	p, err := s.coldOne(s.db, generation, index)
	if err != nil || p == nil || p.at != was.at {
		return false, err
	}
	b := s.newBatch()
	defer func() { err = errors.Join(err, b.Close()) }()
	w.Lock()
	s.coldGoes(generation, index, p)
	s.coldComes(generation, index, &now)
	w.Unlock()
	if err := putPosition(b, generation, index, &now); err != nil {
		return false, err
	}
	return true, s.db.Apply(b, pebble.NoSync)
}

// verify is scan for a reader that must see what the disk has. It removes each segment from the system's cache before
// it reads there, and afterwards.
func (s *journalShelf) verify(generation uint32, r cluster.Range, yield func(*pb.Entry) bool) error {
	touched := map[uint64]bool{}
	defer func() {
		for n := range touched {
			s.journal.Evict(n)
		}
	}()
	return s.scanAfter(generation, r, func(at journal.Position) {
		if !touched[at.Segment] {
			touched[at.Segment] = true
			s.journal.Evict(at.Segment)
		}
	}, yield)
}

// storedBytes returns about how many bytes the entries of a generation have. It is too low while the opening still counts.
func (s *journalShelf) storedBytes(generation uint32) (n int64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, bytes := range s.mu.cold[generation] {
		n += bytes
	}
	if h := s.mu.hot[generation]; h != nil {
		for i := range h.entries {
			n += h.entries[i].size()
		}
	}
	return n
}
