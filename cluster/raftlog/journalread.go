package raftlog

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
)

// read returns an entry, or nil if its segment was released meanwhile. Then the entry
// is dead or has moved.
func (s *journalShelf) read(generation uint32, index uint64, p placed) (*pb.Entry, error) {
	r, err := s.journal.Read(p.at)
	switch {
	case errors.Is(err, journal.ErrReleased):
		return nil, nil
	case errors.Is(err, journal.ErrClosed):
		return nil, ErrClosed
	case err == nil && (r.Kind != journalEntry && r.Kind != journalMoved || r.Generation != generation || r.Index != index || r.Term != p.term):
		err = fmt.Errorf("at %v there is entry %d of term %d of copy %d", p.at, r.Index, r.Term, r.Generation)
	}
	if err != nil {
		s.damaged.Add(1)
		return nil, &CorruptError{Index: index, What: "its record", Err: err, record: &spot{generation, p}}
	}
	return newEntry(index, p.term, p.kind, r.Data), nil
}

// readAgain looks up and reads an entry that is no longer where it was. It returns
// nil if the entry is dead.
func (s *journalShelf) readAgain(generation uint32, index uint64, was placed) (*pb.Entry, error) {
	for {
		p, err := s.lookUp(generation, index)
		if err != nil || p == nil {
			return nil, err
		}
		if p.at == was.at {
			return nil, &CorruptError{Index: index, What: fmt.Sprintf("its record at %v is gone with its segment", p.at), record: &spot{generation, *p}}
		}
		if e, err := s.read(generation, index, *p); err != nil || e != nil {
			return e, err
		}
		was = *p
	}
}

// lookUp returns the present position of an entry, or nil if it has none. It does not hold mu while Pebble reads,
// because appends wait for mu.
func (s *journalShelf) lookUp(generation uint32, index uint64) (*placed, error) {
	s.mu.RLock()
	if p := s.mu.hot[generation].find(index); p != nil {
		defer s.mu.RUnlock()
		return new(*p), nil
	}
	s.mu.RUnlock()
	return s.coldOne(s.db, generation, index)
}

// positions returns the positions of the entries in r that from and hot know,
// ascending.
func (s *journalShelf) positions(from pebble.Reader, generation uint32, r cluster.Range, hot []placed, base uint64) (at []uint64, places []placed, err error) {
	if r.Lo < base || len(hot) == 0 {
		err = s.cold(from, generation, cluster.Range{Lo: r.Lo, Hi: min(r.Hi, max(base, r.Lo))}, func(index uint64, p placed) bool {
			at, places = append(at, index), append(places, p)
			return len(at) < window
		})
		if err != nil || len(at) == window {
			return at, places, err
		}
	}
	for i := max(r.Lo, base); i < r.Hi && i-base < uint64(len(hot)) && len(at) < window; i++ {
		at, places = append(at, i), append(places, hot[i-base])
	}
	return at, places, nil
}

func (s *journalShelf) scan(generation uint32, r cluster.Range, yield func(*pb.Entry) bool) error {
	return s.scanAfter(generation, r, nil, yield)
}

// scanAfter is scan. before, if not nil, gets the position of each entry before that is read.
func (s *journalShelf) scanAfter(generation uint32, r cluster.Range, before func(journal.Position), yield func(*pb.Entry) bool) error {
	s.life.RLock()
	defer s.life.RUnlock()
	if s.life.closed {
		return ErrClosed
	}
	if r.Hi == r.Lo+1 && before == nil { // as for a delivery; an iterator would cost more than the read
		return s.scanOne(generation, r.Lo, yield)
	}
	// Look at the hot end before Pebble. Then an entry that moves in between is found in Pebble.
	return s.each(s.db, generation, r, func(from uint64) ([]placed, uint64) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		h := s.mu.hot[generation]
		if h == nil {
			return nil, math.MaxUint64
		}
		entries, base := h.window(from)
		return slices.Clone(entries), base
	}, before, yield)
}

// scanOne yields the entry at an index, if there is one.
func (s *journalShelf) scanOne(generation uint32, index uint64, yield func(*pb.Entry) bool) error {
	p, err := s.lookUp(generation, index)
	if err != nil || p == nil {
		return err
	}
	if p.at.Length > largeEntry {
		s.large <- struct{}{}
		defer func() { <-s.large }()
	}
	e, err := s.read(generation, index, *p)
	if err == nil && e == nil {
		e, err = s.readAgain(generation, index, *p)
	}
	if err == nil && e != nil {
		yield(e)
	}
	return err
}

// each yields entries in r until yield returns false. hot is asked again for each
// piece.
func (s *journalShelf) each(from pebble.Reader, generation uint32, r cluster.Range, hot func(from uint64) ([]placed, uint64),
	before func(journal.Position), yield func(*pb.Entry) bool,
) error {
	for r.Lo < r.Hi {
		entries, base := hot(r.Lo)
		at, places, err := s.positions(from, generation, r, entries, base)
		if err != nil || len(at) == 0 {
			return err
		}
		for i, index := range at {
			if before != nil {
				before(places[i].at)
			}
			e, err := s.read(generation, index, places[i])
			if err == nil && e == nil {
				e, err = s.readAgain(generation, index, places[i])
			}
			if err != nil {
				return err
			}
			if e != nil && !yield(e) {
				return nil
			}
		}
		r.Lo = at[len(at)-1] + 1
	}
	return nil
}

func (s *journalShelf) recover(generation uint32) (view, error) {
	v, err := s.outline(generation)
	if err != nil {
		return v, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if h, ok := s.mu.hard[generation]; ok {
		if h.damaged {
			return v, &CorruptError{What: fmt.Sprintf("its hard state in segment %d of the journal", h.segment)}
		}
		v.hard = newer(v.hard, h.hardState)
	}
	h := s.mu.hot[generation]
	if h == nil {
		return v, nil
	}
	for i := range h.entries {
		p := &h.entries[i]
		if p.damaged && s.disk.opts.Members == nil {
			return v, &CorruptError{Index: v.last + 1, What: fmt.Sprintf("its record at %v", p.at)}
		}
		v.last++
		v.terms.add(v.last, p.term)
	}
	v.hole = h.hole
	return v, nil
}

// newer merges two hard states of one copy. In a copy, term and commit never fall,
// and the vote never changes within a term.
func newer(a, b hardState) hardState {
	if a.term > b.term {
		a, b = b, a
	}
	if a.term == b.term && b.vote == 0 {
		b.vote = a.vote
	}
	b.commit = max(a.commit, b.commit)
	return b
}

// journalCapture is a pinned view of one copy.
type journalCapture struct {
	*pebbleCapture
	shelf *journalShelf
	hot   []placed
	base  uint64
	pins  []uint64  // segments that it may read
	once  sync.Once // for its end
}

func (s *journalShelf) capture(group uint64) (cluster.Capture, error) {
	s.life.RLock()
	defer s.life.RUnlock()
	s.keeping.Lock() // so that no change is half carried out
	defer s.keeping.Unlock()
	c, err := s.pin(group) // it reads Pebble, so appends must not wait for it
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	jc := &journalCapture{pebbleCapture: c, shelf: s, base: c.edge.first}
	// Everything that the capture sees is on the account now. Entries that move later
	// stay readable in their old segments. The capture does not see later entries, so
	// their segments are released as usual.
	for n, bytes := range s.mu.live {
		if bytes != 0 {
			jc.pins = append(jc.pins, n)
		}
	}
	if len(s.mu.uncounted) > 0 {
		// In this order: the current segment may become full in between.
		jc.pins = []uint64{s.journal.Current()}
		jc.pins = append(jc.pins, s.journal.Full()...)
	}
	for _, n := range jc.pins {
		s.mu.pins[n]++
	}
	if h := s.mu.hot[c.generation]; h != nil && h.base <= c.edge.applied {
		n := min(uint64(len(h.entries)), c.edge.applied+1-h.base)
		jc.hot, jc.base = slices.Clone(h.entries[:n]), h.base
	}
	return jc, nil
}

func (c *journalCapture) unpin() {
	w := &c.shelf.mu
	w.Lock()
	defer w.Unlock()
	for _, n := range c.pins {
		if w.pins[n]--; w.pins[n] == 0 {
			delete(w.pins, n)
		}
	}
}

func (c *journalCapture) Entries(live []cluster.Range, yield func(index uint64, data []byte) error) error {
	for _, r := range live {
		r.Hi = min(r.Hi, c.edge.applied+1)
		var failed error
		err := c.piece(r, func(e *pb.Entry) bool {
			if e.GetIndex() != r.Lo {
				return false
			}
			failed = yield(r.Lo, e.GetData())
			r.Lo++
			return failed == nil
		})
		if failed != nil {
			err = failed
		} else if err == nil && r.Lo < r.Hi {
			err = &CorruptError{Index: r.Lo, What: "it is pinned and not there"}
		}
		if err != nil {
			return inGroup(err, c.group)
		}
	}
	return nil
}

// piece yields entries in r. It reads about pieceBytes at a time. It holds no lock
// while it yields, because the reader may be slow.
func (c *journalCapture) piece(r cluster.Range, yield func(*pb.Entry) bool) error {
	for r.Lo < r.Hi {
		entries, err := c.read(r)
		for _, e := range entries { // also those before a damaged one
			if !yield(e) {
				return nil
			}
		}
		if err != nil || len(entries) == 0 {
			return err
		}
		r.Lo = entries[len(entries)-1].GetIndex() + 1
	}
	return nil
}

func (c *journalCapture) read(r cluster.Range) (entries []*pb.Entry, err error) {
	s := c.shelf
	s.life.RLock()
	defer s.life.RUnlock()
	if s.life.closed {
		return nil, ErrClosed
	}
	size := 0
	hot := func(from uint64) ([]placed, uint64) { return c.hot, c.base }
	err = s.each(c.snapshot, c.generation, r, hot, nil, func(e *pb.Entry) bool {
		entries = append(entries, e)
		size += len(e.GetData())
		return size < pieceBytes
	})
	return entries, err
}

func (c *journalCapture) Close() error {
	c.once.Do(c.unpin)
	return c.pebbleCapture.Close()
}
