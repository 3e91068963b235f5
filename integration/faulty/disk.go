package faulty

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// bootFile is where Linux tells the id of the machine's boot.
	bootFile = "/proc/sys/kernel/random/boot_id"
	// diskBytes is the size that a Disk says it has. Log engines use small segments on
	// small disks, so tests soon see them begin, end and be reused.
	diskBytes = 64 << 20
)

// Disk is the file system of a server's log engines.
type Disk struct {
	vfs.FS
	copies string // the directory with what was synced

	mu struct {
		sync.Mutex
		files map[uint64]*content // by inode; those that were opened for writing
		full  bool
		free  int64         // while full
		fail  bool          // the next sync
		delay time.Duration // of each sync
		hang  Hang
	}
	released sync.Cond // hang has changed
}

// NewDisk puts a layer over system for the files in the directory data. The copies of a
// former process must be in place.
func NewDisk(system vfs.FS, data string) (*Disk, error) {
	d := &Disk{FS: system, copies: copiesOf(data)}
	d.mu.files = map[uint64]*content{}
	d.released.L = &d.mu
	if err := os.MkdirAll(d.copies, 0o700); err != nil {
		return nil, err
	}
	if info, err := os.Stat(d.copies); err != nil || inodeOf(info) == 0 {
		return nil, errors.Join(err, errors.New("faulty: this system does not number files"))
	}
	return d, forgetRemoved(data)
}

// FailSync lets the next sync fail.
func (d *Disk) FailSync() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.fail = true
}

// DelaySyncs makes each sync take so much longer.
func (d *Disk) DelaySyncs(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.delay = delay
}

// linger waits as DelaySyncs says.
func (d *Disk) linger() {
	d.mu.Lock()
	delay := d.mu.delay
	d.mu.Unlock()
	time.Sleep(delay)
}

// Fill makes the disk full, or ends that. Files keep the room that they have reserved.
// The room of a removed file becomes free, until the next call takes it too.
func (d *Disk) Fill(full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.full, d.mu.free = full, 0
}

// GetDiskUsage implements vfs.FS.
func (d *Disk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	free := int64(diskBytes)
	if d.mu.full {
		free = d.mu.free
	}
	return vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: diskBytes, UsedBytes: uint64(diskBytes - free)}, nil
}

func (d *Disk) isFull() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.full
}

// take takes room on a full disk, and reports whether there was as much.
func (d *Disk) take(bytes int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes > d.mu.free {
		return false
	}
	d.mu.free -= bytes
	return true
}

// failing reports whether the present sync is to fail.
func (d *Disk) failing() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	fail := d.mu.fail
	d.mu.fail = false
	return fail
}

// Open implements vfs.FS.
func (d *Disk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if own := filepath.Join(d.copies, boot); name == bootFile && exists(own) {
		name = own
	}
	return d.FS.Open(name, opts...)
}

// Create implements vfs.FS.
func (d *Disk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if exists(name) {
		if err := d.Remove(name); err != nil {
			return nil, err
		}
	}
	return d.written(d.FS.Create(name, c))
}

// OpenReadWrite implements vfs.FS.
func (d *Disk) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.written(d.FS.OpenReadWrite(name, c, opts...))
}

// ReuseForWrite implements vfs.FS.
func (d *Disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Rename(from, to); err != nil {
		return nil, err
	}
	return d.OpenReadWrite(to, c)
}

// Rename implements vfs.FS.
func (d *Disk) Rename(from, to string) error {
	d.forget(to)
	return d.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (d *Disk) Remove(name string) error {
	d.forget(name)
	return d.FS.Remove(name)
}

// RemoveAll implements vfs.FS.
func (d *Disk) RemoveAll(name string) error {
	err := filepath.WalkDir(name, func(path string, _ fs.DirEntry, err error) error {
		if err == nil {
			d.forget(path)
		}
		return nil
	})
	return errors.Join(err, d.FS.RemoveAll(name))
}

// Link implements vfs.FS. Pebble then copies the file.
func (d *Disk) Link(from, _ string) error {
	return &os.PathError{Op: "link", Path: from, Err: errors.ErrUnsupported}
}

// Unwrap implements vfs.FS.
func (d *Disk) Unwrap() vfs.FS { return d.FS }

// written returns a file that was opened for writing.
func (d *Disk) written(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	inode := inodeOf(info)
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.mu.files[inode]
	if c == nil {
		if c, err = openContent(d.copies, inode, f); err != nil {
			return nil, errors.Join(fmt.Errorf("faulty: open the copy of a file: %w", err), f.Close())
		}
		d.mu.files[inode] = c
	}
	return &file{File: f, disk: d, content: c}, nil
}

// forget removes the copy of a file that is about to be removed. Its room becomes free.
func (d *Disk) forget(name string) {
	info, err := os.Lstat(name)
	if err != nil || !info.Mode().IsRegular() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.free += room(info)
	inode := inodeOf(info)
	if c := d.mu.files[inode]; c != nil {
		c.remove()
		delete(d.mu.files, inode)
	} else {
		_ = os.Remove(copyOf(d.copies, inode))
		_ = os.Remove(lostOf(d.copies, inode))
	}
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

// file is a file that was opened for writing.
type file struct {
	vfs.File
	disk    *Disk
	content *content
	at      int64 // of Read and Write
}

// Fd implements vfs.File. Without a descriptor, all writes pass through here.
func (f *file) Fd() uintptr { return vfs.InvalidFd }

// Read implements vfs.File.
func (f *file) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	f.at += int64(n)
	return n, err
}

// Write implements vfs.File.
func (f *file) Write(p []byte) (int, error) {
	n, err := f.write(p, f.at, f.File.Write)
	f.at += int64(n)
	return n, err
}

// WriteAt implements vfs.File.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	return f.write(p, off, func(p []byte) (int, error) { return f.File.WriteAt(p, off) })
}

// write writes as much as the disk has room for.
func (f *file) write(p []byte, off int64, write func([]byte) (int, error)) (int, error) {
	f.disk.await(HangWrites)
	fits, err := f.grow(off, int64(len(p)))
	if err != nil && fits == 0 {
		return 0, err
	}
	n, failed := write(p[:fits])
	if failed = errors.Join(failed, f.content.wrote(off, int64(n))); failed != nil {
		return n, failed
	}
	return n, err
}

// grow takes the room that a file needs for some bytes at off. It returns how many of
// them have room.
func (f *file) grow(off, length int64) (int64, error) {
	if !f.disk.isFull() {
		return length, nil
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	missing := off + length - room(info)
	if missing <= 0 || f.disk.take(missing) {
		return length, nil
	}
	return max(0, length-missing), syscall.ENOSPC
}

// Preallocate implements vfs.File.
func (f *file) Preallocate(off, length int64) error {
	if _, err := f.grow(off, length); err != nil {
		return err
	}
	return f.File.Preallocate(off, length)
}

// Sync implements vfs.File.
func (f *file) Sync() error { return f.sync(f.File.Sync) }

// SyncData implements vfs.File.
func (f *file) SyncData() error { return f.sync(f.File.SyncData) }

// SyncTo implements vfs.File. It promises nothing.
func (f *file) SyncTo(int64) (bool, error) { return false, nil }

func (f *file) sync(system func() error) error {
	f.disk.await(HangSyncs)
	f.disk.linger()
	if f.disk.failing() {
		return errors.Join(syscall.EIO, f.content.lose())
	}
	dirty := f.content.unsynced()
	if err := system(); err != nil {
		return err
	}
	return f.content.sync(f.File, dirty)
}

var _ vfs.FS = (*Disk)(nil)
