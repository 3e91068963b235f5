package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
	"github.com/perdure/perdure/internal/histogram"
)

// exit is the default of Options.Fatal.
func exit(error) { os.Exit(3) }

// fatal logs err and ends the process. It never returns: the failed goroutine must
// not continue, because the content of the disk is unknown now.
func fatal(o *Options, err error) {
	o.Logger.Error("disk failed: the process ends, because what was not synced cannot be trusted", slog.Any("err", err))
	o.Fatal(err)
	select {}
}

// disk is the file system under an engine. It makes a failed write or sync end
// the process, counts syncs, and in mode async defers those of Pebble's log:
// the data is with the operating system at once, and on disk when syncDeferred
// or Close has run.
//
// pebble.NoSync would not do for mode async: it keeps up to 32 KiB in the
// memory of the process, and a killed process would lose it.
type disk struct {
	vfs.FS
	opts   *Options
	defers bool

	reserve  *reserve // nil in mode memory, and before the directory is there
	spares   spares
	patient  atomic.Bool // the engine is open, so operations that find no room wait
	creating atomic.Bool // the engine makes its first files
	closing  atomic.Bool

	complained atomic.Int64 // when it last logged that an operation waits

	// journal, if not nil, is on disk before anything that Pebble writes after it; see ahead.
	journal atomic.Pointer[journal.Journal]

	calls    calls
	syncs    atomic.Uint64
	syncTime histogram.Histogram
	slowest  atomic.Int64
	written  atomic.Uint64

	mu struct {
		sync.Mutex
		dirty map[*deferredFile]struct{}
	}
	broken atomic.Pointer[string] // the last table in which Pebble has found damage

	witness witness // this disk, as Pebble gets it
}

func newDisk(o *Options) *disk {
	d := &disk{FS: o.FS, opts: o, defers: o.Mode == Async}
	d.mu.dirty = map[*deferredFile]struct{}{}
	d.witness.disk, d.witness.known.files = d, map[string]*witnessed{}
	d.spares.open = func() (vfs.File, error) { return o.FS.OpenDir(o.Dir) }
	return d
}

// Unwrap implements vfs.FS.
func (d *disk) Unwrap() vfs.FS { return d.FS }

// Create implements vfs.FS.
func (d *disk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrap(name)(d.open(name, func() (vfs.File, error) { return d.FS.Create(name, category) }))
}

// Open implements vfs.FS.
func (d *disk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.open(name, func() (vfs.File, error) { return d.FS.Open(name, opts...) })
}

// OpenReadWrite implements vfs.FS.
func (d *disk) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.wrap(name)(d.open(name, func() (vfs.File, error) { return d.FS.OpenReadWrite(name, category, opts...) }))
}

// ReuseForWrite implements vfs.FS.
func (d *disk) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	tries := 0
	return d.wrap(newname)(d.open(newname, func() (vfs.File, error) {
		if tries++; tries > 1 {
			if _, err := d.FS.Stat(oldname); oserror.IsNotExist(err) { // it was renamed, and not opened
				return d.FS.OpenReadWrite(newname, category)
			}
		}
		return d.FS.ReuseForWrite(oldname, newname, category)
	}))
}

// OpenDir implements vfs.FS.
func (d *disk) OpenDir(name string) (vfs.File, error) {
	f, err := d.open(name, func() (vfs.File, error) { return d.FS.OpenDir(name) })
	if err != nil {
		return nil, err
	}
	return &diskFile{File: watchedFile{f, &d.calls}, disk: d, name: name}, nil
}

func (d *disk) wrap(name string) func(vfs.File, error) (vfs.File, error) {
	return func(f vfs.File, err error) (vfs.File, error) {
		if err != nil {
			return nil, err
		}
		df := &diskFile{File: watchedFile{f, &d.calls}, disk: d, name: name}
		if d.defers && isLogFile(name) {
			return &deferredFile{diskFile: df}, nil
		}
		return df, nil
	}
}

func isLogFile(name string) bool { return strings.HasSuffix(name, ".log") }

func isSegment(name string) bool { return strings.HasSuffix(name, ".seg") }

func isJournalFile(name string) bool {
	return isSegment(name) || strings.HasSuffix(name, ".head") || strings.HasSuffix(name, ".spare")
}

// syncDeferred syncs what mode async has deferred.
func (d *disk) syncDeferred() {
	d.mu.Lock()
	dirty := make([]*deferredFile, 0, len(d.mu.dirty))
	for f := range d.mu.dirty {
		dirty = append(dirty, f)
		delete(d.mu.dirty, f)
	}
	d.mu.Unlock()
	for _, f := range dirty {
		f.flush()
	}
}

// diskFile ends the process when a write or a sync fails.
type diskFile struct {
	vfs.File
	disk *disk
	name string
	// plain says that the file system has no fallocate. The journal then reserves room with zeros, and must learn of a full disk.
	plain atomic.Bool
}

// again is [disk.again] for a write. btrfs and ZFS write each change to new blocks, so even reserved room can be missing.
// The journal cannot take back a part of an append, so such a write waits, as those of Pebble's log do.
func (f *diskFile) again(err error, tries int) bool {
	if isSegment(f.name) && !f.plain.Load() {
		return f.disk.again(journalDir, err, tries)
	}
	return f.disk.again(f.name, err, tries)
}

func (f *diskFile) fail(what string, err error) {
	fatal(f.disk.opts, fmt.Errorf("raftlog: %s %s: %w", what, f.name, err))
}

// Preallocate implements vfs.File. Pebble would reserve a memtable's size for each of
// its log files, which have little in them.
func (f *diskFile) Preallocate(off, length int64) error {
	if isLogFile(f.name) {
		return nil
	}
	err := f.File.Preallocate(off, length)
	if errors.Is(err, errors.ErrUnsupported) {
		f.plain.Store(true)
	}
	return err
}

// Write implements vfs.File. A full disk is not fatal while Pebble rewrites
// tables: it tries again, and collecting may have made room.
func (f *diskFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	for tries := 0; err != nil && f.again(err, tries); tries++ {
		var more int
		more, err = f.File.Write(p[n:])
		n += more
	}
	f.disk.written.Add(uint64(n))
	if err != nil && (isLogFile(f.name) || !journal.IsFull(err)) {
		f.fail("write", err)
	}
	return n, err
}

// WriteAt implements vfs.File.
func (f *diskFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	for tries := 0; err != nil && f.again(err, tries); tries++ {
		var more int
		more, err = f.File.WriteAt(p[n:], off+int64(n))
		n += more
	}
	f.disk.written.Add(uint64(n))
	// Where there is no fallocate, the journal reserves room with zeros. It tells a full
	// disk then from a record that was cut short, which ends the process, too.
	if err != nil && !(isSegment(f.name) && journal.IsFull(err)) {
		f.fail("write", err)
	}
	return n, err
}

// Close implements vfs.File. When descriptors are short, the engine keeps the freed
// one, before a connection can take it: the next segment needs it.
func (f *diskFile) Close() error {
	err := f.File.Close()
	f.disk.spares.refill()
	return err
}

// ahead syncs the journal before a file of Pebble's that may depend on it. In mode async,
// Pebble syncs its tables, and log files that are full, at any time. If the machine stopped
// then, the state could be of entries that are not in the log.
func (f *diskFile) ahead() {
	j := f.disk.journal.Load()
	if j == nil || !f.disk.defers || !isLogFile(f.name) && !strings.HasSuffix(f.name, ".sst") {
		return
	}
	if err := j.Sync(); err != nil && !errors.Is(err, journal.ErrClosed) {
		f.fail("sync the journal before", err)
	}
}

// Sync implements vfs.File.
func (f *diskFile) Sync() error {
	f.ahead()
	defer f.disk.timed(time.Now())
	err := f.File.Sync()
	if err != nil {
		f.fail("sync", err)
	}
	return err
}

// SyncData implements vfs.File.
func (f *diskFile) SyncData() error {
	f.ahead()
	defer f.disk.timed(time.Now())
	err := f.File.SyncData()
	if err != nil {
		f.fail("sync", err)
	}
	return err
}

// SyncTo implements vfs.File.
func (f *diskFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	if err != nil {
		f.fail("sync", err)
	}
	return full, err
}

func (d *disk) timed(start time.Time) {
	took := int64(time.Since(start))
	d.syncs.Add(1)
	d.syncTime.Record(time.Duration(took))
	for {
		was := d.slowest.Load()
		if took <= was || d.slowest.CompareAndSwap(was, took) {
			return
		}
	}
}

// deferredFile is a log file of mode async.
type deferredFile struct {
	*diskFile
	mu struct {
		sync.Mutex // held while syncing or closing
		closed     bool
	}
}

// later remembers that the file wants a sync.
func (f *deferredFile) later() {
	f.disk.mu.Lock()
	f.disk.mu.dirty[f] = struct{}{}
	f.disk.mu.Unlock()
}

// flush syncs the file, unless it is closed. Writes may continue meanwhile.
func (f *deferredFile) flush() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.mu.closed {
		// The error has already ended the process.
		_ = f.diskFile.SyncData()
	}
}

// Sync defers.
func (f *deferredFile) Sync() error { f.later(); return nil }

// SyncData defers.
func (f *deferredFile) SyncData() error { f.later(); return nil }

// SyncTo defers. It does not claim a full sync.
func (f *deferredFile) SyncTo(int64) (bool, error) { f.later(); return false, nil }

// Close really syncs: the next log file must not reach the disk before this one.
func (f *deferredFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.disk.mu.Lock()
	delete(f.disk.mu.dirty, f)
	f.disk.mu.Unlock()
	f.mu.closed = true
	if err := f.diskFile.Sync(); err != nil {
		return err
	}
	return f.diskFile.Close()
}
