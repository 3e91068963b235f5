package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
)

// An orphan is a record of the journal whose generation Pebble does not name. It usually belongs to a copy that was removed.
// But a damaged Pebble may have lost a copy, and then the orphans may be the last trace of confirmed messages.
// So the engine keeps them until each copy from before the opening has proved whole, or was replaced.

// keepOrphans pins the segments in which the opening has found orphans.
func (s *journalShelf) keepOrphans(named map[uint32]bool) {
	s.orphaned = map[uint32]bool{}
	for generation, segments := range s.replayed {
		if named[generation] {
			continue
		}
		s.orphaned[generation] = true
		// Pebble may have lost its counter too. A new copy under this number would inherit the records.
		s.next.Store(max(s.next.Load(), generation+1))
		for _, n := range segments {
			s.mu.pins[n]++
		}
		s.mu.orphans = append(s.mu.orphans, segments...)
	}
	s.replayed = nil
}

// judgeOrphans lets the orphans go if no copy can miss them. e.mu is held.
func (e *Engine) judgeOrphans() {
	if e.journal == nil {
		return
	}
	for _, c := range e.mu.registry.Copies {
		if e.mu.existed[c.Group] && (c.Forgot != "" || e.mu.logs[c.Group] == nil) {
			return
		}
	}
	w := &journalOf(e).mu
	w.Lock()
	defer w.Unlock()
	for _, n := range w.orphans {
		if w.pins[n]--; w.pins[n] == 0 {
			delete(w.pins, n)
		}
	}
	w.orphans = nil
}

// Remnant is an entry that no log has. Nobody knows whether it was committed, or is still needed.
type Remnant struct {
	Generation uint32
	Index      uint64
	Written    uint64                 // rises with the time at which the journal got it, or has moved it
	Orphan     bool                   // so it may be of any group
	Read       func() ([]byte, error) // returns nil for damaged data
}

func orderOf(at journal.Position) uint64 { return at.Segment<<32 | uint64(at.Offset) }

// Orphans returns the orphans that this copy may have lost, in the order of generations and indexes. They are readable
// until it is replaced. It returns none unless the copy is fenced for a reason that its mode does not allow.
func (l *Log) Orphans() (all []Remnant, err error) {
	s := journalOf(l.engine)
	if s == nil || l.forgotten() == "" || l.LossAllowed() {
		return nil, nil
	}
	s.mu.RLock()
	segments := slices.Compact(slices.Sorted(slices.Values(s.mu.orphans)))
	s.mu.RUnlock()
	own := l.generation()
	for _, n := range segments {
		err := s.journal.Scan(n, func(r journal.Record, at journal.Position) error {
			if r.Generation > own && s.orphaned[r.Generation] && (r.Kind == journalEntry || r.Kind == journalMoved) {
				all = append(all, Remnant{r.Generation, r.Index, orderOf(at), true, func() ([]byte, error) {
					whole, err := s.journal.Read(at)
					return append([]byte{}, whole.Data...), err
				}})
			}
			return nil
		})
		var corrupt *journal.CorruptError
		if err != nil && !errors.As(err, &corrupt) {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b Remnant) int {
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Index, b.Index))
	})
	return all, nil
}

// Salvage returns all entries in the journal of an engine's directory, in the same order. It needs no other file of the
// engine, and changes none. lost is [journal.Salvaged].Lost. The caller closes the files after the last read.
func Salvage(dir string) (all []Remnant, lost int, files io.Closer, err error) {
	path := filepath.Join(dir, dataDir, journalDir)
	if have, err := exists(vfs.Default, path); err != nil {
		return nil, 0, nil, err
	} else if !have {
		return nil, 0, nil, fmt.Errorf("%s does not exist; give the directory sync or async of a server's data directory", path)
	}
	s, err := journal.Salvage(vfs.Default, path, journalEntry, journalMoved)
	if err != nil {
		return nil, 0, nil, err
	}
	for i, r := range s.Records {
		all = append(all, Remnant{r.Generation, r.Index, orderOf(s.At(i)), true, func() ([]byte, error) { return s.Data(i) }})
	}
	return all, s.Lost, s, nil
}
