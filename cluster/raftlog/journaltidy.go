package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
)

// thrift says how much unneeded data tidy tolerates, since freeing disk space costs
// writes.
type thrift struct {
	share  float64 // a segment is rewritten if at most this share of it is needed
	waste  float64 // and only if the segments take more than this many times the needed bytes
	allow  int     // plus this many segments
	behind int     // segments that an opening may have to read before entries move for it
}

var (
	// Above its waste, some segment always has less than its share. Compaction keeps the needed entries
	// below twice their pending messages, so the journal stays below three times these.
	usual = thrift{share: 2.0 / 3, waste: 1.5, allow: 4, behind: 8}
	eager = thrift{share: 1, waste: 2} // moves whatever it can
)

// saving returns the thrift that applies now. On a nearly full disk, space is worth
// more than writes.
func (s *journalShelf) saving() thrift {
	t := s.thrift
	if s.disk.reserve.says() != cluster.SpaceEnough {
		t.waste, t.allow = 1, min(t.allow, 2)
	}
	return t
}

// mostMoved returns how many needed bytes a segment may have, if it is to be rewritten.
func (s *journalShelf) mostMoved() int64 { return int64(s.thrift.share * float64(s.segment)) }

// flush syncs everything that was appended.
func (s *journalShelf) flush() error { return s.journal.Sync() }

// tidy prepares the next segment, releases the segments in which nothing is needed, and moves entries out of
// segments in which little is needed. It does not wait for a step of VerifyFiles, because the next sync would wait too.
func (s *journalShelf) tidy() error {
	if !s.tidying.TryLock() {
		return nil
	}
	defer s.tidying.Unlock()
	s.life.RLock()
	defer s.life.RUnlock()
	if s.life.closed {
		return nil
	}
	s.prepareSegment()
	full := s.journal.Full()
	if len(full) == 0 {
		return nil
	}
	s.evict(full)
	all := s.countCold()
	if all {
		if err := s.release(full); err != nil {
			return err
		}
	}
	// Only once the next segment exists: the floor may have to be that one.
	if last := full[len(full)-1]; last != s.seen && s.journal.Current() > last {
		if err := s.raise(full); err != nil {
			return err
		}
		s.seen = last
	}
	if !all || s.disk.reserve.exhausted() {
		return nil // moving entries needs room before it frees any
	}
	if n := s.sparse(full); n != 0 {
		return s.relocate(n, false)
	}
	from, _ := slices.BinarySearch(full, s.floor)
	if len(full)-from > s.thrift.behind && !s.tried[full[from]] {
		return s.relocate(full[from], true)
	}
	return nil
}

// prepareSegment makes the files of the next segment early, if the disk has plenty of room. Nothing depends on them.
// The append that needs the segment reports a lasting fault.
func (s *journalShelf) prepareSegment() {
	if s.disk.reserve.says() != cluster.SpaceEnough || !s.disk.reserve.free(4*s.segment) {
		return
	}
	err := s.journal.Prepare()
	if err != nil {
		s.disk.opts.Logger.Warn("log engine: cannot create a spare file", slog.Any("err", err))
	}
}

// release releases segments in which nothing is needed, after the records that say so
// are on disk. A segment that a capture may read stays until the capture is closed.
func (s *journalShelf) release(full []uint64) error {
	var gone []uint64
	w := &s.mu
	s.keeping.Lock()
	w.Lock()
	settled := s.settled(full[len(full)-1] + 1)
	s.kept = 0
	for _, n := range full {
		switch {
		case w.live[n] != 0 || n >= settled:
		case w.pins[n] > 0:
			s.kept++
		default:
			gone = append(gone, n)
			delete(w.live, n)
			delete(s.stuck, n)
			delete(s.tried, n)
		}
	}
	w.Unlock()
	s.keeping.Unlock()
	if len(gone) == 0 {
		return nil
	}
	if err := s.keepHard(gone[len(gone)-1]); err != nil {
		return err
	}
	for _, n := range gone {
		if err := s.journal.Release(n); err != nil {
			return err
		}
	}
	return nil
}

// settled returns the first segment whose account may be incomplete, but no later one
// than most. The caller holds mu.
func (s *journalShelf) settled(most uint64) uint64 {
	for _, n := range s.mu.flying {
		most = min(most, n)
	}
	return most
}

// keepHard syncs Pebble. First it copies to Pebble the hard states that only segments
// up to last have.
func (s *journalShelf) keepHard(last uint64) (err error) {
	b := s.newBatch()
	defer func() { err = errors.Join(err, b.Close()) }()
	if err := s.batchHard(b, last); err != nil {
		return err
	}
	if b.Empty() {
		if err := b.LogData(nil, nil); err != nil {
			return err
		}
	}
	// Positions in Pebble must not reach the disk before the records in the journal.
	if err := s.journal.Sync(); err != nil {
		return err
	}
	if err := s.db.Apply(b, pebble.Sync); err != nil {
		return err
	}
	s.disk.syncDeferred()
	return nil
}

func (s *journalShelf) batchHard(b *pebble.Batch, last uint64) error {
	w := &s.mu
	w.Lock()
	defer w.Unlock()
	for generation, h := range w.hard {
		if h.segment == 0 || h.segment > last || h.damaged {
			continue
		}
		key := appendKey(nil, generation, kindHard)
		if err := b.Set(key, sealed(key, h.encode()), nil); err != nil {
			return err
		}
		h.segment = 0
		w.hard[generation] = h
	}
	return nil
}

// raise raises the floor, the first segment that an opening has to read.
func (s *journalShelf) raise(full []uint64) error {
	last := full[len(full)-1]
	if err := s.keepHard(last); err != nil {
		return err
	}
	floor := s.lowest(last + 1)
	if floor <= max(s.floor, full[0]) {
		return nil
	}
	// First the journal must record that everything before the floor was on disk.
	if err := s.journal.Raise(floor); err != nil {
		return err
	}
	key := appendKey(nil, 0, kindFloor)
	if err := s.db.Set(key, sealed(key, binary.BigEndian.AppendUint64(nil, floor)), pebble.Sync); err != nil {
		return fmt.Errorf("raftlog: raise the journal's floor: %w", err)
	}
	s.floor = floor
	return nil
}

// lowest returns the first segment that an opening has to read, but no later one than
// most.
func (s *journalShelf) lowest(most uint64) uint64 {
	s.keeping.Lock()
	defer s.keeping.Unlock()
	w := &s.mu
	w.RLock()
	defer w.RUnlock()
	most = s.settled(most)
	for _, n := range w.orphans {
		most = min(most, n) // the next opening must find them again
	}
	for _, h := range w.hot {
		for i := range h.entries {
			most = min(most, h.entries[i].at.Segment)
		}
	}
	for _, h := range w.hard {
		if h.segment != 0 {
			most = min(most, h.segment)
		}
	}
	return most
}

func (s *journalShelf) readFloor() (uint64, error) {
	content, err := s.value(s.db, appendKey(nil, 0, kindFloor))
	if err != nil || content == nil {
		return 0, err
	}
	if len(content) != 8 {
		return 0, &CorruptError{What: fmt.Sprintf("the journal's floor has %d bytes, not 8", len(content))}
	}
	return binary.BigEndian.Uint64(content), nil
}

// sparse returns the segment whose rewriting frees the most, or 0 if none is worth it.
func (s *journalShelf) sparse(full []uint64) uint64 {
	w := &s.mu
	w.RLock()
	defer w.RUnlock()
	best, total, t := uint64(0), int64(0), s.saving()
	for _, n := range full {
		live := w.live[n]
		total += live
		if live > 0 && live <= s.mostMoved() && !s.isStuck(n) && (best == 0 || live < w.live[best]) {
			best = n
		}
	}
	// Segments that only captures keep are not a reason to move entries out of others.
	if float64(len(full)-s.kept-t.allow) <= t.waste*float64(total/s.segment) {
		return 0
	}
	return best
}

// moving is an entry that is to be moved.
type moving struct {
	record journal.Record
	from   journal.Position
	size   int64
}

// relocate appends the needed entries of a segment again, or with hot only those that
// an opening needs. Readers look up the position again when a segment is gone.
func (s *journalShelf) relocate(segment uint64, hot bool) error {
	moves, err := s.movable(segment, hot, s.mostMoved())
	var corrupt *journal.CorruptError
	switch {
	case errors.Is(err, journal.ErrReleased):
		return nil
	case err != nil && !errors.As(err, &corrupt) && !errors.Is(err, ErrCorrupt):
		return err
	case len(moves) > 0:
		if err := s.moveTo(moves); err != nil {
			return err
		}
		s.seen = 0 // look for the floor again
	}
	// Do not try this again for the same segment.
	if hot {
		s.tried[segment] = true
		return nil
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if live := s.mu.live[segment]; live > 0 {
		s.stuck[segment] = live
	}
	return nil
}

// isStuck reports whether the needed entries of a segment could not be moved, and are
// still more than half as many bytes. The caller holds mu.
func (s *journalShelf) isStuck(segment uint64) bool {
	was, ok := s.stuck[segment]
	return ok && s.mu.live[segment] > was/2
}

// movable returns the needed entries of a segment, or only its hot ones; none if they
// have more bytes than left. An entry with a damaged record stays, so that a read of it reports
// the damage. An entry with a damaged position stays too, and so do all behind it.
func (s *journalShelf) movable(segment uint64, hot bool, left int64) (moves []moving, err error) {
	err = s.journal.Scan(segment, func(r journal.Record, at journal.Position) error {
		if r.Kind != journalEntry && r.Kind != journalMoved || left < 0 {
			return nil
		}
		p, isHot, err := s.needed(r, at)
		if err != nil || p == nil || hot && !isHot {
			return err
		}
		left -= p.size()
		r.Kind, r.More, r.Data = journalMoved, false, slices.Clone(r.Data)
		moves = append(moves, moving{r, at, p.size()})
		return nil
	})
	if left < 0 {
		moves = nil
	}
	return moves, err
}

// needed returns the place of an entry if its position is at, and nil if it has another
// one.
func (s *journalShelf) needed(r journal.Record, at journal.Position) (p *placed, hot bool, err error) {
	s.mu.RLock()
	if p = s.mu.hot[r.Generation].find(r.Index); p != nil {
		p, hot = new(*p), true
	}
	s.mu.RUnlock()
	if !hot {
		p, err = s.coldOne(s.db, r.Generation, r.Index)
	}
	if p != nil && p.at != at {
		p = nil
	}
	return p, hot, err
}

// moveTo appends entries again, the last first (see placeMoved), and records their
// new positions.
func (s *journalShelf) moveTo(moves []moving) (err error) {
	slices.Reverse(moves)
	at, err := s.appendMoved(moves)
	if err == nil {
		// Pebble must not name a position that is not on disk.
		err = s.journal.Sync()
	}
	if err != nil {
		return err
	}
	b := s.newBatch()
	defer func() { err = errors.Join(err, b.Close()) }()
	s.keeping.Lock()
	defer s.keeping.Unlock()
	for i := range moves {
		if err := s.moved(b, &moves[i], at[i]); err != nil {
			return err
		}
	}
	return s.db.Apply(b, pebble.NoSync)
}

// appendMoved appends entries in pieces of an eighth of a segment. So the appends of groups wait for one piece at most.
func (s *journalShelf) appendMoved(moves []moving) (at []journal.Position, err error) {
	var piece []journal.Record
	var size int64
	for i := range moves {
		piece, size = append(piece, moves[i].record), size+moves[i].size
		if size >= s.segment/8 || i == len(moves)-1 {
			if at, err = s.appendAgain(at, piece); err != nil {
				return nil, err
			}
			piece, size = piece[:0], 0
		}
	}
	return at, nil
}

// moved records the new position of an entry, if it is still needed. The caller holds keeping.
func (s *journalShelf) moved(b *pebble.Batch, m *moving, to journal.Position) error {
	if s.movedHot(m, to) {
		return nil
	}
	p, err := s.coldOne(s.db, m.record.Generation, m.record.Index)
	if err != nil || p == nil || p.at != m.from {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.coldGoes(m.record.Generation, m.record.Index, p) {
		return nil
	}
	p.at = to
	s.coldComes(m.record.Generation, m.record.Index, p)
	return putPosition(b, m.record.Generation, m.record.Index, p)
}

// movedHot is moved for an entry whose position is in memory. It reports whether the entry is such a one.
func (s *journalShelf) movedHot(m *moving, to journal.Position) bool {
	w := &s.mu
	w.Lock()
	defer w.Unlock()
	p := w.hot[m.record.Generation].find(m.record.Index)
	if p != nil && p.at == m.from {
		p.at = to
		w.live[m.from.Segment] -= m.size
		w.live[to.Segment] += m.size
	}
	return p != nil
}
