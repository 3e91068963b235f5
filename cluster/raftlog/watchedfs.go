package raftlog

import "github.com/cockroachdb/pebble/v2/vfs"

// watchedFile counts its calls for the watch. It lies below the retries of [diskFile].
type watchedFile struct {
	vfs.File
	calls *calls
}

// ReadAt implements vfs.File.
func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	defer f.calls.begin().end()
	return f.File.ReadAt(p, off)
}

// Write implements vfs.File.
func (f watchedFile) Write(p []byte) (int, error) {
	defer f.calls.begin().end()
	return f.File.Write(p)
}

// WriteAt implements vfs.File.
func (f watchedFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.calls.begin().end()
	return f.File.WriteAt(p, off)
}

// Preallocate implements vfs.File.
func (f watchedFile) Preallocate(off, length int64) error {
	defer f.calls.begin().end()
	return f.File.Preallocate(off, length)
}

// Sync implements vfs.File.
func (f watchedFile) Sync() error {
	defer f.calls.begin().end()
	return f.File.Sync()
}

// SyncData implements vfs.File.
func (f watchedFile) SyncData() error {
	defer f.calls.begin().end()
	return f.File.SyncData()
}

// SyncTo implements vfs.File.
func (f watchedFile) SyncTo(length int64) (bool, error) {
	defer f.calls.begin().end()
	return f.File.SyncTo(length)
}

// Rename implements vfs.FS.
func (d *disk) Rename(from, to string) error {
	defer d.calls.begin().end()
	return d.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (d *disk) Remove(name string) error {
	defer d.calls.begin().end()
	return d.FS.Remove(name)
}

// openWatched makes one attempt to open a file.
func (d *disk) openWatched(open func() (vfs.File, error)) (vfs.File, error) {
	defer d.calls.begin().end()
	return open()
}
