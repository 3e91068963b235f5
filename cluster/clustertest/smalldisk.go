package clustertest

import (
	"io"
	"os"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SmallDisk is a file system of limited size, with a limit of open files. It fails as
// Linux does: a write returns how many bytes had room, and a write into reserved room
// succeeds.
type SmallDisk struct {
	vfs.FS

	mu struct {
		sync.Mutex
		size   int64 // of the disk
		taken  int64
		files  map[string]*extent
		most   int // open files
		open   int
		plain  bool // it cannot reserve room
		copies bool // see CopyOnWrite
	}
}

// extent is the space that a file takes on the disk. It stays the same when the file is
// renamed.
type extent struct {
	bytes int64
	gone  bool
}

// NewSmallDisk limits fs, which must be empty, to a size in bytes and a number of open
// files.
func NewSmallDisk(fs vfs.FS, size int64, files int) *SmallDisk {
	d := &SmallDisk{FS: fs}
	d.mu.size, d.mu.most, d.mu.files = size, files, map[string]*extent{}
	return d
}

// Resize changes the size of the disk.
func (d *SmallDisk) Resize(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.size = size
}

// Free is how many bytes the disk has left.
func (d *SmallDisk) Free() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, d.mu.size-d.mu.taken)
}

// SetFiles allows more files to be opened besides those that are open now.
func (d *SmallDisk) SetFiles(more int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.most = d.mu.open + more
}

// ForbidReserving makes the disk one without fallocate.
func (d *SmallDisk) ForbidReserving() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.plain = true
}

// CopyOnWrite makes the disk one like btrfs with a snapshot: while it is full, even a write into reserved room fails.
func (d *SmallDisk) CopyOnWrite() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.copies = true
}

// GetDiskUsage implements vfs.FS.
func (d *SmallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return vfs.DiskUsage{AvailBytes: uint64(max(0, d.mu.size-d.mu.taken)), TotalBytes: uint64(d.mu.size), UsedBytes: uint64(d.mu.taken)}, nil
}

// grow extends the space of a file up to an offset, or up to the end of the disk's free
// space.
func (d *SmallDisk) grow(e *extent, from, to int64) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.copies && d.mu.taken >= d.mu.size {
		return (to - from) / 2, syscall.ENOSPC
	}
	if e.gone || to <= e.bytes {
		return to - from, nil
	}
	if free := max(0, d.mu.size-d.mu.taken); to-e.bytes > free {
		return max(0, e.bytes+free-from), syscall.ENOSPC
	}
	d.mu.taken += to - e.bytes
	e.bytes = to
	return to - from, nil
}

// drop frees the space of the file with this name. The caller holds mu.
func (d *SmallDisk) drop(name string) {
	if e := d.mu.files[name]; e != nil {
		d.mu.taken -= e.bytes
		e.gone = true
		delete(d.mu.files, name)
	}
}

// opened counts an open file.
func (d *SmallDisk) opened(name string, open func() (vfs.File, error)) (vfs.File, error) {
	d.mu.Lock()
	if d.mu.open >= d.mu.most {
		d.mu.Unlock()
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	d.mu.open++
	d.mu.Unlock()
	f, err := open()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.mu.open--
		return nil, err
	}
	if d.mu.files[name] == nil {
		d.mu.files[name] = &extent{}
	}
	return &smallFile{File: f, disk: d, extent: d.mu.files[name]}, nil
}

// Create implements vfs.FS.
func (d *SmallDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.opened(name, func() (vfs.File, error) {
		d.mu.Lock()
		d.drop(name)
		d.mu.Unlock()
		return d.FS.Create(name, c)
	})
}

// Open implements vfs.FS.
func (d *SmallDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.opened(name, func() (vfs.File, error) { return d.FS.Open(name, opts...) })
}

// OpenReadWrite implements vfs.FS.
func (d *SmallDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.opened(name, func() (vfs.File, error) { return d.FS.OpenReadWrite(name, c, opts...) })
}

// OpenDir implements vfs.FS.
func (d *SmallDisk) OpenDir(name string) (vfs.File, error) {
	return d.opened(name, func() (vfs.File, error) { return d.FS.OpenDir(name) })
}

// ReuseForWrite implements vfs.FS.
func (d *SmallDisk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Rename(from, to); err != nil {
		return nil, err
	}
	return d.OpenReadWrite(to, c)
}

// Rename implements vfs.FS.
func (d *SmallDisk) Rename(from, to string) error {
	if err := d.FS.Rename(from, to); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.mu.files[from]; e != nil {
		d.drop(to)
		delete(d.mu.files, from)
		d.mu.files[to] = e
	}
	return nil
}

// Remove implements vfs.FS.
func (d *SmallDisk) Remove(name string) error {
	if err := d.FS.Remove(name); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.drop(name)
	return nil
}

type smallFile struct {
	vfs.File
	disk   *SmallDisk
	extent *extent
	at     int64 // of Write
	closed sync.Once
}

// Write implements vfs.File.
func (f *smallFile) Write(p []byte) (int, error) {
	room, full := f.disk.grow(f.extent, f.at, f.at+int64(len(p)))
	n, err := f.File.Write(p[:room])
	f.at += int64(n)
	if err == nil {
		err = full
	}
	return n, err
}

// WriteAt implements vfs.File.
func (f *smallFile) WriteAt(p []byte, off int64) (int, error) {
	room, full := f.disk.grow(f.extent, off, off+int64(len(p)))
	if room == 0 && full != nil {
		return 0, full
	}
	n, err := f.File.WriteAt(p[:room], off)
	if err == nil {
		err = full
	}
	return n, err
}

// Preallocate implements vfs.File.
func (f *smallFile) Preallocate(off, length int64) error {
	f.disk.mu.Lock()
	plain := f.disk.mu.plain
	f.disk.mu.Unlock()
	if plain {
		return syscall.EOPNOTSUPP
	}
	_, err := f.disk.grow(f.extent, off, off+length)
	return err
}

// Close implements vfs.File.
func (f *smallFile) Close() error {
	f.closed.Do(func() {
		f.disk.mu.Lock()
		defer f.disk.mu.Unlock()
		f.disk.mu.open--
	})
	return f.File.Close()
}

var _ io.WriterAt = (*smallFile)(nil)
