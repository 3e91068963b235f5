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

// Salvaged has the records that Salvage has found. It has one segment open at a time.
type Salvaged struct {
	// Records are in the order of generations and indexes. They have no data.
	Records []Record
	// Lost counts the records with damaged headers. A segment that is missing, or has no readable record, counts as one.
	Lost int

	files *Journal // it is not open
	open  segment
	found []salvaged
}

type salvaged struct {
	Record
	frame frame
	at    Position
}

// Salvage finds the records of some kinds in the segments of a directory. It changes nothing, and needs no whole journal:
// it looks for the next record behind any damage. So it also finds records that Open would cut off.
func Salvage(fs vfs.FS, dir string, kinds ...Kind) (*Salvaged, error) {
	s := &Salvaged{files: &Journal{opts: Options{FS: fs, Dir: dir, SegmentBytes: windowBytes}}}
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("journal: list %s: %w", dir, err)
	}
	slices.Sort(names)
	for _, name := range names {
		if number, ok := numberOf(name, segmentSuffix); ok {
			if err := s.search(number, kinds); err != nil {
				return nil, errors.Join(err, s.Close())
			}
		} else if number, ok := numberOf(name, headSuffix); ok {
			if _, there := slices.BinarySearch(names, segmentName(number)); !there {
				s.Lost++
			}
		}
	}
	slices.SortStableFunc(s.found, func(a, b salvaged) int {
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Index, b.Index))
	})
	for _, r := range s.found {
		s.Records = append(s.Records, r.Record)
	}
	return s, nil
}

// At returns the position of one of the Records.
func (s *Salvaged) At(i int) Position { return s.found[i].at }

// Data returns the data of one of the Records, or nil if it is damaged.
func (s *Salvaged) Data(i int) ([]byte, error) {
	r := &s.found[i]
	if err := s.use(r.at.Segment); err != nil {
		return nil, err
	}
	data := make([]byte, r.at.Length)
	if readUpTo(s.open.name, s.open.file, data, int64(r.at.Offset)+recordHeader) != nil || !r.frame.holds(data) {
		return nil, nil
	}
	return data, nil
}

// Close closes the open segment.
func (s *Salvaged) Close() error { return s.use(0) }

// use opens a segment for reading, and closes the one before. No segment has the number 0.
func (s *Salvaged) use(number uint64) (err error) {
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
	file, err := s.files.opts.FS.Open(s.files.path(s.open.name))
	if err != nil {
		return fmt.Errorf("journal: open %s: %w", s.open.name, err)
	}
	s.open.number, s.open.file = number, file
	return nil
}

// search reads the headers of the records in a segment.
func (s *Salvaged) search(number uint64, kinds []Kind) error {
	if err := s.use(number); err != nil {
		return err
	}
	w := s.files.window(s.open.name, s.open.file)
	b, err := w.bytes(0, segmentHeader+recordHeader)
	if err != nil {
		return err
	}
	h, ok := s.headIn(number, b)
	if !ok {
		s.Lost++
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
		s.Lost += int(f.sequence - next)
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
func (s *Salvaged) headIn(number uint64, b []byte) (head, bool) {
	if h, wrong := parseHead(b); wrong == "" && h.number == number {
		return h, true
	}
	if h, ok := s.files.copyOf(number); ok {
		return h, true
	}
	first := b[segmentHeader:]
	nonce := binary.BigEndian.Uint32(first[52:]) ^ crc32.Checksum(first[:52], castagnoli)
	_, f, ok := parseRecord(first, nonce)
	return head{nonce: nonce, first: f.sequence}, ok
}
