package journal

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Open opens the journal in a directory, which is empty for a new one. It passes
// every record to replay, in order; replay may keep it. Open cuts off a torn tail.
// When it returns, all records that it found are on disk, and the next record begins
// a new segment.
//
// A record with damaged data is passed without its data. Any other damage is a
// CorruptError, unless Options.SkipsDamage covers it. Then Open has removed nothing.
func Open(opts Options, replay func(Record, Position) error) (*Journal, error) {
	if err := opts.prepare(); err != nil {
		return nil, err
	}
	j := &Journal{opts: opts}
	j.files.segments = map[uint64]*segment{}
	j.write.next = 1
	if err := j.open(replay); err != nil {
		for _, s := range j.files.segments {
			err = errors.Join(err, s.file.Close())
		}
		return nil, err
	}
	return j, nil
}

func (j *Journal) open(replay func(Record, Position) error) error {
	numbers, heads, err := j.list()
	if err != nil {
		return err
	}
	j.files.last = max(j.files.last, j.opts.After)
	var whole []*scan
	var torn *scan
	known := uint64(0) // to have been on disk
	floor, numbers, err := j.floor(numbers)
	if err != nil {
		return err
	}
	proven := j.opts.Written // to have been written whole; the search behind a damaged header may raise it
	for i := 0; i < len(numbers); i++ {
		s, err := j.scan(numbers[i], proven)
		if err != nil {
			return err
		}
		if s.doubt && i+1 < len(numbers) {
			if s, err = j.goOn(s, numbers[i+1]); err != nil {
				return err
			}
		}
		known = max(known, s.stable)
		if s.bad == nil {
			whole = append(whole, s)
			continue
		}
		if !s.begun {
			s.next = 1
			if n := len(whole); n > 0 {
				s.next = whole[n-1].next
			}
			if n := len(whole); j.opts.Written > s.next && (s.number == 1 || n > 0 && whole[n-1].number+1 == s.number) {
				return s.bad // it had records
			}
		}
		// Only the last segment has no end, unless the machine lost power.
		behind, err := j.judge(s, numbers[i+1:])
		if err != nil {
			return err
		}
		if known = max(known, behind); behind > s.next {
			if !j.opts.SkipsDamage {
				return s.bad
			}
			if behind <= proven {
				if err := j.skipEnd(s, numbers[i+1:], proven); err != nil {
					return err
				}
				whole = append(whole, s)
				continue
			}
			proven, i = behind, i-1 // read it again
			continue
		}
		torn = s
		break
	}
	if torn != nil && torn.begun {
		whole = append(whole, torn)
	}
	if cut := gap(whole, known); cut < len(whole) {
		whole, torn = whole[:cut], nil
	}
	if err := j.check(whole); err != nil {
		return err
	}
	if floor && (len(whole) == 0 || known < whole[0].head.first) {
		return &CorruptError{j.opts.Floor, 0, 0, "nothing says that what lies before it was on disk, as its caller does"}
	}
	for _, s := range whole {
		if err := s.found.replay(s.records, replay); err != nil {
			return err
		}
	}
	if err := j.settle(whole, torn, numbers, known); err != nil {
		return err
	}
	j.tidyHeads(heads)
	return nil
}

// skipEnd gives up the rest of a segment in which no further record is readable, not even its end. The next segment says how many
// records that are. All below the sequence proven were on disk. skipEnd returns the damage if it cannot do that.
func (j *Journal) skipEnd(s *scan, behind []uint64, proven uint64) error {
	if !s.begun || s.doubt || len(behind) == 0 || behind[0] != s.number+1 {
		return s.bad
	}
	next, err := j.scan(behind[0], 0)
	if err != nil {
		return err
	}
	if !next.begun || next.head.first <= s.next || next.head.first > proven {
		return s.bad
	}
	s.found.cut(s.records)
	s.found.add(foundRecord{Record{Kind: Lost, Index: next.head.first - s.next, Damaged: true}, Position{Segment: s.number, Offset: uint32(s.end)}})
	s.records, s.next, s.chain, s.bad = s.records+1, next.head.first, next.head.chain^next.head.nonce, nil
	s.resumed = &link{s.end, s.next, s.chain}
	return nil
}

// goOn returns how a segment continues behind a record with damaged data, if the next
// segment says that it was on disk.
func (j *Journal) goOn(s *scan, next uint64) (*scan, error) {
	other, err := j.scan(next, 0)
	if err != nil {
		return nil, err
	}
	if other.begun && other.stable > s.bad.Sequence {
		return j.scan(s.number, other.stable)
	}
	return s, nil
}

// floor opens the segments below Options.Floor without reading their records. It
// returns the numbers of the other segments. some reports whether it opened any.
func (j *Journal) floor(numbers []uint64) (some bool, rest []uint64, err error) {
	n := 0
	for ; n < len(numbers) && numbers[n] < j.opts.Floor; n++ {
		s, err := j.openSegment(numbers[n])
		if err != nil {
			return false, nil, err
		}
		info, err := s.file.Stat()
		if err != nil {
			return false, nil, fmt.Errorf("journal: open %s: %w", s.name, err)
		}
		s.size = info.Size()
		// Without a header, reads from the segment fail their checks.
		if s.head, err = j.readHead(s, math.MaxUint64); err != nil {
			return false, nil, err
		}
		s.nonce = s.head.nonce
	}
	return n > 0, numbers[n:], nil
}

func (j *Journal) openSegment(number uint64) (*segment, error) {
	if s := j.files.segments[number]; s != nil {
		return s, nil
	}
	name := segmentName(number)
	file, err := j.opts.FS.OpenReadWrite(j.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("journal: open %s: %w", name, err)
	}
	s := &segment{number: number, name: name, file: file}
	j.files.segments[number] = s
	return s, nil
}

// list returns the numbers of the segments, ascending, and those of the copies of headers. It notes the spares.
func (j *Journal) list() (numbers, heads []uint64, err error) {
	names, err := j.opts.FS.List(j.opts.Dir)
	if err != nil {
		return nil, nil, fmt.Errorf("journal: list %s: %w", j.opts.Dir, err)
	}
	f := &j.files
	for _, name := range names {
		if n, ok := numberOf(name, segmentSuffix); ok {
			numbers = append(numbers, n)
			f.last = max(f.last, n)
		} else if n, ok := numberOf(name, headSuffix); ok {
			heads, f.last = append(heads, n), max(f.last, n) // no new segment may meet the copy of another one
		} else if n, ok := numberOf(name, spareSuffix); ok {
			was, err := j.was(name)
			if err != nil {
				return nil, nil, err
			}
			// It may hold a segment whose release a crash undid. No other segment may
			// get its number, or another crash could bring that one back.
			f.last = max(f.last, was)
			f.spares = append(f.spares, name)
			f.spare = max(f.spare, n)
		}
	}
	slices.Sort(numbers)
	return numbers, heads, nil
}

// was returns the number of the segment that a spare file holds, 0 if none.
func (j *Journal) was(name string) (uint64, error) {
	file, err := j.opts.FS.Open(j.path(name))
	if err != nil {
		return 0, fmt.Errorf("journal: open %s: %w", name, err)
	}
	b := make([]byte, segmentHeader)
	n, err := file.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, errors.Join(fmt.Errorf("journal: read %s: %w", name, err), file.Close())
	}
	h, wrong := parseHead(b[:n])
	if wrong != "" {
		h.number = 0
	}
	return h.number, file.Close()
}

// judge returns the highest claim of what was on disk, among the records behind those of s. The journal
// ends where s cannot be read further, unless that claim is higher.
func (j *Journal) judge(s *scan, behind []uint64) (known uint64, err error) {
	nonces := j.nonces()
	if known, err = s.ahead(nonces); err != nil {
		return 0, err
	}
	for _, n := range behind {
		other, err := j.scan(n, 0)
		if err != nil {
			return 0, err
		}
		if s.resumed != nil && other.begun && other.head.first < s.next {
			return 0, s.bad // the lost record was its end, and an earlier opening had cut off what follows
		}
		if !other.begun {
			other.next = s.next
		}
		more, err := other.ahead(nonces)
		if err != nil {
			return 0, err
		}
		known = max(known, other.stable, more)
	}
	return known, nil
}

// nonces returns the nonces of all open segments that have a header. Anybody could forge a record for the zero value of the others.
func (j *Journal) nonces() map[uint32]bool {
	nonces := map[uint32]bool{}
	for _, s := range j.files.segments {
		if s.head.number == s.number {
			nonces[s.nonce] = true
		}
	}
	return nonces
}

// gap returns how many of the segments belong to the journal. If some are missing and
// everything before the next one is known to have been on disk, the missing ones were
// released. Otherwise they never existed, and the journal ends before them.
func gap(whole []*scan, known uint64) int {
	next := uint64(1)
	for i, s := range whole {
		if s.head.first > next && known < s.head.first {
			return i
		}
		next = s.next
	}
	return len(whole)
}

// check compares what segments say of each other.
func (j *Journal) check(whole []*scan) error {
	for i, s := range whole[:max(0, len(whole)-1)] {
		next := whole[i+1]
		follows := next.head.first == s.next && next.head.chain == s.chain^next.head.nonce
		// Where segments between them were released, all that is known is the order.
		if !follows && (next.head.first <= s.next || next.number == s.number+1) {
			return &CorruptError{next.number, 0, next.head.first, fmt.Sprintf("it does not follow segment %d, which ends before record %d", s.number, s.next)}
		}
	}
	return nil
}

// settle makes the disk match what was found. It writes again what may not be on disk,
// removes everything behind a torn segment, ends that segment, and syncs. All records
// before known were on disk.
func (j *Journal) settle(whole []*scan, torn *scan, numbers []uint64, known uint64) error {
	w := &j.write
	for _, s := range whole {
		if err := j.rewrite(s, known); err != nil {
			return err
		}
		s.size, s.segment.next = s.end, s.next
		w.next, w.chain = s.next, s.chain
		s.dirty = true
		w.dirty = append(w.dirty, s.segment)
	}
	dropped := false
	for _, n := range numbers {
		if slices.ContainsFunc(whole, func(k *scan) bool { return k.number == n }) {
			continue
		}
		s := j.files.segments[n]
		j.forget(s)
		if err := j.dispose(s); err != nil {
			return err
		}
		dropped = true
	}
	// Remove them before the end is written. Otherwise the next opening would find
	// segments that do not follow it.
	if dropped {
		if err := j.syncDir(); err != nil {
			return err
		}
	}
	if torn != nil && torn.begun {
		w.cur = torn.segment
		j.put(&Record{Kind: kindEnd})
		if err := j.flush(); err != nil {
			return err
		}
		w.cur = nil
	}
	w.named = true
	return j.Sync()
}
