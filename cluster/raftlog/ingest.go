package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster"
)

// The checkpoint at the end of a load has the whole state. A batch of Pebble would hold all of it in memory once more. So the
// engine streams a huge checkpoint into a table, which Pebble ingests in one step.
//
// Invariant: the table has the effect of the batch, and all earlier writes are on disk before it.
//
// Example: a restore brings 100 MB of index to a server with 300 MiB. Its checkpoint needs one block of memory, and not 100 MB.

const (
	// ingestFile is the table, in Options.Dir, until Pebble has it.
	ingestFile = "checkpoint.sst"
	// ingestMemTables is the size from which a checkpoint is ingested, in memtables.
	ingestMemTables = 4
)

// ingests reports whether a change is a huge checkpoint. On a nearly full disk, the flush before the table might wait for ever.
func (s *pebbleShelf) ingests(c *change) bool {
	o := s.disk.opts
	if c.edge == nil || c.record != nil {
		return false
	}
	size := int64(pageBytes(c.pages))
	huge := o.allIngested || size >= ingestMemTables*int64(o.MemTableBytes)
	return huge && s.disk.fitsTable(size)
}

func (d *disk) fitsTable(bytes int64) bool {
	return d.reserve.says() == cluster.SpaceEnough && d.reserve.free(2*bytes+d.opts.SegmentBytes) // without hard links, Pebble copies the table
}

// Buffers reports whether a huge checkpoint of this size would pass through memory, because the disk is nearly full.
func (e *Engine) Buffers(bytes uint64) bool {
	return e.reserve != nil && !e.disk.fitsTable(int64(bytes))
}

// applyHuge writes the pages of c and a batch with its other parts, in one step. No range deletion in the batch may cover a key that it sets.
func (s *pebbleShelf) applyHuge(b *pebble.Batch, c *change) error {
	err := s.ingest(b, c)
	if err == nil {
		return nil
	}
	// The disk may have become full. A batch waits for room.
	s.disk.opts.Logger.Warn("log engine: a large checkpoint passes through memory", slog.Any("err", errors.Join(err, s.removeIngestFile())))
	whole := s.db.NewBatchWithSize(b.Len() + pageBytes(c.pages))
	if err := errors.Join(whole.Apply(b, nil), encodePages(whole, c)); err != nil {
		return err
	}
	return errors.Join(s.db.Apply(whole, pebble.NoSync), whole.Close())
}

// Link implements vfs.FS. Some file systems without hard links deny the permission. Pebble would then not try a copy.
func (d *disk) Link(from, to string) error {
	err := d.FS.Link(from, to)
	if oserror.IsPermission(err) {
		return errors.ErrUnsupported
	}
	return err
}

func (s *pebbleShelf) ingestPath() string { return s.disk.PathJoin(s.disk.opts.Dir, ingestFile) }

// removeIngestFile removes what a crash has left. That file may be a link to a table in use, so nobody may write to it.
func (s *pebbleShelf) removeIngestFile() error {
	if _, err := s.disk.Stat(s.ingestPath()); oserror.IsNotExist(err) {
		return nil
	}
	return s.disk.Remove(s.ingestPath())
}

func (s *pebbleShelf) ingest(b *pebble.Batch, c *change) error {
	if err := errors.Join(s.removeIngestFile(), s.db.Flush()); err != nil {
		return err
	}
	// The sync of this file also syncs the journal: see diskFile.ahead.
	file, err := s.disk.Create(s.ingestPath(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	o := s.options()
	o.EnsureDefaults()
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: o.BytesPerSync})
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(file), o.MakeWriterOptions(0, s.db.TableFormat()))
	if err := errors.Join(fillTable(w, b, c), w.Close()); err != nil {
		return err
	}
	return s.db.Ingest(context.Background(), []string{s.ingestPath()})
}

// fillTable writes in the order of the keys: the edge, the pages, the positions.
func fillTable(w *sstable.Writer, b *pebble.Batch, c *change) error {
	prefix := appendKey(nil, c.generation, kindPage)
	var before, after []cluster.Page
	for r := b.Reader(); len(r) > 0; {
		kind, key, value, _, err := r.Next()
		switch {
		case err != nil:
		case kind == pebble.InternalKeyKindRangeDelete:
			err = w.DeleteRange(key, value)
		case kind != pebble.InternalKeyKindSet && kind != pebble.InternalKeyKindDelete:
			err = fmt.Errorf("raftlog: a checkpoint has a write of the kind %v", kind)
		case bytes.Compare(key, prefix) < 0:
			before = append(before, cluster.Page{Key: key, Value: value})
		default:
			after = append(after, cluster.Page{Key: key, Value: value})
		}
		if err != nil {
			return err
		}
	}
	put := func(key, value []byte) error {
		if value == nil {
			return w.Delete(key)
		}
		return w.Set(key, value)
	}
	var record []byte
	putPage := func(key, content []byte) error {
		key = slices.Concat(prefix, key)
		if content == nil {
			return w.Delete(key)
		}
		record = append(append(record[:0], make([]byte, recordHeader)...), content...)
		seal(key, record, 0)
		return w.Set(key, record)
	}
	return errors.Join(inKeyOrder(before, put), inKeyOrder(slices.Clone(c.pages), putPage), inKeyOrder(after, put))
}

// inKeyOrder sorts writes, and calls put with the last write of each key.
func inKeyOrder(writes []cluster.Page, put func(key, value []byte) error) error {
	slices.SortStableFunc(writes, func(a, b cluster.Page) int { return bytes.Compare(a.Key, b.Key) })
	for i, p := range writes {
		if i+1 < len(writes) && bytes.Equal(p.Key, writes[i+1].Key) {
			continue
		}
		if err := put(p.Key, p.Content()); err != nil {
			return err
		}
	}
	return nil
}
