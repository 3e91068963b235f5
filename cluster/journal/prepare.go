package journal

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The file system may need long to create a file and to reserve its room, above all while it frees blocks. No append should wait for that.
// So Prepare creates the files of the next segment early, and the append that fills a segment only renames them.
//
// Invariant: a prepared file is a spare. Nothing depends on it, and only roll gives a file the name of a segment.
//
// Example: segment 7 is half full, and the journal has no spare. Prepare creates one. Later, an append ends 7, and renames the spare to 8.

// spareHead is an empty file for the next copy of a header. An opening ignores it.
const spareHead = "head" + spareSuffix

// Prepare creates the files that the next segment needs, if the current one is half full. It may run beside all other methods.
// Without Prepare, the append that needs the files creates them. After an error, the journal still works.
func (j *Journal) Prepare() error {
	j.releases.Lock()
	defer j.releases.Unlock()
	w := &j.write
	w.Lock()
	cur := w.cur
	due := w.err == nil && cur != nil && cur.size >= j.opts.SegmentBytes/2
	w.Unlock()
	if !due || j.prepared == cur.number {
		return nil
	}
	j.prepared = cur.number
	err := j.createSpare(spareHead, 0)
	if err != nil {
		return err
	}
	f := &j.files
	f.RLock()
	spares := len(f.spares)
	f.RUnlock()
	if spares > 0 {
		return nil
	}
	name := j.nameSpare()
	err = j.createSpare(name, j.opts.SegmentBytes)
	if err != nil {
		return err
	}
	f.Lock()
	defer f.Unlock()
	f.spares = append(f.spares, name)
	return nil
}

// nameSpare returns a name that no spare has had.
func (j *Journal) nameSpare() string {
	f := &j.files
	f.Lock()
	defer f.Unlock()
	f.spare++
	return fmt.Sprintf("%016x%s", f.spare, spareSuffix)
}

// createSpare creates an empty file, and tries to reserve room for it.
func (j *Journal) createSpare(name string, room int64) error {
	file, err := j.opts.FS.OpenReadWrite(j.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return markNoRoom(fmt.Errorf("journal: create %s: %w", name, err))
	}
	if room > 0 {
		_ = preallocate(file, 0, room) // an append reserves what it needs, and reports a failure
	}
	return file.Close()
}
