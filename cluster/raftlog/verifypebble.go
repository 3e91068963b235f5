package raftlog

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// pebbleFiles compares Pebble's files with what the witness has seen.
func (c *fileCheck) pebbleFiles(ctx context.Context) error {
	files := c.disk.witness.all()
	for _, path := range slices.Sorted(maps.Keys(files)) {
		var err error
		if f := files[path]; f.isLog {
			err = c.logFile(ctx, path, f)
		} else {
			err = journalOf(c.Engine).whileOpen(func() error { return c.keepWitnessed(path, f) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *fileCheck) keepWitnessed(path string, f *witnessed) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.mu.obsolete:
		return nil
	case f.mu.open:
		return c.keepFile(path, f.mu.content, &f.File)
	}
	return c.keepFile(path, f.mu.content, nil)
}

// logFile checks a log file while Pebble appends to it. The memtables have its content, so after a flush no opening reads it.
func (c *fileCheck) logFile(ctx context.Context, path string, f *witnessed) error {
	size, err := c.disk.readLogFile(path, f)
	if err == nil {
		return c.pace(int(size))
	}
	if Inconclusive(err) {
		return err
	}
	s := journalOf(c.Engine)
	return c.enter(path, true, s.whileOpen(func() error {
		flushed, err := s.db.AsyncFlush()
		if err != nil {
			return err
		}
		select {
		case <-flushed:
			c.disk.witness.forget(path)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}))
}

func (d *disk) readLogFile(path string, f *witnessed) (size int64, err error) {
	f.reading.RLock()
	defer f.reading.RUnlock()
	f.mu.Lock()
	size, sum, obsolete := f.mu.size, f.mu.sum, f.mu.obsolete
	if f.mu.open && !obsolete {
		err = d.checkName(path, f.File)
	}
	f.mu.Unlock()
	if err != nil || obsolete {
		return 0, err
	}
	_, err = d.compare(path, size, sum)
	return size, err
}

// liveTables returns the tables that Pebble uses now, by path. Several virtual tables may share a file.
func (s *pebbleShelf) liveTables() (map[string][]pebble.SSTableInfo, error) {
	byPath := map[string][]pebble.SSTableInfo{}
	return byPath, s.whileOpen(func() error {
		levels, err := s.db.SSTables()
		for _, t := range slices.Concat(levels...) {
			path := s.disk.PathJoin(s.disk.data(), t.BackingSSTNum.String()+".sst")
			byPath[path] = append(byPath[path], t)
		}
		return err
	})
}

// tables checks all blocks of Pebble's tables, past Pebble's descriptors and its cache.
func (c *fileCheck) tables(ctx context.Context) error {
	live, err := journalOf(c.Engine).liveTables()
	if err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(live)) {
		size, err := c.disk.readTable(ctx, path)
		if err != nil && !Inconclusive(err) {
			err = c.saveTable(ctx, path, err)
		}
		if err := errors.Join(err, c.pace(int(size))); err != nil {
			return err
		}
	}
	return nil
}

func (d *disk) readTable(ctx context.Context, path string) (size int64, err error) {
	f, err := d.openCold(path)
	if err != nil {
		return 0, err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return 0, errors.Join(err, f.Close())
	}
	var o pebble.Options
	o.EnsureDefaults()
	r, err := sstable.NewReader(ctx, readable, o.MakeReaderOptions())
	if err != nil {
		return 0, errors.Join(err, readable.Close())
	}
	return readable.Size(), errors.Join(r.ValidateBlockChecksums(), r.Close())
}

// saveTable lets Pebble write the content of a bad file into new tables, if its descriptor or its cache still has that content.
func (c *fileCheck) saveTable(ctx context.Context, path string, damage error) error {
	s := journalOf(c.Engine)
	live, err := s.liveTables()
	if err != nil || live[path] == nil { // a compaction has removed it
		return err
	}
	for _, t := range live[path] {
		// The next look at the tables shows any other failure.
		if err := s.whileOpen(func() error { return s.rewriteTable(ctx, t) }); Inconclusive(err) {
			return err
		}
	}
	live, err = s.liveTables()
	if err != nil {
		return err
	}
	if live[path] != nil {
		return c.enter(path, false, damage)
	}
	return c.enter(path, true, nil)
}

// rewriteTable compacts the range of a table. It reads the range first, because Pebble would repeat a failing compaction without end.
func (s *pebbleShelf) rewriteTable(ctx context.Context, t pebble.SSTableInfo) error {
	first, end := t.Smallest.UserKey, append(bytes.Clone(t.Largest.UserKey), 0)
	it, err := s.db.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: first, UpperBound: end})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		_, err = it.ValueAndErr()
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return err
	}
	// Pebble only moves a table that overlaps no other. So delete a key in its range that does not exist.
	if err := s.db.Delete(slices.Concat(first, []byte{0}, []byte(rand.Text())), pebble.NoSync); err != nil {
		return err
	}
	return s.db.Compact(ctx, first, end, false)
}
