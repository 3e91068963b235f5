package raftlog

import (
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
)

// restoringPrefix begins the temporary name of a file that is written again. With a suffix, Pebble would take it for a marker.
const restoringPrefix = "new-"

var errDiffers = errors.New("it differs from what was written")

// smallFiles compares the registry and the watermark with the engine's memory.
func (c *fileCheck) smallFiles() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return ErrClosed
	}
	content, err := c.mu.registry.encode()
	if err != nil {
		return err
	}
	path := func(name string) string { return c.disk.PathJoin(c.opts.Dir, name) }
	w := c.watermark
	if err := c.keepFile(path(registryFile), content, nil); err != nil || w == nil {
		return err
	}
	w.writing.Lock()
	defer w.writing.Unlock()
	for slot := range w.slots {
		if err := c.keepFile(path(watermarkName(slot)), w.contents[slot], &w.slots[slot]); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.mu.recent.write(); err != nil {
		return err
	}
	return c.keepFile(path(recentFile), w.mu.recent.image, &w.mu.recent.file)
}

// keepFile writes a file again unless it has its content. If the engine has the file open, open points to that descriptor,
// and gets the new one. Such a file may be longer than its content. The caller keeps all writers out.
func (c *fileCheck) keepFile(path string, content []byte, open *vfs.File) error {
	longer, err := c.disk.compare(path, int64(len(content)), crc32.Checksum(content, castagnoli))
	switch {
	case err != nil:
	case open != nil:
		err = c.disk.checkName(path, *open)
	case longer:
		err = errDiffers
	}
	if err == nil || Inconclusive(err) {
		return err
	}
	return c.enter(path, true, c.disk.writeAgain(path, content, open))
}

// checkName returns an error unless path leads to an open file.
func (d *disk) checkName(path string, open vfs.File) error {
	lost, err := journal.LostName(d.FS, path, open)
	if lost {
		return errors.New("it was deleted or replaced")
	}
	return err
}

// openCold opens a file for a reader that must see what the disk has. It uses no spare descriptor.
func (d *disk) openCold(path string) (vfs.File, error) {
	f, err := d.FS.Open(path)
	// The cells count only while the machine runs, so their cache is the truth. And confirmations wait for their reader.
	if cached, ok := any(&diskFile{File: f}).(journal.Evictable); ok && err == nil && d.PathBase(path) != recentFile {
		cached.Evict()
	}
	return f, err
}

// compare returns an error unless the first size bytes of a file have a checksum. longer says that more bytes follow.
func (d *disk) compare(path string, size int64, sum uint32) (longer bool, err error) {
	f, err := d.openCold(path)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	hash := crc32.New(castagnoli)
	n, err := io.Copy(hash, io.LimitReader(f, size))
	if err != nil {
		return false, err
	}
	if n != size || hash.Sum32() != sum {
		return false, errDiffers
	}
	info, err := f.Stat()
	return err == nil && info.Size() > size, err
}

// writeAgain replaces a file whole or not at all, and the descriptor in open too, if that is not nil. It never waits for room.
func (d *disk) writeAgain(path string, content []byte, open *vfs.File) (err error) {
	dir, err := d.FS.OpenDir(d.PathDir(path)) // first, so that no lack of descriptors prevents its sync
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	temp := d.PathJoin(d.PathDir(path), restoringPrefix+d.PathBase(path))
	f, err := d.FS.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(slices.Clone(content)) // Write may change its argument
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = d.FS.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, f.Close(), d.FS.Remove(temp))
	}
	if open != nil {
		f, *open = *open, &diskFile{File: f, disk: d, name: path}
	}
	return errors.Join(dir.Sync(), f.Close())
}
