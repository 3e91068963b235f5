package journal

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Limits of Options.
const (
	// DefaultSegmentBytes is the size of a segment unless set.
	DefaultSegmentBytes = 32 << 20
	// MinSegmentBytes is the least size of a segment.
	MinSegmentBytes = 4 << 10
	// MaxSegmentBytes is the greatest; offsets have 32 bits.
	MaxSegmentBytes = 1 << 30
)

// Lost is the kind of a record that stands for unreadable ones: see Options.SkipsDamage. Its Index is their number.
const Lost Kind = 0

// Remark is the kind of a record that releases up to 0.3 skip. It needs a Generation, and has no data. Scan leaves it out.
const Remark = kindNote

// The journal's own records.
const (
	kindNote Kind = 0xfe // says how much was on disk, and no more unless it is a Remark
	kindEnd  Kind = 0xff // ends a segment
)

// maxKeptBuffer bounds the buffer of a write that is kept for the next.
const maxKeptBuffer = 8 << 20

// Options are the settings of a Journal. Dir and FS are required.
type Options struct {
	// Dir belongs to the journal alone and exists.
	Dir string
	FS  vfs.FS
	// SegmentBytes is the size of a segment; a record that is larger has one of
	// its own. DefaultSegmentBytes unless set.
	SegmentBytes int64
	// Spares is how many released segments are kept for reuse. A sync takes about half
	// as long if the blocks were written before. 2 unless set; below 0 is none.
	Spares int
	// Ahead is how many bytes of zeros are written ahead of small appends to a new
	// file; 0 turns that off. A sync then neither changes the file's size nor marks
	// blocks as written, which takes as long again as the sync.
	Ahead int64
	// Nonce must be a new random number for each opening, from a source that cannot be
	// guessed.
	Nonce uint32
	// After is the highest segment number that other data may still name. New segments
	// get higher numbers, even if the directory has lost the segments up to After.
	After uint64
	// Floor is a segment for which Raise was called, or 0. Open does not read the
	// segments below it.
	Floor uint64
	// Bare are the kinds of records that Open's replay gets without their data. All
	// other data that Open reads is in memory until it returns.
	Bare []Kind
	// SkipsDamage lets Open continue behind damaged headers of records that were on disk. In place of these
	// records, replay gets one of kind Lost. The caller must be able to tell whether it needs them.
	// Open also repairs the header of a segment then.
	SkipsDamage bool
	// Written is a result of [Journal.Stable], or of [Journal.Next] if the machine has not stopped since. The records
	// below it were written whole. So Open takes a bad one for damage, also if no later record says so.
	Written uint64
}

func (o *Options) prepare() error {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.Spares == 0 {
		o.Spares = 2
	}
	switch {
	case o.Dir == "" || o.FS == nil:
		return fmt.Errorf("journal: no directory given: set Options.Dir and Options.FS")
	case o.SegmentBytes < MinSegmentBytes || o.SegmentBytes > MaxSegmentBytes:
		return fmt.Errorf("journal: segments of %d bytes: want %d to %d", o.SegmentBytes, MinSegmentBytes, MaxSegmentBytes)
	}
	return nil
}

// Journal is an open journal. Append and Sync may run at the same time, each on
// one goroutine at a time; Read, Release and Stats on any.
type Journal struct {
	opts    Options
	current atomic.Uint64 // number of the segment that is written
	stable  atomic.Uint64 // every record below this sequence is on disk
	next    atomic.Uint64 // the system has every record below this sequence
	known   uint64        // a record on disk says that every record below this one is on disk; syncs is held
	mended  []uint64      // see Mended

	prepared uint64 // the segment during which Prepare last ran; releases guards it

	// The locks, in their order. An append needs only write and files, so it waits for no read and no removal.
	releases sync.Mutex   // held by Release, Prepare and Close
	syncs    sync.Mutex   // held while files are synced
	reads    sync.RWMutex // held for reading while a file is read, and for writing while one is closed

	write struct {
		sync.Mutex
		next  uint64 // sequence
		chain uint32
		cur   *segment
		dirty []*segment // written since their last sync, in order; cur may be the last
		named bool       // a name of a file changed since the directory was synced
		claim uint64     // how much was on disk, as the last record says
		buf   []byte
		loose []loosePart // data that is written from its own memory, between parts of buf
		size  int64       // of both
		parts [][]byte
		plain int   // how many further small appends go without zeros
		err   error // why nothing can be written any more
	}
	files struct {
		sync.RWMutex
		segments map[uint64]*segment
		spares   []string
		spare    uint64 // number of the last name of a spare
		last     uint64 // number of the last segment
		closed   bool
	}
}

// segment is one file. size is guarded by write.
type segment struct {
	number uint64
	nonce  uint32 // of the opening that made it
	head   head   // zero if Open has found it damaged
	name   string
	file   vfs.File
	size   int64  // up to its last record
	blocks int64  // up to here the file was written before
	room   int64  // up to here the disk has reserved room for it
	next   uint64 // sequence behind that
	dirty  bool
}

// Append appends records with one write, in order, and appends their positions to to.
// They may be read at once. Append does not use the data after it returns. A group
// lies in one segment, which is larger than others if it must be. If the error is
// ErrNoRoom, the records with a position were appended, and the others were not.
func (j *Journal) Append(to []Position, records []Record) ([]Position, error) {
	w := &j.write
	w.Lock()
	defer w.Unlock()
	for i := range records {
		if len(records[i].Data) > MaxData {
			return to, fmt.Errorf("%w, this one %d", ErrTooLarge, len(records[i].Data))
		}
		if records[i].Summed && len(records[i].Data) < summedAtLeast {
			return to, fmt.Errorf("journal: data of %d bytes cannot carry its checksum: do not set Record.Summed", len(records[i].Data))
		}
	}
	for len(records) > 0 {
		n, err := j.room(records)
		if err != nil {
			return to, err
		}
		at := w.cur.size
		for i := range records[:n] {
			to = append(to, Position{w.cur.number, uint32(at + w.size), uint32(len(records[i].Data))})
			r := records[i]
			r.More = r.More && i < n-1
			j.put(&r)
		}
		if err := j.flush(); err != nil {
			return to, err
		}
		records = records[n:]
	}
	return to, nil
}

// room returns how many of the records go into the current segment, at least one group.
// If no group fits, it begins another segment. A group that is larger than a segment
// has one of its own. room also reserves disk space for the records and for the end of
// the segment, so that no write fails for lack of it.
func (j *Journal) room(records []Record) (n int, err error) {
	w := &j.write
	for {
		if w.err != nil {
			return 0, w.err
		}
		if w.cur != nil {
			size := w.cur.size + recordHeader // room for the end
			need := size
			for i := range records {
				size += recordSize(len(records[i].Data))
				if size > j.opts.SegmentBytes && (n > 0 || w.cur.size > segmentHeader) {
					break
				}
				if !records[i].More || i == len(records)-1 {
					n, need = i+1, size
				}
			}
			if n > 0 {
				return n, j.unlessRoom(j.reserve(w.cur, need, j.opts.SegmentBytes))
			}
		}
		if err := j.roll(); err != nil {
			return 0, err
		}
	}
}

// loosePart is data that is written between two parts of a buffer, from its own memory.
type loosePart struct {
	behind int
	data   []byte
}

// looseBytes is the size from which data is not copied, but written from its own memory.
const looseBytes = 4 << 10

// Vectored is a file that writes several pieces, in order, as one.
type Vectored interface {
	WriteVec(pieces [][]byte, off int64) (int, error)
}

// put encodes one record of the current segment. The data is used until flush.
func (j *Journal) put(r *Record) {
	w := &j.write
	w.claim = j.stable.Load()
	before := len(w.buf)
	_, vectored := w.cur.file.(Vectored)
	if vectored && len(r.Data) >= looseBytes {
		w.buf, w.chain = appendRecordHeader(w.buf, r, w.next, w.claim, w.chain, w.cur.nonce)
		w.loose = append(w.loose, loosePart{len(w.buf), r.Data})
		w.buf = appendPadding(w.buf, len(r.Data))
		w.size += int64(len(r.Data))
	} else {
		w.buf, w.chain = appendRecord(w.buf, r, w.next, w.claim, w.chain, w.cur.nonce)
	}
	w.size += int64(len(w.buf) - before)
	w.next++
}

// flush writes the records that were put.
func (j *Journal) flush() error {
	w := &j.write
	s := w.cur
	if err := j.writeAt(s); err != nil {
		return j.fail(fmt.Errorf("journal: write %s: %w", s.name, err))
	}
	s.size, s.next = s.size+w.size, w.next
	j.next.Store(w.next)
	if !s.dirty {
		s.dirty = true
		w.dirty = append(w.dirty, s)
	}
	w.buf, w.size = w.buf[:0], 0
	if cap(w.buf) > maxKeptBuffer {
		w.buf = nil
	}
	return nil
}

// smallAppend is the largest append that zeros are written ahead of. A lone message of
// 16 KiB is one: its fdatasync takes a sixth less time if it needs no new blocks. The disk
// gets the bytes twice for that, so a larger append goes without.
const smallAppend = 20 << 10

// smallRun is how many small appends go without zeros after a large one. They are mostly acknowledgements between
// large messages. These would fill the zeroed blocks, and so the disk would get all bytes twice.
const smallRun = 16

// ahead writes zeros where a small append is about to begin new blocks. They need no
// sync of their own, because the bytes behind the last record have no meaning.
func (j *Journal) ahead(s *segment) error {
	if j.write.size > smallAppend {
		j.write.plain = smallRun
		return nil
	}
	if j.write.plain > 0 {
		j.write.plain--
		return nil
	}
	end := s.size + j.write.size
	if j.opts.Ahead == 0 || end <= s.blocks {
		return nil
	}
	to := min(end+j.opts.Ahead, max(end, s.room)) // beyond it the disk may be full
	if err := writeZeros(s.file, s.size, to); err != nil {
		return err
	}
	s.blocks = max(to, end)
	return nil
}

// pad fills the last page of a write with zeros, if the write enters that page of a reused file. The system would
// otherwise read the page from the disk first. For example, a write of 600 bytes at 4,000 gets 3,592 zeros.
func (j *Journal) pad(s *segment) {
	const page = int64(len(zeros))
	end := s.size + j.write.size
	last := (end - 1) / page * page
	if last >= s.size && end < s.blocks {
		j.write.buf = append(j.write.buf, zeros[:min(last+page, s.blocks)-end]...)
	}
}

// writeAt writes the records that were put behind the present content of a segment.
func (j *Journal) writeAt(s *segment) error {
	w := &j.write
	if err := j.ahead(s); err != nil {
		return err
	}
	j.pad(s)
	if len(w.loose) == 0 {
		_, err := s.file.WriteAt(w.buf, s.size)
		return err
	}
	from := 0
	for _, l := range w.loose {
		w.parts = append(w.parts, w.buf[from:l.behind], l.data)
		from = l.behind
	}
	if from < len(w.buf) {
		w.parts = append(w.parts, w.buf[from:])
	}
	_, err := s.file.(Vectored).WriteVec(w.parts, s.size)
	clear(w.parts)
	clear(w.loose)
	w.parts, w.loose = w.parts[:0], w.loose[:0]
	return err
}

// fail records why nothing can be written any more. The caller holds write.
func (j *Journal) fail(err error) error {
	if j.write.err == nil {
		j.write.err = err
	}
	return j.write.err
}

// unlessRoom is fail, except for ErrNoRoom, which is temporary.
func (j *Journal) unlessRoom(err error) error {
	if err == nil || errors.Is(err, ErrNoRoom) {
		return err
	}
	return j.fail(err)
}

// roll ends the current segment, if there is one, and begins the next. It creates the
// next file first: if that fails, nothing has changed.
func (j *Journal) roll() error {
	w := &j.write
	s, err := j.create()
	if err != nil {
		return j.unlessRoom(err)
	}
	if w.cur != nil {
		j.put(&Record{Kind: kindEnd})
		if err := j.flush(); err != nil {
			return err
		}
	}
	// The nonce makes what follows different from whatever the file held.
	w.chain ^= j.opts.Nonce
	s.nonce = j.opts.Nonce
	h := head{number: s.number, first: w.next, chain: w.chain, nonce: j.opts.Nonce, stable: j.stable.Load()}
	s.head = h
	j.keepHead(h)
	w.cur, w.buf = s, h.append(w.buf)
	w.size += segmentHeader
	j.current.Store(s.number)
	return j.flush()
}

// Sync returns when all records that were appended before the call are on disk. If
// they are already, it does nothing.
func (j *Journal) Sync() error {
	j.syncs.Lock()
	defer j.syncs.Unlock()
	return j.syncLocked(false)
}

// syncLocked syncs. If last is set, it also refuses all later writes.
func (j *Journal) syncLocked(last bool) error {
	w := &j.write
	w.Lock()
	next, claim, dirty, named, err := w.next, w.claim, w.dirty, w.named, w.err
	w.dirty, w.named = nil, false
	for _, s := range dirty {
		s.dirty = false
	}
	if last && err == nil {
		w.err = ErrClosed
	}
	w.Unlock()
	if err != nil {
		return err
	}
	for _, s := range dirty {
		if err := s.file.SyncData(); err != nil {
			return j.failed(fmt.Errorf("journal: sync %s: %w", s.name, err))
		}
	}
	if named {
		if err := j.syncDir(); err != nil {
			return j.failed(err)
		}
	}
	j.stable.Store(max(next, j.stable.Load()))
	j.known = max(claim, j.known)
	return nil
}

func (j *Journal) failed(err error) error {
	j.write.Lock()
	defer j.write.Unlock()
	return j.fail(err)
}

// Full returns the numbers of the segments that are no longer written to, ascending.
func (j *Journal) Full() []uint64 {
	j.write.Lock()
	defer j.write.Unlock()
	f := &j.files
	f.RLock()
	defer f.RUnlock()
	numbers := make([]uint64, 0, len(f.segments))
	for n, s := range f.segments {
		if s != j.write.cur {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// Current returns the number of the segment that is being written, 0 before the first
// record after Open. Later records are in it or in a later segment.
func (j *Journal) Current() uint64 { return j.current.Load() }

// Stable returns the sequence below which all records are on disk.
func (j *Journal) Stable() uint64 { return j.stable.Load() }

// Next returns the sequence below which the system has all records.
func (j *Journal) Next() uint64 { return max(j.next.Load(), j.stable.Load()) }
