package journal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A journal reads through its descriptors, with the nonces that it remembers. The next opening has only the names and
// the headers. So a journal whose file an operator has deleted works well, and loses those records when it closes.
//
// After Restore, the name of a segment leads to the file that the journal uses, and that file has its header.
// The caller lets only one of Restore, Inspect, Scan and Release run at a time.

// Segments returns the numbers of all segments, ascending.
func (j *Journal) Segments() []uint64 {
	current := j.Current() // first, because it may become full in between
	numbers := j.Full()
	if at, there := slices.BinarySearch(numbers, current); !there && current != 0 {
		numbers = slices.Insert(numbers, at, current)
	}
	return numbers
}

// Path returns the file of a segment.
func (j *Journal) Path(number uint64) string { return j.path(segmentName(number)) }

// Unlisted returns the segments that the directory lacks. Some of them may have been released meanwhile.
func (j *Journal) Unlisted() ([]uint64, error) {
	numbers := j.Segments()
	names, err := j.opts.FS.List(j.opts.Dir)
	if err != nil && !oserror.IsNotExist(err) {
		return nil, fmt.Errorf("journal: list %s: %w", j.opts.Dir, err)
	}
	slices.Sort(names)
	return slices.DeleteFunc(numbers, func(n uint64) bool {
		_, listed := slices.BinarySearch(names, segmentName(n))
		return listed
	}), nil
}

// Leave makes sure that the journal writes to a later segment, and syncs.
func (j *Journal) Leave(number uint64) error {
	w := &j.write
	w.Lock()
	err := w.err
	if err == nil && (w.cur == nil || w.cur.number <= number) {
		err = j.roll()
	}
	w.Unlock()
	if err != nil {
		return err
	}
	return j.Sync()
}

// describe returns a segment as it is now. Its bytes below size never change.
func (j *Journal) describe(number uint64) (segment, error) {
	j.write.Lock()
	defer j.write.Unlock()
	j.files.RLock()
	defer j.files.RUnlock()
	s, err := j.there(number)
	if err != nil {
		return segment{}, err
	}
	return *s, nil
}

// Restore opens a segment by its name. It writes the file again if it was deleted or replaced, and the header if that
// is damaged. It reports whether it has done so.
func (j *Journal) Restore(number uint64) (restored bool, err error) {
	s, err := j.describe(number)
	if err != nil {
		return false, err
	}
	lost, err := LostName(j.opts.FS, j.path(s.name), s.file)
	if err == nil && lost {
		err = j.copyBack(number)
	}
	if err != nil {
		return false, err
	}
	file, err := j.openExisting(j.path(s.name))
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	j.Evict(number)
	b := make([]byte, segmentHeader)
	if err := readUpTo(s.name, file, b, 0); err != nil {
		return false, err
	}
	// If the opening found no header, reads of the records report that.
	if found, _ := parseHead(b); found == s.head || s.head.number != number {
		return lost, nil
	}
	if _, err := file.WriteAt(s.head.append(nil), 0); err != nil {
		return false, err
	}
	return true, file.SyncData()
}

// openExisting opens the file of a segment for writing. If that file was deleted a moment ago, vfs creates an empty one.
// openExisting removes that, so the next Restore copies the segment.
func (j *Journal) openExisting(path string) (vfs.File, error) {
	before, err := j.opts.FS.Stat(path)
	if err != nil {
		return nil, err
	}
	file, err := j.opts.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	if now, err := file.Stat(); err == nil && now.Size() == 0 && before.Size() > 0 {
		return nil, errors.Join(fmt.Errorf("journal: %s was deleted during its check", path), file.Close(), j.opts.FS.Remove(path))
	}
	return file, nil
}

// LostName reports whether an open file was deleted, or another file has taken its path.
func LostName(fs vfs.FS, path string, file vfs.File) (bool, error) {
	named, err := fs.Stat(path)
	if oserror.IsNotExist(err) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	open, err := file.Stat()
	return err == nil && OtherFile(named, open), err
}

// copyBack copies a segment from its descriptor into a new file of its name. Appends and reads continue meanwhile.
func (j *Journal) copyBack(number uint64) error {
	if err := j.Leave(number); err != nil {
		return err
	}
	s, err := j.describe(number)
	if err != nil {
		return err
	}
	if usage, err := j.opts.FS.GetDiskUsage(j.opts.Dir); err == nil && usage.AvailBytes < uint64(s.size) {
		return fmt.Errorf("%w for a copy of %d bytes", ErrNoRoom, s.size)
	}
	temp := j.path("new-" + s.name) // an opening ignores it
	// The file system of an engine ends the process when a write fails. That would close the last way to the segment.
	file, err := cmp.Or(j.opts.FS.Unwrap(), j.opts.FS).Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = errors.Join(s.copyTo(file), file.Close())
	if err == nil {
		file, err = j.openExisting(temp)
	}
	if err != nil {
		return errors.Join(err, j.opts.FS.Remove(temp))
	}
	if err := j.opts.FS.Rename(temp, j.path(s.name)); err != nil {
		return errors.Join(err, file.Close(), j.opts.FS.Remove(temp))
	}
	j.reads.Lock()
	j.files.Lock()
	j.files.segments[number].file = file // the segment is full and synced, so only readers use its file
	j.files.Unlock()
	j.reads.Unlock()
	if s.head.number == number {
		j.keepHead(s.head)
	}
	return errors.Join(j.syncDir(), s.file.Close())
}

// copyTo copies a full segment, and syncs the copy.
func (s *segment) copyTo(file vfs.File) error {
	b := make([]byte, min(windowBytes, s.size))
	for at := int64(0); at < s.size; at += int64(len(b)) {
		b = b[:min(int64(len(b)), s.size-at)]
		if err := readUpTo(s.name, s.file, b, at); err != nil {
			return err
		}
		if _, err := file.WriteAt(b, at); err != nil {
			return err
		}
	}
	return file.Sync()
}

// Inspection says what an opening will find in a segment that it reads.
type Inspection struct {
	Bytes int64 // that were read
	// Damaged says that some record is damaged.
	Damaged bool
	// Lost says that the damage is not only in the data of the kinds in Options.Bare.
	Lost bool
}

// Inspect follows the chain of a segment's records, as far as they are written. The segment must not be below Options.Floor.
func (j *Journal) Inspect(number uint64) (Inspection, error) {
	s, err := j.describe(number)
	if err != nil {
		return Inspection{}, err
	}
	found, lost := Inspection{Bytes: s.size}, Inspection{Bytes: s.size, Damaged: true, Lost: true}
	w := j.window(s.name, s.file)
	next, chain := s.head.first, s.head.chain
	for at := int64(segmentHeader); at < s.size; next++ {
		b, unreadable := w.bytes(at, recordHeader)
		r, f, ok := parseRecord(b, s.nonce)
		if ok {
			b, unreadable = w.bytes(at+recordHeader, int(f.length))
		}
		switch {
		case unreadable != nil:
			return found, unreadable
		case !ok || f.sequence != next || f.chain != chain:
			return lost, nil
		case f.holds(b):
		case slices.Contains(j.opts.Bare, r.Kind):
			found.Damaged = true
		default:
			return lost, nil
		}
		at, chain = at+recordSize(int(f.length)), f.sum
	}
	return found, nil
}
