package raftlog

import (
	"hash/crc32"
	"io"
	"maps"
	"strings"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// manifestBytes is the size from which Pebble begins a new manifest. The witness keeps the manifest in memory.
const manifestBytes = 512 << 10

// witness is the file system under Pebble. It remembers what Pebble has written to all files but its tables.
//
// Pebble reads these files only when it opens, and takes damage at their ends for a torn write. So their own checksums
// cannot show that they are complete. For example, a manifest without its last record looks whole, and names deleted tables.
//
// The witness forgets a file before Pebble removes or renames it. So each file that it knows must be in the directory.
type witness struct {
	*disk
	known struct {
		sync.Mutex
		files map[string]*witnessed // by path
	}
}

// witnessed is a file that a witness knows. Of a log file it has the size and the checksum, and of another file the content.
type witnessed struct {
	vfs.File
	isLog, isManifest bool
	reading           sync.RWMutex // held while a check has a log file open, which Windows could not rename; it comes before mu

	mu struct {
		sync.Mutex // also guards File, unless it is a log file
		content    []byte
		size       int64
		sum        uint32
		open       bool
		obsolete   bool // no opening will read it
	}
}

// Lock implements vfs.FS. Each opening of Pebble begins with it. An opening writes all files again, except the marker of
// the format, which is empty.
func (w *witness) Lock(path string) (io.Closer, error) {
	for old := range w.all() { // of data that was set aside
		w.forget(old)
	}
	dir := w.PathDir(path)
	names, err := w.List(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if strings.HasPrefix(name, "marker.format-version.") {
			w.add(w.PathJoin(dir, name), new(witnessed))
		}
	}
	return w.FS.Lock(path)
}

func (w *witness) add(path string, f *witnessed) {
	w.known.Lock()
	defer w.known.Unlock()
	w.known.files[path] = f
}

func (w *witness) all() map[string]*witnessed {
	w.known.Lock()
	defer w.known.Unlock()
	return maps.Clone(w.known.files)
}

// forget returns the content of the file, if it was known. It waits for a check of that file.
func (w *witness) forget(path string) []byte {
	w.known.Lock()
	f := w.known.files[path]
	delete(w.known.files, path)
	w.known.Unlock()
	if f == nil {
		return nil
	}
	f.reading.Lock()
	defer f.reading.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.obsolete = true
	return f.mu.content
}

func (w *witness) follow(path string, file vfs.File) vfs.File {
	f := &witnessed{File: file, isLog: isLogFile(path), isManifest: strings.HasPrefix(w.PathBase(path), "MANIFEST-")}
	f.mu.open = true
	w.add(path, f)
	return f
}

// Create implements vfs.FS.
func (w *witness) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := w.disk.Create(path, category)
	if err != nil || strings.HasSuffix(path, ".sst") {
		return file, err
	}
	return w.follow(path, file), nil
}

// ReuseForWrite implements vfs.FS. The old file has nothing that is needed, so it may be missing.
func (w *witness) ReuseForWrite(old, path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	w.forget(old)
	file, err := w.disk.ReuseForWrite(old, path, category)
	if oserror.IsNotExist(err) {
		return w.Create(path, category)
	}
	if err != nil {
		return nil, err
	}
	return w.follow(path, file), nil
}

// Rename implements vfs.FS. Pebble renames only the closed file of its options.
func (w *witness) Rename(old, path string) error {
	f := new(witnessed)
	f.mu.content = w.forget(old)
	err := w.disk.Rename(old, path)
	if err == nil && f.mu.content != nil {
		w.add(path, f)
	}
	return err
}

// Remove implements vfs.FS.
func (w *witness) Remove(path string) error {
	w.forget(path)
	return w.disk.Remove(path)
}

// Write implements vfs.File. It takes note first, because a write may change p. Pebble does not continue after a failed one.
func (f *witnessed) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isLog {
		f.mu.size += int64(len(p))
		f.mu.sum = crc32.Update(f.mu.sum, castagnoli, p)
	} else {
		f.mu.content = append(f.mu.content, p...)
	}
	return f.File.Write(p)
}

// Sync implements vfs.File.
func (f *witnessed) Sync() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.File.Sync()
}

// Close implements vfs.File. Pebble closes a manifest when it has written the next one.
func (f *witnessed) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.open = false
	if f.isManifest {
		f.mu.obsolete, f.mu.content = true, nil
	}
	return f.File.Close()
}
