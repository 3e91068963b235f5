package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"

	"github.com/perdure/perdure/cluster/journal"
)

// whileOpen runs f, unless the shelf is closed. close waits for it.
func (s *pebbleShelf) whileOpen(f func() error) error {
	s.life.RLock()
	defer s.life.RUnlock()
	if s.life.closed {
		return ErrClosed
	}
	return f()
}

// betweenTidyings runs f while no segment is released, and no other f runs. A segment that was released before is no error.
func (s *journalShelf) betweenTidyings(f func() error) error {
	s.tidying.Lock()
	defer s.tidying.Unlock()
	if err := s.whileOpen(f); !errors.Is(err, journal.ErrReleased) {
		return err
	}
	return nil
}

// headerCost is what the look at a segment's header counts for the pace, in bytes.
const headerCost = 16 << 10

// segments checks the names and headers of segments.
func (c *fileCheck) segments(numbers []uint64) error {
	s := journalOf(c.Engine)
	dir := c.disk.PathJoin(c.disk.data(), journalDir)
	if err := s.whileOpen(func() error { return makeDir(c.opts.FS, dir) }); err != nil {
		return c.enter(dir, false, err)
	}
	for _, n := range numbers {
		restored := false
		err := s.betweenTidyings(func() (err error) {
			restored, err = s.journal.Restore(n)
			return err
		})
		if err := errors.Join(c.enter(s.journal.Path(n), restored, err), c.pace(headerCost)); err != nil {
			return err
		}
	}
	return nil
}

// records reads the segments that an opening replays. An opening cannot tell what a lost record was, and may fence a copy
// for it. The running engine knows, so it raises the floor above such a record.
func (c *fileCheck) records() error {
	s := journalOf(c.Engine)
	var damaged []uint64
	var lastLost uint64
	for _, n := range s.journal.Segments() {
		var found journal.Inspection
		err := s.betweenTidyings(func() (err error) {
			if n >= s.floor {
				found, err = s.journal.Inspect(n)
			}
			return err
		})
		if err := errors.Join(c.enter(s.journal.Path(n), false, err), c.pace(int(found.Bytes))); err != nil {
			return err
		}
		if found.Damaged {
			damaged = append(damaged, n)
		}
		if found.Lost {
			lastLost = n
		}
	}
	if len(damaged) > 0 {
		c.repairVital(damaged)
	}
	if lastLost == 0 {
		return nil
	}
	s.damaged.Add(1)
	c.opts.Logger.Warn("log engine: a segment has a damaged record, so the entries that a start needs move out", slog.String("path", s.journal.Path(lastLost)))
	return c.enter(s.journal.Path(lastLost), false, c.passOver(lastLost))
}

// passOver saves all that an opening needs of the segments up to last, and raises the floor. A damaged entry cannot move,
// and holds the floor down. An opening then finds the other entries in their new places, and the hard states in Pebble.
func (c *fileCheck) passOver(last uint64) error {
	s := journalOf(c.Engine)
	if err := s.whileOpen(func() error { return s.journal.Leave(last) }); err != nil {
		return err
	}
	for _, n := range s.journal.Full() {
		if n > last {
			break
		}
		if err := errors.Join(s.betweenTidyings(func() error { return s.moveHotOut(n) }), c.pace(0)); err != nil {
			return err
		}
	}
	return s.betweenTidyings(func() error {
		if full := s.journal.Full(); len(full) > 0 {
			if err := s.raise(full); err != nil {
				return err
			}
		}
		return s.keepHard(0)
	})
}

// moveHotOut moves the readable entries that an opening needs out of a segment, however many they are.
func (s *journalShelf) moveHotOut(segment uint64) error {
	if segment < s.floor {
		return nil
	}
	if s.disk.reserve.exhausted() {
		return journal.ErrNoRoom
	}
	moves, err := s.movable(segment, true, math.MaxInt64)
	if _, endless := errors.AsType[*journal.CorruptError](err); err != nil && !endless {
		return err
	}
	if len(moves) == 0 {
		return nil
	}
	err = s.moveTo(moves)
	if err != nil && !errors.Is(err, journal.ErrNoRoom) {
		fatal(s.disk.opts, fmt.Errorf("raftlog: move entries: %w", err)) // the account may differ from Pebble now
	}
	return err
}

// repairVital repairs the entries in some segments whose damage would fence a copy. It reports the logs where that fails.
func (c *fileCheck) repairVital(segments []uint64) {
	c.mu.Lock()
	logs := maps.Clone(c.mu.logs)
	c.mu.Unlock()
	c.report.Endangered = map[uint64]*Log{}
	for group, l := range logs {
		if l.MayHaveForgotten() != nil {
			continue
		}
		for _, index := range journalOf(c.Engine).hotIn(l.generation(), segments) {
			if l.fences(index) && l.Repair(index) != nil {
				c.report.Endangered[group] = l
				break
			}
		}
	}
}

// hotIn returns the indexes from the first one on whose entries are in some segments.
func (s *journalShelf) hotIn(generation uint32, segments []uint64) (indexes []uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if h := s.mu.hot[generation]; h != nil {
		for i := range h.entries {
			if slices.Contains(segments, h.entries[i].at.Segment) {
				indexes = append(indexes, h.base+uint64(i))
			}
		}
	}
	return indexes
}

// fences reports whether the record of an entry has damage for which an opening fences the copy. Either the replica must
// apply the entry, or the header is lost and the neighbours do not tell its term: see gaps.go.
func (l *Log) fences(index uint64) bool {
	s := journalOf(l.engine)
	generation, applied := l.generation(), l.checkpointed()
	var p placed
	s.mu.RLock()
	if hot := s.mu.hot[generation].find(index); hot != nil {
		p = *hot
	}
	s.mu.RUnlock()
	if p.at.Segment == 0 || p.damaged { // the last opening has accepted that damage
		return false
	}
	before, _ := l.Term(index - 1) // 0 if there is no such entry
	behind, _ := l.Term(index + 1)
	if index <= applied && before == behind {
		return false
	}
	if _, err := s.journal.Read(p.at); err == nil || errors.Is(err, journal.ErrReleased) || errors.Is(err, journal.ErrClosed) {
		return false
	}
	_, _, hasHeader := s.journal.Header(p.at)
	return index > applied || !hasHeader
}

// FencingEntry returns a known damaged entry for which the next opening would fence the copy, or 0.
func (l *Log) FencingEntry() uint64 {
	for _, d := range l.Damaged() {
		if l.fences(d.Index) {
			return d.Index
		}
	}
	return 0
}
