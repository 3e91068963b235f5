package journal

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/bytedance/gopkg/lang/dirtmake"
	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	segmentSuffix = ".seg"
	spareSuffix   = ".spare"
)

func segmentName(number uint64) string { return fmt.Sprintf("%016x%s", number, segmentSuffix) }

// numberOf reads the number in a name with a suffix.
func numberOf(name, suffix string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 16, 64)
	return n, err == nil
}

func (j *Journal) path(name string) string { return j.opts.FS.PathJoin(j.opts.Dir, name) }

// create makes the file of the next segment, from a spare file if there is one. The
// caller holds write. If the error is ErrNoRoom, nothing has changed.
func (j *Journal) create() (*segment, error) {
	f := &j.files
	f.RLock()
	closed, spare := f.closed, ""
	s := &segment{number: f.last + 1, name: segmentName(f.last + 1)}
	if n := len(f.spares); n > 0 {
		spare = f.spares[n-1]
	}
	f.RUnlock()
	if closed {
		return nil, ErrClosed
	}
	var err error
	if spare != "" {
		err = j.reuse(s, spare)
	} else {
		err = j.begin(s)
	}
	if err != nil {
		return nil, err
	}
	j.write.named = true
	f.Lock()
	defer f.Unlock()
	f.spares = slices.DeleteFunc(f.spares, func(name string) bool { return name == spare })
	f.last = s.number
	f.segments[s.number] = s
	return s, nil
}

// reuse turns a spare file into the file of a segment.
func (j *Journal) reuse(s *segment, spare string) error {
	err := j.opts.FS.Rename(j.path(spare), j.path(s.name))
	if oserror.IsNotExist(err) {
		return j.begin(s) // the spare was deleted
	}
	if err != nil {
		return markNoRoom(fmt.Errorf("journal: reuse %s as %s: %w", spare, s.name, err))
	}
	err = j.openNew(s)
	if err == nil {
		err = j.reserveFirst(s) // a spare may be empty
		if err == nil {
			return nil
		}
		_ = s.file.Close() // it has no new content
	}
	if j.opts.FS.Rename(j.path(s.name), j.path(spare)) != nil { // the next try finds the spare deleted
		if back := j.remove(s.name); back != nil {
			return fmt.Errorf("journal: keep %s: %w", spare, errors.Join(back, err))
		}
	}
	return markNoRoom(err)
}

// begin makes a new file for a segment.
func (j *Journal) begin(s *segment) error {
	if err := j.openNew(s); err != nil {
		return markNoRoom(err)
	}
	s.room = 0
	err := j.reserveFirst(s)
	if err != nil {
		if e := errors.Join(s.file.Close(), j.opts.FS.Remove(j.path(s.name))); e != nil {
			return fmt.Errorf("journal: remove %s: %w", s.name, errors.Join(e, err))
		}
	}
	return err
}

func (j *Journal) openNew(s *segment) error {
	file, err := j.opts.FS.OpenReadWrite(j.path(s.name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("journal: create %s: %w", s.name, err)
	}
	if info, err := file.Stat(); err == nil {
		s.blocks = info.Size()
	}
	s.file, s.room = file, min(s.blocks, j.opts.SegmentBytes)
	return nil
}

// reserveFirst reserves the room with which a segment begins.
func (j *Journal) reserveFirst(s *segment) error {
	ahead := j.opts.SegmentBytes
	if j.write.cur == nil {
		ahead = min(idleBytes, ahead)
	}
	return j.reserve(s, segmentHeader, ahead)
}

// idleBytes is how much the first segment after an opening reserves at first, because
// many journals are hardly written to.
const idleBytes = 2 << 20

// stepBytes is how much room a segment reserves at a time if the disk has no room for a
// whole segment.
const stepBytes = 256 << 10

// reserve reserves room for a segment: up to need, and up to ahead if the disk has that
// much.
func (j *Journal) reserve(s *segment, need, ahead int64) error {
	if need <= s.room {
		return nil
	}
	to := max(need, ahead)
	err := preallocate(s.file, s.room, to-s.room)
	written := errors.Is(err, errors.ErrUnsupported) // by Reserve
	if written || IsFull(err) || IsOutOfFiles(err) {
		to = min(to, (need+stepBytes-1)/stepBytes*stepBytes)
		err = Reserve(s.file, s.room, to-s.room)
	}
	if err != nil {
		return markNoRoom(fmt.Errorf("journal: preallocate %s: %w", s.name, err))
	}
	s.room = to
	if written {
		s.blocks = max(s.blocks, to)
	}
	return nil
}

// Reserve reserves disk space for a part of a file that has no content yet. Some file
// systems have no fallocate. There, Reserve writes zeros.
func Reserve(file vfs.File, off, length int64) error {
	err := preallocate(file, off, length)
	if errors.Is(err, errors.ErrUnsupported) {
		return writeZeros(file, off, off+length)
	}
	return err
}

// preallocate repeats a call that a signal has interrupted. Pebble does not.
func preallocate(file vfs.File, off, length int64) error {
	for {
		if err := file.Preallocate(off, length); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

var zeros [4 << 10]byte

// writeZeros writes zeros in small pieces. The system may keep the bytes of one call
// together, and write all of them back whenever a part of them is synced.
func writeZeros(file vfs.File, from, to int64) error {
	for at := from; at < to; {
		n := min(int64(len(zeros))-at%int64(len(zeros)), to-at)
		if _, err := file.WriteAt(zeros[:n], at); err != nil {
			return err
		}
		at += n
	}
	return nil
}

func (j *Journal) syncDir() error {
	d, err := j.opts.FS.OpenDir(j.opts.Dir)
	if err == nil {
		err = errors.Join(d.Sync(), d.Close())
	}
	if err != nil {
		return fmt.Errorf("journal: sync directory %s: %w", j.opts.Dir, err)
	}
	return nil
}

// Read returns the record at p. It returns a CorruptError if the record does not
// match its checksums, or is not the one that p was given for.
func (j *Journal) Read(p Position) (Record, error) {
	if p.Length > MaxData {
		return Record{}, fmt.Errorf("%w: position %v", ErrTooLarge, p)
	}
	b := dirtmake.Bytes(recordHeader+int(p.Length), recordHeader+int(p.Length)) // not cleared: all of it is read into
	nonce, err := j.readAt(b, p)
	if err != nil {
		return Record{}, err
	}
	r, f, ok := parseRecord(b, nonce)
	if !ok || f.length != p.Length {
		return Record{}, &CorruptError{p.Segment, int64(p.Offset), f.sequence, "this is not the header of the record"}
	}
	r.Data = b[recordHeader:]
	if !f.holds(r.Data) {
		return Record{}, &CorruptError{p.Segment, int64(p.Offset), f.sequence, "the data has a wrong checksum"}
	}
	return r, nil
}

// Header returns the record at p without its data, and the checksum that the data was written with. ok is false
// if the header is damaged.
func (j *Journal) Header(p Position) (r Record, sum uint32, ok bool) {
	b := make([]byte, recordHeader)
	nonce, err := j.readAt(b, p)
	r, f, ok := parseRecord(b, nonce)
	return r, f.dataSum, err == nil && ok && f.length == p.Length
}

// readAt reads what is at p, and returns the nonce of its segment.
func (j *Journal) readAt(b []byte, p Position) (nonce uint32, err error) {
	j.reads.RLock()
	defer j.reads.RUnlock()
	s, err := j.find(p.Segment)
	if err != nil {
		return 0, err
	}
	if n, err := s.file.ReadAt(b, int64(p.Offset)); n < len(b) {
		return 0, fmt.Errorf("journal: read %s at %d: %d of %d bytes: %w", s.name, p.Offset, n, len(b), err)
	}
	return s.nonce, nil
}

// find returns a segment, or ErrReleased. Its file stays open while the caller holds reads.
func (j *Journal) find(number uint64) (*segment, error) {
	j.files.RLock()
	defer j.files.RUnlock()
	return j.there(number)
}

// there returns a segment, or ErrReleased. The caller holds files.
func (j *Journal) there(number uint64) (*segment, error) {
	if j.files.closed {
		return nil, ErrClosed
	}
	s := j.files.segments[number]
	if s == nil {
		return nil, fmt.Errorf("%w: segment %d", ErrReleased, number)
	}
	return s, nil
}

// Release gives up a segment in which nothing is needed any more. Its file is kept
// for reuse, or removed. The segment that is being written cannot be released.
// Releasing a segment again is not an error.
//
// Release syncs if no record on disk says yet that the segment was there. Otherwise a
// crash could make the gap look like the end of the journal.
//
// Appends and syncs do not wait while the system frees the file.
func (j *Journal) Release(number uint64) error {
	j.releases.Lock()
	defer j.releases.Unlock()
	s, err := j.giveUp(number)
	if s == nil {
		return err
	}
	return j.dispose(s)
}

// giveUp takes a segment out of the journal. It returns nil if the segment is gone already.
func (j *Journal) giveUp(number uint64) (*segment, error) {
	j.syncs.Lock()
	defer j.syncs.Unlock()
	s, err := j.find(number)
	if errors.Is(err, ErrReleased) {
		return nil, nil
	}
	if err == nil {
		err = j.tell(s)
	}
	if err != nil {
		return nil, err
	}
	j.forget(s)
	return s, nil
}

// Raise makes sure that a record on disk says that everything before a segment was on
// disk. The segment must not be the first one. After Raise, number can be
// Options.Floor of later openings.
func (j *Journal) Raise(number uint64) error {
	j.syncs.Lock()
	defer j.syncs.Unlock()
	var before *segment
	f := &j.files
	f.RLock()
	for n, s := range f.segments {
		if n < number && (before == nil || n > before.number) {
			before = s
		}
	}
	f.RUnlock()
	if before == nil {
		return nil
	}
	return j.tell(before)
}

// tell makes sure that a record on disk says that all of a segment was on disk. The
// caller holds syncs.
func (j *Journal) tell(s *segment) error {
	w := &j.write
	w.Lock()
	next, current := s.next, w.cur == s
	w.Unlock()
	if current {
		return fmt.Errorf("journal: segment %d is being written and cannot be released", s.number)
	}
	if j.known >= next {
		return nil
	}
	if j.stable.Load() < next {
		if err := j.syncLocked(false); err != nil {
			return err
		}
	}
	w.Lock()
	_, err := j.room([]Record{{}})
	if err == nil {
		j.put(&Record{Kind: kindNote})
		err = j.flush()
	}
	w.Unlock()
	if err != nil {
		return err
	}
	return j.syncLocked(false)
}

// forget hides a segment from later reads and syncs. The caller holds syncs.
func (j *Journal) forget(s *segment) {
	j.write.Lock()
	defer j.write.Unlock()
	j.files.Lock()
	defer j.files.Unlock()
	delete(j.files.segments, s.number)
	j.write.dirty = slices.DeleteFunc(j.write.dirty, func(d *segment) bool { return d == s })
}

// dispose closes the file of a forgotten segment, and keeps it as a spare or removes it.
func (j *Journal) dispose(s *segment) error {
	j.reads.Lock()
	err := s.file.Close()
	j.reads.Unlock()
	if err != nil {
		return fmt.Errorf("journal: close %s: %w", s.name, err)
	}
	j.dropHead(s.number)
	err = j.recycle(s.name)
	if oserror.IsNotExist(err) {
		return nil // the file was deleted, and nothing in it is needed
	}
	return err
}

// recycle keeps a file as a spare, or removes it.
func (j *Journal) recycle(name string) error {
	f := &j.files
	f.RLock()
	keep := len(f.spares) < j.opts.Spares
	f.RUnlock()
	spare := j.nameSpare()
	err := j.opts.FS.Rename(j.path(name), j.path(spare))
	if err != nil {
		return j.remove(name) // a full disk may have no room for a name
	}
	// Otherwise a crash could give the file its former name back, with other content.
	if j.syncDir() != nil {
		return j.remove(spare)
	}
	if !keep {
		j.shrink(spare)
		return j.remove(spare)
	}
	f.Lock()
	defer f.Unlock()
	f.spares = append(f.spares, spare)
	return nil
}

// Shrinker is a file that can become shorter. Shrink returns when the system has freed the rest.
type Shrinker interface{ Shrink(size int64) error }

// shrinkBytes is how much of a file the system frees at a time.
const shrinkBytes = 2 << 20

// shrink frees a spare file in steps. The file system makes all syncs wait while it frees blocks, above all if it discards them.
// For example, removing 32 MiB at once delayed a sync of another file by 25 ms. A spare of any length is valid, so a crash does no harm.
func (j *Journal) shrink(name string) {
	file, err := j.opts.FS.OpenReadWrite(j.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return // the removal frees the file, or reports the error
	}
	defer func() { _ = file.Close() }() // its content is not needed
	short, ok := file.(Shrinker)
	info, err := file.Stat()
	if !ok || err != nil {
		return
	}
	for size := info.Size() - shrinkBytes; size > 0; size -= shrinkBytes {
		if short.Shrink(size) != nil {
			return
		}
	}
}

func (j *Journal) remove(name string) error {
	if err := j.opts.FS.Remove(j.path(name)); err != nil {
		return fmt.Errorf("journal: remove %s: %w", name, err)
	}
	return nil
}

// Stats says what a journal holds.
type Stats struct {
	Segments int   // that are not released, the one that is written included
	Spares   int   // files that wait to be written again
	Bytes    int64 // of the segments' records and headers
}

// Stats returns what the journal holds now.
func (j *Journal) Stats() Stats {
	j.write.Lock()
	defer j.write.Unlock()
	f := &j.files
	f.RLock()
	defer f.RUnlock()
	st := Stats{Segments: len(f.segments), Spares: len(f.spares)}
	for _, s := range f.segments {
		st.Bytes += s.size
	}
	return st
}

// Close syncs and closes the journal. Later calls do nothing; everything else
// then returns ErrClosed.
func (j *Journal) Close() error {
	j.releases.Lock()
	defer j.releases.Unlock()
	j.syncs.Lock()
	defer j.syncs.Unlock()
	f := &j.files
	f.RLock()
	closed := f.closed
	f.RUnlock()
	if closed {
		return nil
	}
	err := j.syncLocked(true)
	j.reads.Lock()
	defer j.reads.Unlock()
	f.Lock()
	defer f.Unlock()
	f.closed = true
	for _, s := range f.segments {
		err = errors.Join(err, s.file.Close())
	}
	return err
}
