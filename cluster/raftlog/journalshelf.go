package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
)

// journalDir lies inside the data, so that both are set aside together.
const journalDir = "journal"

// aheadBytes is how far ahead of a lone publisher blocks are written.
const aheadBytes = 1 << 20

// The kinds of records in the journal. They are on disk: never renumber.
const (
	journalEntry journal.Kind = 1
	journalHard  journal.Kind = 2
	journalMoved journal.Kind = 3 // an entry that was there before, in a segment with little else
)

// journalShelf keeps entries and hard states in a journal, and all else in
// Pebble: records of copies, edges, pages, and the positions of entries below
// the first index.
//
// An entry replaces all entries with higher indexes, on replay too. Positions from
// the first index on are in memory. Positions of live entries below it are in Pebble;
// a checkpoint moves them there.
//
// After a crash Pebble may lack the last checkpoints; they are made again from the
// log. Pebble is never ahead of what was promised.
type journalShelf struct {
	*pebbleShelf
	journal *journal.Journal
	syncs   bool // mode sync
	segment int64
	thrift  thrift
	writes  sync.Pool     // of *journalWrite
	large   chan struct{} // has an element for each large entry that scanOne reads; see largeReads

	orphaned map[uint32]bool // generations that the opening has found in the journal, and not in Pebble

	// Used by the opening only.
	gaps     gaps
	remarked map[uint32]uint64   // generation -> commit index
	replayed map[uint32][]uint64 // generation -> the segments with its records

	// keeping is held while Pebble and the account change together, and by those who rely on their
	// agreement. It comes before mu. A large checkpoint holds it for long, so appends and reads do
	// without it.
	keeping sync.Mutex

	mu struct {
		sync.RWMutex
		hot  map[uint32]*hotEnd          // by generation
		hard map[uint32]hardPlace        // by generation
		live map[uint64]int64            // segment -> bytes of records that are needed
		cold map[uint32]map[uint64]int64 // the part of live that comes from positions in Pebble, by generation and segment
		// Entries that Pebble named when it was opened are counted later: see countCold.
		uncounted map[uint32]uint64 // generation -> the first index that is not counted
		blind     bool              // Pebble cannot read the positions that are to be counted next
		pins      map[uint64]int    // segment -> open captures that may read it
		orphans   []uint64          // segments that are pinned for records of generations that Pebble does not name
		// Dropped generations. A write to one may still arrive.
		dropped map[uint32]bool
		// Writes that are in the journal, or about to be, but not in the account yet,
		// with the first segment that they can be in.
		flying map[*journalWrite]uint64
	}

	// tidying guards the fields below. tidy and the steps of VerifyFiles hold it. It comes before life.
	tidying sync.Mutex
	found   []uint64         // segments that the opening found, until all is counted
	old     uint64           // segments up to this are older than the opening
	lost    map[uint64]int64 // bytes in old segments that are missing, although Pebble has positions there
	floor   uint64           // as Pebble has it
	kept    int              // full segments that only captures still need
	seen    uint64           // the last full segment when the floor was last searched
	evicted uint64           // the last segment that was evicted
	tried   map[uint64]bool  // segments out of which hot entries were moved, or could not be
	stuck   map[uint64]int64 // segments out of which nothing could be moved, and how many bytes were needed there
}

// journalWrite is the memory of one write.
type journalWrite struct {
	records []journal.Record
	at      []journal.Position
}

// hardPlace is the last hard state of a generation.
type hardPlace struct {
	hardState
	segment uint64 // where it was written last, 0 if Pebble has it
	damaged bool
}

// openJournal opens the journal beside s, whose data is in dir.
func openJournal(s *pebbleShelf, dir string, nonce uint32, segment int64, written uint64) (*journalShelf, error) {
	js := &journalShelf{pebbleShelf: s, syncs: s.disk.opts.Mode == Sync, segment: segment, thrift: usual, tried: map[uint64]bool{}, stuck: map[uint64]int64{}, lost: map[uint64]int64{}}
	js.large = make(chan struct{}, largeReads)
	if s.disk.opts.eager {
		js.thrift = eager
	}
	js.writes.New = func() any { return new(journalWrite) }
	w := &js.mu
	w.hot, w.hard, w.live = map[uint32]*hotEnd{}, map[uint32]hardPlace{}, map[uint64]int64{}
	w.pins = map[uint64]int{}
	w.flying, w.cold, w.dropped = map[*journalWrite]uint64{}, map[uint32]map[uint64]int64{}, map[uint32]bool{}
	w.uncounted, js.remarked, js.replayed = map[uint32]uint64{}, map[uint32]uint64{}, map[uint32][]uint64{}
	path := s.disk.PathJoin(dir, journalDir)
	if err := makeDir(s.disk, path); err != nil {
		return nil, err
	}
	var err error
	if js.floor, err = js.readFloor(); err != nil {
		return nil, err
	}
	last, err := js.lastCold()
	if err != nil {
		return nil, err
	}
	js.old = max(last, js.floor)
	o := journal.Options{
		Dir: path, After: js.old, FS: s.disk, Nonce: nonce, SegmentBytes: segment, Floor: js.floor, Ahead: min(aheadBytes, segment/4),
		Bare: []journal.Kind{journalEntry, journalMoved}, SkipsDamage: s.disk.opts.Members != nil, Written: written,
	}
	if js.journal, err = journal.Open(o, js.replay); err != nil {
		var corrupt *journal.CorruptError
		if errors.As(err, &corrupt) {
			err = &CorruptError{What: "the journal", Err: err}
		}
		return nil, err
	}
	for _, number := range js.journal.Mended() {
		js.damaged.Add(1)
		s.disk.opts.Logger.Warn("log engine: the damaged header of a segment is repaired", slog.Uint64("segment", number))
	}
	s.disk.journal.Store(js.journal)
	if err := js.count(); err != nil {
		return nil, errors.Join(err, js.journal.Close())
	}
	return js, nil
}

// written returns the sequence below which the records are as durable as the mode promises. s may be nil.
func (s *journalShelf) written() uint64 {
	switch {
	case s == nil:
		return 0
	case s.syncs:
		return s.journal.Stable()
	}
	return s.journal.Next()
}

// replay takes a record that the journal holds.
func (s *journalShelf) replay(r journal.Record, at journal.Position) error {
	p := placed{at: at, term: r.Term, kind: pb.EntryType(r.Type), damaged: r.Damaged}
	if in := s.replayed[r.Generation]; r.Generation != 0 && (len(in) == 0 || in[len(in)-1] != at.Segment) {
		s.replayed[r.Generation] = append(in, at.Segment)
	}
	switch r.Kind {
	case journal.Lost:
		s.lose(at, r.Index)
	case journal.Remark:
		s.remarked[r.Generation] = r.Index
	case journalEntry:
		s.place(r.Generation, r.Index, p)
	case journalMoved:
		s.placeMoved(r.Generation, r.Index, p)
	case journalHard:
		if r.Damaged && s.disk.opts.Members != nil {
			s.lose(at, 1)
			break
		}
		h := hardPlace{segment: at.Segment, damaged: r.Damaged}
		if !r.Damaged {
			var err error
			h.hardState, err = parseHard(r.Data)
			h.damaged = err != nil
		}
		s.mu.hard[r.Generation] = h
		s.mu.hot[r.Generation].stillIn(h.term)
	default:
		return fmt.Errorf("raftlog: record of kind %d in the journal at %v: upgrade this server", r.Kind, at)
	}
	return nil
}

func (s *journalShelf) report(err error) {
	s.damaged.Add(1)
	s.disk.opts.Logger.Error("log engine: stored data is damaged", slog.Any("err", err))
}

// count sets up the account of live bytes after replay, for the generations that
// Pebble names. Entries below the first index are where Pebble says; they are counted
// later.
func (s *journalShelf) count() error {
	copies, err := s.copies()
	if err != nil {
		return err
	}
	w := &s.mu
	named := map[uint32]bool{}
	for _, r := range copies {
		content, err := s.value(s.db, appendKey(nil, r.generation, kindEdge))
		if err != nil {
			return err
		}
		if content != nil { // otherwise recover refuses only this copy, and its records are orphans
			named[r.generation] = true
		}
	}
	maps.DeleteFunc(w.hot, func(g uint32, _ *hotEnd) bool { return !named[g] })
	maps.DeleteFunc(w.hard, func(g uint32, _ hardPlace) bool { return !named[g] })
	s.keepOrphans(named)
	clear(w.live)
	s.found = s.journal.Full()
	if n := len(s.found); n > 0 {
		s.old = max(s.old, s.found[n-1])
	}
	for g := range named {
		if err := s.joinHard(g); err != nil {
			return err
		}
		content, err := s.value(s.db, appendKey(nil, g, kindEdge))
		if err != nil {
			return err
		}
		e, err := parseEdge(content)
		if err != nil {
			return &CorruptError{What: "an edge", Err: err}
		}
		repairs := s.disk.opts.Members != nil
		if w.hot[g] == nil && repairs && e.first <= e.applied {
			w.hot[g] = new(hotEnd)
		}
		if h := w.hot[g]; h != nil {
			if h.join(e, s.gaps); repairs {
				h.reachApplied(e)
			}
			for i := range h.entries {
				w.live[h.entries[i].at.Segment] += h.entries[i].size()
			}
		}
		w.uncounted[g] = 0
	}
	return nil
}

// joinHard completes the replay of a copy's hard states. Pebble may have a newer one,
// from a segment that was released, and an older one must not replace it.
func (s *journalShelf) joinHard(generation uint32) error {
	h, ok := s.mu.hard[generation]
	if !ok || h.damaged {
		return nil
	}
	content, err := s.value(s.db, appendKey(nil, generation, kindHard))
	if err != nil || content == nil {
		return err
	}
	kept, err := parseHard(content)
	if err != nil {
		return nil // recover reports it, with the copy
	}
	h.hardState = newer(kept, h.hardState)
	s.mu.hard[generation] = h
	return nil
}

// prepare does nothing: only commit knows which entries a checkpoint moves.
func (s *journalShelf) prepare(*change) {}

func (s *journalShelf) commit(changes []*change, wait bool) {
	s.life.RLock()
	defer s.life.RUnlock()
	if s.life.closed {
		return
	}
	if err := s.write(changes, wait); err != nil {
		fatal(s.disk.opts, fmt.Errorf("raftlog: write: %w", err))
	}
}

// write appends entries and hard states to the journal, then writes the rest to
// Pebble. So Pebble is never ahead of the journal.
func (s *journalShelf) write(changes []*change, wait bool) error {
	w := s.writes.Get().(*journalWrite)
	s.mu.Lock()
	s.mu.flying[w] = s.journal.Current()
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.mu.flying, w)
		s.mu.Unlock()
		clear(w.records)
		w.records, w.at = w.records[:0], w.at[:0]
		s.writes.Put(w)
	}()
	switched := false
	for _, c := range changes {
		w.add(c)
		switched = switched || c.record != nil || c.remove || c.drop != 0
	}
	if err := s.append(w); err != nil {
		return err
	}
	if wait && s.syncs {
		if err := s.journal.Sync(); err != nil {
			return err
		}
	}
	at := w.at
	for _, c := range changes {
		var err error
		if at, err = s.move(c, at); err != nil {
			return err
		}
	}
	if wait && switched {
		return s.db.LogData(nil, pebble.Sync)
	}
	return nil
}

// append appends the records of a write to the journal. While the journal has no
// room, it waits. Nothing is promised meanwhile, and the caller holds no lock that is
// needed to free room.
func (s *journalShelf) append(w *journalWrite) (err error) {
	for tries := 0; len(w.at) < len(w.records); tries++ {
		w.at, err = s.journal.Append(w.at, w.records[len(w.at):])
		if err != nil && !(errors.Is(err, journal.ErrNoRoom) && s.disk.again(journalDir, err, tries)) {
			return err
		}
	}
	return nil
}

// add appends the records of a change, which are one step.
func (w *journalWrite) add(c *change) {
	from := len(w.records)
	if c.hard != nil {
		w.records = append(w.records, journal.Record{Kind: journalHard, Generation: c.generation, Data: c.hard.encode()})
	}
	for _, e := range c.entries {
		r := journal.Record{
			Kind: journalEntry, Type: uint8(e.GetType()), Generation: c.generation, Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData(),
		}
		if c.summed {
			_, r.Summed = cluster.EntrySum(e)
		}
		w.records = append(w.records, r)
	}
	for i := from; i < len(w.records)-1; i++ {
		w.records[i].More = true
	}
}

// move carries out a change in memory and in Pebble, so that a reader always finds each
// entry in one of them. at has the positions of the change's records and of those of the
// following changes; move returns the latter.
func (s *journalShelf) move(c *change, at []journal.Position) ([]journal.Position, error) {
	rest := *c
	rest.entries, rest.hard, rest.cut = nil, nil, cluster.Range{}
	keeps := c.cold || !rest.empty()
	if keeps {
		s.keeping.Lock()
		defer s.keeping.Unlock()
	}
	at, there := s.moveHot(c, at)
	if keeps && there {
		rest.dead = nil
		byLo := func(a, b cluster.Range) int { return cmp.Compare(a.Lo, b.Lo) }
		if !slices.IsSortedFunc(c.dead, byLo) {
			c.dead = slices.SortedFunc(slices.Values(c.dead), byLo)
		}
		if err := s.keep(c, &rest, at); err != nil {
			return nil, err
		}
	}
	return at[len(c.entries):], nil
}

// moveHot carries out the part of a change that belongs to memory. It returns the positions from
// the change's entries on. there is false if the generation is gone, and so are its readers.
func (s *journalShelf) moveHot(c *change, at []journal.Position) (_ []journal.Position, there bool) {
	w := &s.mu
	w.Lock()
	defer w.Unlock()
	if c.drop != 0 {
		s.dropGeneration(c.drop)
	}
	there = !w.dropped[c.generation]
	if c.hard != nil {
		if there {
			w.hard[c.generation] = hardPlace{hardState: *c.hard, segment: at[0].Segment}
		}
		at = at[1:]
	}
	if there && !c.cold {
		for i, e := range c.entries {
			s.place(c.generation, e.GetIndex(), placed{at: at[i], term: e.GetTerm(), kind: e.GetType()})
		}
	}
	return at, there
}

// keep writes the part of a change that belongs to Pebble. The caller holds keeping.
func (s *journalShelf) keep(c, rest *change, at []journal.Position) (err error) {
	huge := s.ingests(c)
	if huge {
		rest.pages = nil
	}
	b := s.newBatchFor(rest.pages)
	defer func() { err = errors.Join(err, b.Close()) }()
	if c.cold {
		for i, e := range c.entries {
			p := placed{at: at[i], term: e.GetTerm(), kind: e.GetType()}
			if err := s.putCold(b, c.generation, e.GetIndex(), &p); err != nil {
				return err
			}
		}
	}
	cooled, err := s.takeEdge(b, c)
	if err != nil {
		return err
	}
	if err := s.takeDead(b, c); err != nil {
		return err
	}
	if err := encode(b, rest); err != nil {
		return err
	}
	if huge {
		err = s.applyHuge(b, c)
	} else {
		err = s.db.Apply(b, pebble.NoSync)
	}
	if err != nil {
		return err
	}
	if cooled != nil {
		s.trimHot(cooled, c.edge.first) // only now: until here, readers find the entries nowhere else
	}
	return nil
}

// putCold writes the position of an entry below the first index, and enters it in the account.
func (s *journalShelf) putCold(b *pebble.Batch, generation uint32, index uint64, p *placed) error {
	s.mu.Lock()
	s.coldComes(generation, index, p)
	s.mu.Unlock()
	return putPosition(b, generation, index, p)
}

// dropGeneration removes a generation from the account. The caller holds mu.
func (s *journalShelf) dropGeneration(generation uint32) {
	w := &s.mu
	if h := w.hot[generation]; h != nil {
		s.forget(h.entries)
		delete(w.hot, generation)
	}
	for n, bytes := range w.cold[generation] {
		w.live[n] -= bytes
	}
	delete(w.cold, generation)
	delete(w.uncounted, generation)
	w.blind = false
	delete(w.hard, generation)
	w.dropped[generation] = true
}

// takeEdge writes the positions of entries that a checkpoint leaves below the first
// index, except those of dead entries. It returns their hot end, or nil if there are none.
func (s *journalShelf) takeEdge(b *pebble.Batch, c *change) (*hotEnd, error) {
	s.mu.RLock()
	h := s.mu.hot[c.generation]
	if c.edge == nil || h == nil || c.edge.first <= h.base {
		s.mu.RUnlock()
		return nil, nil
	}
	base, entries := h.base, h.below(c.edge.first) // they are applied, so no append changes them
	s.mu.RUnlock()
	dead := c.dead // ascending
	for i := range entries {
		index := base + uint64(i)
		for len(dead) > 0 && dead[0].Hi <= index {
			dead = dead[1:]
		}
		if len(dead) > 0 && dead[0].Lo <= index {
			continue
		}
		if err := s.putCold(b, c.generation, index, &entries[i]); err != nil {
			return nil, err
		}
	}
	return h, nil
}

// below returns the entries below an index that is above the base.
func (h *hotEnd) below(index uint64) []placed {
	return h.entries[:min(index-h.base, uint64(len(h.entries)))]
}

// trimHot removes the entries below the first index from a hot end.
func (s *journalShelf) trimHot(h *hotEnd, first uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := h.below(first)
	s.forget(gone)
	h.entries, h.base = h.entries[len(gone):], first
	if cap(h.entries) > 1024 && len(h.entries) < cap(h.entries)/4 {
		h.entries = slices.Clone(h.entries)
	}
}

// takeDead removes positions of entries that died below the first index.
func (s *journalShelf) takeDead(b *pebble.Batch, c *change) error {
	if len(c.dead) == 0 {
		return nil
	}
	it, err := s.positionsIn(s.db, c.generation, cluster.Range{Lo: c.dead[0].Lo, Hi: c.dead[len(c.dead)-1].Hi})
	if err != nil {
		return err
	}
	damaged := false
	for _, r := range c.dead {
		if !damaged {
			err := s.deadIn(b, it, c.generation, r)
			if damaged = errors.Is(err, ErrCorrupt); damaged {
				s.report(err)
			} else if err != nil {
				return errors.Join(err, it.Close())
			}
		}
		if damaged {
			// Nobody needs these positions, so delete them unread: Pebble takes long
			// to examine a damaged block each time. The entries counted from them
			// stay on the account, and keep their segments until the next opening.
			if err := b.DeleteRange(positionKey(c.generation, r.Lo), positionKey(c.generation, r.Hi), nil); err != nil {
				return errors.Join(err, it.Close())
			}
			s.mu.Lock()
			s.mu.blind = false
			s.mu.Unlock()
		}
	}
	if err := it.Close(); err != nil && !pebble.IsCorruptionError(err) {
		return s.corrupt(err, c.dead[0].Lo)
	}
	return nil
}

// deadIn removes the positions in a range. Its error is a CorruptError if Pebble cannot
// read all of them.
func (s *journalShelf) deadIn(b *pebble.Batch, it *pebble.Iterator, generation uint32, r cluster.Range) error {
	n := 0
	for ok := it.SeekGE(positionKey(generation, r.Lo)); ok; ok = it.Next() {
		index, p, err := parsePosition(it)
		switch {
		case index >= r.Hi:
			return nil
		case err != nil: // delete it all the same
			s.report(err)
			err = nil
		default:
			s.mu.Lock()
			s.coldGoes(generation, index, &p)
			s.mu.Unlock()
		}
		if n++; n < rangeDelete {
			err = b.Delete(it.Key(), nil)
		} else if n == rangeDelete {
			err = b.DeleteRange(positionKey(generation, r.Lo), positionKey(generation, r.Hi), nil)
		}
		if err != nil {
			return err
		}
	}
	if err := it.Error(); err != nil {
		return s.corrupt(err, r.Lo)
	}
	return nil
}

// generation returns a number that was never returned before. The number is on disk
// before anything is written under it, because the journal may reach the disk before
// Pebble's log.
func (s *journalShelf) generation() uint32 {
	g := s.pebbleShelf.generation()
	s.life.RLock()
	defer s.life.RUnlock()
	if !s.life.closed {
		if err := s.db.LogData(nil, pebble.Sync); err != nil {
			fatal(s.disk.opts, fmt.Errorf("raftlog: count generations: %w", err))
		}
	}
	return g
}

func (s *journalShelf) close() error { return s.closeWith(s.journal.Close) }
