package raftlog

import (
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"

	"github.com/perdure/perdure/cluster"
)

// How many positions are counted while checkpoints wait, and in one call of countCold.
const (
	countAtOnce = 1 << 10
	countInTurn = 1 << 16
)

// countCold counts the entries below the first index that Pebble named when it was
// opened. It reports whether all of them are counted. Before that, no segment can be
// released. An opening does not wait for the count, so a large backlog does not delay
// it.
//
// An entry that changes meanwhile is counted once. If its index was counted already,
// the change updates the account. Otherwise the count finds it as it then is.
func (s *journalShelf) countCold() (all bool) {
	for n := 0; n < countInTurn && !all; n += countAtOnce {
		all = s.countSome()
	}
	if all && s.found != nil {
		s.tellLost()
		s.found = nil
	}
	return all
}

// countSome counts positions of one generation. It reports whether none were left.
// It reads Pebble only under keeping, so appends do not wait for the disk.
func (s *journalShelf) countSome() bool {
	s.keeping.Lock()
	defer s.keeping.Unlock()
	w := &s.mu
	w.RLock()
	generations, blind := maps.Clone(w.uncounted), w.blind
	w.RUnlock()
	for generation, from := range generations {
		if !blind {
			positions, next, err := s.positionsFrom(generation, from)
			s.enterCounted(generation, positions, next, err)
		}
		return false
	}
	return true
}

// enterCounted enters the result of positionsFrom in the account. The caller holds keeping.
func (s *journalShelf) enterCounted(generation uint32, positions []placed, next uint64, err error) {
	w := &s.mu
	w.Lock()
	defer w.Unlock()
	if w.dropped[generation] {
		return
	}
	if err != nil {
		s.report(err)  // as a read of the entries does
		w.blind = true // until the damaged positions may have been deleted
	}
	for i := range positions {
		if p := &positions[i]; s.isLost(p.at.Segment) {
			s.lost[p.at.Segment] += p.size()
		} else {
			s.enter(generation, p)
		}
	}
	w.uncounted[generation] = next
	if next == math.MaxUint64 {
		delete(w.uncounted, generation)
	}
}

// positionsFrom reads some positions of a generation from an index on. It returns the
// index behind them, or math.MaxUint64 after the last one.
func (s *journalShelf) positionsFrom(generation uint32, from uint64) (positions []placed, next uint64, err error) {
	it, err := s.positionsIn(s.db, generation, cluster.Range{Lo: from, Hi: math.MaxUint64})
	if err != nil {
		return nil, from, err
	}
	n := 0
	for ok := it.First(); ok && n < countAtOnce; ok = it.Next() {
		index, p, err := parsePosition(it)
		n, from = n+1, index+1
		if err != nil {
			s.report(err) // as a read of the entry does
		} else {
			positions = append(positions, p)
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return positions, from, s.corrupt(err, from)
	}
	if n < countAtOnce {
		from = math.MaxUint64
	}
	return positions, from, nil
}

// isLost reports whether a segment is older than this opening, which did not find it.
func (s *journalShelf) isLost(segment uint64) bool {
	_, there := slices.BinarySearch(s.found, segment)
	return !there && segment <= s.old
}

// tellLost logs which entries the count has found to be missing. In mode async a
// power cut may have lost them; otherwise somebody removed a file. Reads of these
// entries fail.
func (s *journalShelf) tellLost() {
	for _, n := range slices.Sorted(maps.Keys(s.lost)) {
		s.disk.opts.Logger.Error("log engine: entries are lost with a segment of the journal", slog.Uint64("segment", n), slog.Int64("bytes", s.lost[n]))
	}
}

// lastCold returns the last segment that Pebble names and that may never have reached
// the disk. Entries move below the first index in their order, so it is the segment
// of a copy's last such entry, or a later one. Entries that were moved to another
// segment do not matter: that segment was synced first.
func (s *journalShelf) lastCold() (last uint64, err error) {
	copies, err := s.copies()
	if err != nil {
		return 0, err
	}
	for _, r := range copies {
		it, err := s.positionsIn(s.db, r.generation, cluster.Range{Hi: math.MaxUint64})
		if err != nil {
			return 0, err
		}
		for ok := it.Last(); ok; ok = it.Prev() {
			_, p, err := parsePosition(it)
			if err == nil {
				last = max(last, p.at.Segment)
				break
			}
			s.report(err)
		}
		if err := errors.Join(it.Error(), it.Close()); err != nil {
			return 0, s.corrupt(err, 0)
		}
	}
	return last, nil
}

// enter adds an entry to the account whose position is in Pebble.
func (s *journalShelf) enter(generation uint32, p *placed) {
	m := s.mu.cold[generation]
	if m == nil {
		m = map[uint64]int64{}
		s.mu.cold[generation] = m
	}
	m[p.at.Segment] += p.size()
	s.mu.live[p.at.Segment] += p.size()
}

// counted reports whether the account includes the position that Pebble has of an
// entry.
func (s *journalShelf) counted(generation uint32, index uint64) bool {
	from, some := s.mu.uncounted[generation]
	return !some || index < from
}

// coldComes records that Pebble has the position of an entry from now on. The caller
// holds mu.
func (s *journalShelf) coldComes(generation uint32, index uint64, p *placed) {
	if s.counted(generation, index) {
		s.enter(generation, p)
	}
}

// coldGoes records that Pebble no longer has the position of an entry. It reports
// whether the entry was on the account; if not, its segment may be lost. The caller
// holds mu.
func (s *journalShelf) coldGoes(generation uint32, index uint64, p *placed) bool {
	m := s.mu.cold[generation]
	n := p.size()
	if !s.counted(generation, index) || m[p.at.Segment] < n {
		return false
	}
	if m[p.at.Segment] -= n; m[p.at.Segment] == 0 {
		delete(m, p.at.Segment)
	}
	s.mu.live[p.at.Segment] -= n
	return true
}
