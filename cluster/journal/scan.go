package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
)

// scan describes the readable part of a segment.
type scan struct {
	*segment
	begun   bool   // its header is good
	ended   bool   // its end is there
	end     int64  // behind the last good record
	next    uint64 // sequence behind it
	chain   uint32
	stable  uint64        // how much was on disk, as its records say: the highest claim
	found   *found        // its records, and perhaps some behind the last good one
	records int           // how many are good
	bad     *CorruptError // why reading stopped, nil at the end of the segment
	doubt   bool          // only the data of that record is bad, and no record of this segment says that it was on disk
	resumed *link         // the record behind the last lost ones; nil if none are lost
}

// link is a place in the chain of a segment's records.
type link struct {
	at       int64
	sequence uint64
	chain    uint32
}

// found is the records of a segment, in pieces of one size: there may be very many.
type found struct {
	pieces [][]foundRecord
	count  int
}

type foundRecord struct {
	record Record
	at     Position
}

const foundPiece = 1 << 10

func (f *found) add(r foundRecord) {
	if f.count%foundPiece == 0 {
		f.pieces = append(f.pieces, make([]foundRecord, 0, foundPiece))
	}
	last := &f.pieces[len(f.pieces)-1]
	*last = append(*last, r)
	f.count++
}

// cut keeps the first n records.
func (f *found) cut(n int) {
	f.pieces, f.count = f.pieces[:(n+foundPiece-1)/foundPiece], n
	if rest := n % foundPiece; rest != 0 {
		f.pieces[len(f.pieces)-1] = f.pieces[len(f.pieces)-1][:rest]
	}
}

// damaged reports whether the record at an offset was found with damaged data.
func (f *found) damaged(offset int64) bool {
	return slices.ContainsFunc(f.pieces, func(piece []foundRecord) bool {
		return slices.ContainsFunc(piece, func(r foundRecord) bool { return r.record.Damaged && int64(r.at.Offset) == offset })
	})
}

// replay yields the first n records.
func (f *found) replay(n int, yield func(Record, Position) error) error {
	for i := range n {
		r := &f.pieces[i/foundPiece][i%foundPiece]
		if err := yield(r.record, r.at); err != nil {
			return err
		}
	}
	return nil
}

// scan opens a segment and walks its records. Those below the sequence known were on disk.
func (j *Journal) scan(number, known uint64) (*scan, error) {
	seg, err := j.openSegment(number)
	if err != nil {
		return nil, err
	}
	if _, err := j.readHead(seg, max(known, j.opts.Written)); err != nil {
		return nil, err
	}
	s := &scan{segment: seg, found: &found{}}
	return s, s.walk(j.window(seg.name, seg.file), &j.opts, known)
}

// walk reads records up to the first bad one, or to the end. It keeps their data,
// except for the bare kinds.
func (s *scan) walk(w *window, o *Options, known uint64) error {
	header, err := w.bytes(0, segmentHeader)
	if err != nil {
		return err
	}
	h, wrong := parseHead(header)
	if wrong == "" && h.number != s.number {
		wrong = fmt.Sprintf("it was segment %d", h.number)
	}
	if wrong != "" {
		s.bad = &CorruptError{s.number, 0, 0, wrong}
		return nil
	}
	s.nonce = h.nonce
	s.head, s.begun, s.end, s.next, s.chain, s.stable = h, true, segmentHeader, h.first, h.chain, h.stable
	group := *s       // at the beginning of the group
	var doubts []scan // at the records of which only the data is bad
	defer func() {
		bad := s.bad
		if bad != nil {
			*s = group
		}
		s.bad = bad
		if i := slices.IndexFunc(doubts, func(d scan) bool { return s.stable <= d.bad.Sequence }); i >= 0 {
			*s = doubts[i]
		}
	}()
	for !s.ended {
		b, err := w.bytes(s.end, recordHeader)
		if err != nil {
			return err
		}
		rec, f, ok := parseRecord(b, s.nonce)
		what := ""
		switch {
		case !ok:
			what = "there is no record"
		case f.sequence != s.next || f.chain != s.chain:
			what = fmt.Sprintf("record %d is not the next one", f.sequence)
		default:
			data, err := w.bytes(s.end+recordHeader, int(f.length))
			if err != nil {
				return err
			}
			rec.Damaged = !f.holds(data)
			if !rec.Damaged && !slices.Contains(o.Bare, rec.Kind) {
				rec.Data = bytes.Clone(data)
			}
			if rec.Damaged && s.next >= known {
				d := group
				d.bad, d.doubt = &CorruptError{s.number, s.end, s.next, "the data has a wrong checksum"}, true
				doubts = append(doubts, d)
			}
		}
		if what != "" {
			if skipped, err := s.skip(w, o, known); !skipped {
				s.bad = &CorruptError{s.number, s.end, s.next, what}
				return err
			}
			group = *s
			continue
		}
		switch {
		case rec.Kind == kindEnd:
			s.ended = true
		case rec.Kind == kindNote && rec.Generation == 0:
		default:
			s.found.add(foundRecord{rec, Position{s.number, uint32(s.end), f.length}})
			s.records++
		}
		s.end += recordSize(int(f.length))
		s.next, s.chain, s.stable = s.next+1, f.sum, max(s.stable, f.stable)
		if !rec.More {
			group = *s
		}
	}
	return nil
}

// skip moves to the next readable record, if all records up to that one were on disk.
func (s *scan) skip(w *window, o *Options, known uint64) (bool, error) {
	if !o.SkipsDamage || s.next >= known {
		return false, nil
	}
	to, err := s.find(w, s.end, s.next)
	if to == nil || to.sequence > known {
		return false, err
	}
	s.found.add(foundRecord{Record{Kind: Lost, Index: to.sequence - s.next, Damaged: true}, Position{Segment: s.number, Offset: uint32(s.end)}})
	s.records++
	s.end, s.next, s.chain, s.resumed = to.at, to.sequence, to.chain, to
	return true, nil
}

// find returns the first record behind an offset whose sequence is above after, or nil. The former content of a
// recycled file has lower sequences, and data lacks the nonce.
func (s *segment) find(w *window, behind int64, after uint64) (*link, error) {
	info, err := s.file.Stat()
	if err != nil {
		return nil, fmt.Errorf("journal: %s: %w", s.name, err)
	}
	for at := behind + align; at+recordHeader <= info.Size(); at += align {
		b, err := w.bytes(at, recordHeader)
		if err != nil {
			return nil, err
		}
		if _, f, ok := parseRecord(b, s.nonce); ok && f.sequence > after {
			return &link{at, f.sequence, f.chain}, nil
		}
	}
	return nil, nil
}

// ahead returns the highest claim of what was on disk, among headers of records
// behind the end of s.
//
// A claim counts only if the record has the nonce of the segment or, if that is not
// known, one of others. Data that merely looks like a record proves nothing.
func (s *scan) ahead(others map[uint32]bool) (known uint64, err error) {
	nonces := others
	if s.begun {
		nonces = map[uint32]bool{s.nonce: true}
	}
	info, err := s.file.Stat()
	if err != nil {
		return 0, fmt.Errorf("journal: %s: %w", s.name, err)
	}
	b := make([]byte, 1<<20)
	if !s.begun {
		// Without the segment's header, take the nonce from the first record: only
		// the journal writes there.
		first := b[:recordHeader]
		if err := readUpTo(s.name, s.file, first, segmentHeader); err != nil {
			return 0, err
		}
		if first[0] == recordMagic {
			nonces = maps.Clone(others)
			nonces[binary.BigEndian.Uint32(first[52:])^crc32.Checksum(first[:52], castagnoli)] = true
		}
	}
	for at := max(s.end, segmentHeader); at < info.Size(); at += int64(len(b)) - recordHeader {
		n, err := s.file.ReadAt(b, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, fmt.Errorf("journal: read %s at %d: %w", s.name, at, err)
		}
		for i := 0; i+recordHeader <= n; i += align {
			if b[i] != recordMagic {
				continue
			}
			for nonce := range nonces {
				if _, f, ok := parseRecord(b[i:], nonce); ok && f.sequence >= s.next {
					known = max(known, f.stable)
				}
			}
		}
	}
	return known, nil
}

// Scan yields the records of a full segment, in order. It leaves out records with
// damaged data, and with SkipsDamage those with damaged headers. Other damage is a CorruptError.
// Yield must not keep the data.
func (j *Journal) Scan(number uint64, yield func(Record, Position) error) error {
	s, err := j.find(number)
	if err != nil {
		return err
	}
	w := j.window(s.name, unreleased{j, number})
	for at, last := int64(segmentHeader), uint64(0); ; {
		b, err := w.bytes(at, recordHeader)
		if err != nil {
			return err
		}
		r, f, ok := parseRecord(b, s.nonce)
		if !ok && j.opts.SkipsDamage {
			to, err := s.find(w, at, last)
			if err != nil {
				return err
			}
			if to != nil {
				at = to.at
				continue
			}
		}
		switch {
		case !ok:
			return &CorruptError{number, at, 0, "there is no record"}
		case r.Kind == kindEnd:
			return nil
		}
		if r.Data, err = w.bytes(at+recordHeader, int(f.length)); err != nil {
			return err
		}
		if r.Kind != kindNote && f.holds(r.Data) {
			if err := yield(r, Position{number, uint32(at), f.length}); err != nil {
				return err
			}
		}
		at, last = at+recordSize(int(f.length)), f.sequence
	}
}

// unreleased reads a segment until it is released.
type unreleased struct {
	journal *Journal
	number  uint64
}

// ReadAt implements io.ReaderAt.
func (u unreleased) ReadAt(b []byte, at int64) (int, error) {
	u.journal.reads.RLock()
	defer u.journal.reads.RUnlock()
	s, err := u.journal.find(u.number)
	if err != nil {
		return 0, err
	}
	return s.file.ReadAt(b, at)
}
