package raftlog

import (
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
)

// An orphan is a record of the journal whose generation Pebble does not name. It usually belongs to a copy that was removed.
// But a damaged Pebble may have lost a copy, and then the orphans may be the last trace of confirmed messages.
// So the engine keeps them until each copy from before the opening has proved whole, or was replaced.

// keepOrphans pins the segments in which the opening has found orphans.
func (s *journalShelf) keepOrphans(named map[uint32]bool) {
	for generation, segments := range s.replayed {
		if named[generation] {
			continue
		}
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
	w := &e.journal.mu
	w.Lock()
	defer w.Unlock()
	for _, n := range w.orphans {
		if w.pins[n]--; w.pins[n] == 0 {
			delete(w.pins, n)
		}
	}
	w.orphans = nil
}

// Salvage yields the whole entries in the journal of an engine's directory, copy by copy, in the order of their indexes.
// It needs no other file of the engine, and changes none. It does not know which entries were committed or are still needed,
// and may yield an index twice. It returns the number of damaged records that it has noticed.
func Salvage(dir string, yield func(index uint64, data []byte) error) (damaged int, err error) {
	path := filepath.Join(dir, dataDir, journalDir)
	if have, err := exists(vfs.Default, path); err != nil {
		return 0, err
	} else if !have {
		return 0, fmt.Errorf("%s does not exist; give the directory sync or async of a server's data directory", path)
	}
	return journal.Salvage(vfs.Default, path, []journal.Kind{journalEntry, journalMoved}, func(r journal.Record) error {
		return yield(r.Index, r.Data)
	})
}
