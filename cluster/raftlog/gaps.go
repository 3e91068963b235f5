package raftlog

import (
	"log/slog"
	"slices"

	"github.com/perdure/perdure/cluster/journal"
)

// An opening continues behind records with damaged headers. Nothing says what they were, so each copy must show that it
// lacks no promise:
//
//   - Pebble has the positions of entries below the first index. A read repairs them.
//   - A missing entry between two of one term has that term. It gets a stand-in, which a read repairs.
//   - The watermark notices a missing vote, and missing entries at the end.
//   - A lost entry may have replaced one that is still there: see doubt.
//
// Any other copy has a hole, and is fenced. Its log ends before a hole that it has not applied: see shorten.go.

// gap is a run of lost records.
type gap struct {
	at      journal.Position
	records uint64
}

// gaps are in the order of the journal.
type gaps []gap

// doubt says that a gap follows entries that were not known to be committed.
type doubt struct {
	at     journal.Position // of the gap
	commit uint64           // as known there
	term   uint64           // of the last entry before it; 0 if it is unknown
}

func before(a, b journal.Position) bool {
	return a.Segment < b.Segment || a.Segment == b.Segment && a.Offset < b.Offset
}

// appendAgain appends entries that move, behind a remark with the commit index of each of their copies. An opening may not
// reach the last hard state of an idle copy. Without the remark, each later gap would cast doubt on its entries.
func (s *journalShelf) appendAgain(at []journal.Position, moved []journal.Record) ([]journal.Position, error) {
	var remarks []journal.Record
	seen := map[uint32]bool{}
	for i := range moved {
		if g := moved[i].Generation; !seen[g] {
			seen[g] = true
			remarks = append(remarks, journal.Record{Kind: journal.Remark, Generation: g, Index: s.commitOf(g)})
		}
	}
	all, err := s.journal.Append(nil, append(remarks, moved...))
	if err != nil {
		return nil, err
	}
	return append(at, all[len(remarks):]...), nil
}

// commitOf returns the commit index in the last hard state of a generation, or 0.
func (s *journalShelf) commitOf(generation uint32) uint64 {
	s.mu.RLock()
	h, ok := s.mu.hard[generation]
	s.mu.RUnlock()
	if ok {
		return h.commit
	}
	v, _ := s.outline(generation) // the copy's own readers report damage
	return v.hard.commit
}

// lose records a gap during replay.
func (s *journalShelf) lose(at journal.Position, records uint64) {
	at.Length = 0
	s.gaps = append(s.gaps, gap{at, records})
	s.damaged.Add(1)
	s.disk.opts.Logger.Warn("log engine: damaged records are skipped", slog.String("at", at.String()), slog.Uint64("records", records))
	for generation, h := range s.mu.hot {
		d, last := doubt{at: at, commit: max(s.mu.hard[generation].commit, s.remarked[generation])}, h.highest
		if n := uint64(len(h.entries)); n > 0 && h.base+n > last {
			last, d.term = h.base+n-1, h.entries[n-1].term
		}
		// Only an entry of a later term replaces one. It needs a hard state before it, so that takes two records.
		if last > d.commit && (records > 1 || d.term == 0 || s.mu.hard[generation].term != d.term) {
			h.doubts = append(h.doubts, d)
		}
	}
}

// stillIn ends the doubts about entries of the term that a later hard state has: a leader replaces none of its own
// entries. h may be nil.
func (h *hotEnd) stillIn(term uint64) {
	if h != nil && len(h.doubts) > 0 {
		h.doubts = slices.DeleteFunc(h.doubts, func(d doubt) bool { return d.term == term })
	}
}

// mayBeReplaced reports whether a lost record may have replaced the last joined entry, which next is to follow.
func (h *hotEnd) mayBeReplaced(next placed) bool {
	n := uint64(len(h.entries))
	if n == 0 || h.entries[n-1].term == next.term {
		return false
	}
	return slices.ContainsFunc(h.doubts, func(d doubt) bool {
		return h.base+n-1 > d.commit && before(h.entries[n-1].at, d.at) && !before(next.at, d.at)
	})
}

// standIn returns a place for the missing entry behind the joined ones, whose last term is given. It is that of a gap, so
// the gap's segment stays as long as the entry is missing. Its length is 0, which means unknown.
func (h *hotEnd) standIn(term uint64, lost gaps) (placed, bool) {
	index, most := h.base+uint64(len(h.entries)), uint64(0)
	for _, g := range lost {
		most += g.records
	}
	for i := index + 1; i <= min(index+most, h.highest); i++ {
		if p, ok := h.loose[i]; ok && p.term >= term {
			behind, _ := slices.BinarySearchFunc(lost, p.at, func(g gap, at journal.Position) int {
				if before(g.at, at) {
					return -1
				}
				return 1
			})
			return placed{at: lost[max(behind, 1)-1].at, term: term, damaged: true}, p.term == term
		}
	}
	return placed{}, false
}
