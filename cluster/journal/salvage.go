package journal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Salvage yields the whole records of some kinds that the segments in a directory have, by generation and index.
// It changes nothing, and needs no whole journal: it looks for the next record behind any damage.
// So it also yields records that Open would cut off. Yield must not keep the data.
//
// It returns the number of records that it knows to be damaged. A segment without a readable record counts as one.
func Salvage(fs vfs.FS, dir string, kinds []Kind, yield func(Record) error) (damaged int, err error) {
	s := salvager{Journal: &Journal{opts: Options{FS: fs, Dir: dir, SegmentBytes: windowBytes}}}
	defer func() { err = errors.Join(err, s.use(0)) }()
	names, err := fs.List(dir)
	if err != nil {
		return 0, fmt.Errorf("journal: list %s: %w", dir, err)
	}
	slices.Sort(names)
	for _, name := range names {
		if number, ok := numberOf(name, segmentSuffix); ok {
			if err := s.search(number, kinds); err != nil {
				return 0, err
			}
		}
	}
	slices.SortStableFunc(s.found, func(a, b salvaged) int {
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Index, b.Index))
	})
	var data []byte
	for _, r := range s.found {
		if err := s.use(r.at.Segment); err != nil {
			return 0, err
		}
		data = slices.Grow(data[:0], int(r.at.Length))[:r.at.Length]
		if readUpTo(s.open.name, s.open.file, data, int64(r.at.Offset)+recordHeader) != nil || !r.frame.holds(data) {
			s.damaged++
			continue
		}
		r.Data = data
		if err := yield(r.Record); err != nil {
			return 0, err
		}
	}
	return s.damaged, nil
}

// salvager has one segment open at a time.
type salvager struct {
	*Journal // only for its files
	open     segment
	found    []salvaged
	damaged  int
}

type salvaged struct {
	Record
	frame frame
	at    Position
}

// use opens a segment for reading, and closes the one before. No segment has the number 0.
func (s *salvager) use(number uint64) (err error) {
	if s.open.number == number {
		return nil
	}
	if s.open.file != nil {
		err = s.open.file.Close()
	}
	s.open.number, s.open.name, s.open.file = 0, segmentName(number), nil
	if err != nil || number == 0 {
		return err
	}
	file, err := s.opts.FS.Open(s.path(s.open.name))
	if err != nil {
		return fmt.Errorf("journal: open %s: %w", s.open.name, err)
	}
	s.open.number, s.open.file = number, file
	return nil
}

// search reads the headers of the records in a segment.
func (s *salvager) search(number uint64, kinds []Kind) error {
	if err := s.use(number); err != nil {
		return err
	}
	w := s.window(s.open.name, s.open.file)
	b, err := w.bytes(0, segmentHeader+recordHeader)
	if err != nil {
		return err
	}
	h, ok := s.headIn(number, b)
	if !ok {
		s.damaged++
		return nil
	}
	s.open.nonce = h.nonce
	for at, next := int64(segmentHeader), h.first; ; {
		if b, err = w.bytes(at, recordHeader); err != nil {
			return err
		}
		r, f, ok := parseRecord(b, h.nonce)
		if !ok || f.sequence < next {
			to, err := s.open.find(w, at, next-1)
			if to == nil {
				return err
			}
			at = to.at
			continue
		}
		s.damaged += int(f.sequence - next)
		if r.Kind == kindEnd {
			return nil
		}
		if slices.Contains(kinds, r.Kind) {
			s.found = append(s.found, salvaged{r, f, Position{number, uint32(at), f.length}})
		}
		at, next = at+recordSize(int(f.length)), f.sequence+1
	}
}

// headIn returns the nonce and the first sequence of a segment that begins with b. It takes them from
// the header, from its copy, or from the first record.
func (s *salvager) headIn(number uint64, b []byte) (head, bool) {
	if h, wrong := parseHead(b); wrong == "" && h.number == number {
		return h, true
	}
	if h, ok := s.copyOf(number); ok {
		return h, true
	}
	first := b[segmentHeader:]
	nonce := binary.BigEndian.Uint32(first[52:]) ^ crc32.Checksum(first[:52], castagnoli)
	_, f, ok := parseRecord(first, nonce)
	return head{nonce: nonce, first: f.sequence}, ok
}
