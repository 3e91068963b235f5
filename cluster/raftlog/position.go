package raftlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/journal"
)

// placed is where an entry is in the journal.
type placed struct {
	at      journal.Position
	term    uint64
	kind    pb.EntryType
	damaged bool
	vague   bool // nothing proves its term, or that it was not replaced; the copy is fenced
}

// size returns about how many bytes an entry takes.
func (p *placed) size() int64 { return int64(p.at.Length) + entryHeader }

// hotEnd is the entries of a generation from the first index on.
type hotEnd struct {
	base    uint64 // index of entries[0]
	entries []placed

	// During replay: entries that do not adjoin those in entries, up to index highest.
	loose   map[uint64]placed
	highest uint64
	hole    uint64 // index of the first vague entry, or 0
	doubts  []doubt
}

// find returns the entry at index, or nil.
func (h *hotEnd) find(index uint64) *placed {
	if h == nil || index < h.base || index-h.base >= uint64(len(h.entries)) {
		return nil
	}
	return &h.entries[index-h.base]
}

// window is a piece of the hot end from an index on, and the index at which it
// begins.
func (h *hotEnd) window(from uint64) ([]placed, uint64) {
	n := uint64(len(h.entries))
	lo := uint64(0)
	if from > h.base {
		lo = min(from-h.base, n)
	}
	return h.entries[lo:min(n, lo+window)], h.base + lo
}

// place records an entry at the hot end. The caller holds mu, or no other goroutine
// uses s yet.
func (s *journalShelf) place(generation uint32, index uint64, p placed) {
	h := s.mu.hot[generation]
	if h == nil {
		h = &hotEnd{base: index}
		s.mu.hot[generation] = h
	}
	h.end(index)
	end := h.base + uint64(len(h.entries))
	switch {
	case len(h.entries) == 0:
		h.base = index
	case index <= h.base:
		s.forget(h.entries)
		h.base, h.entries = index, h.entries[:0]
	case index <= end:
		s.forget(h.entries[index-h.base:])
		h.entries = h.entries[:index-h.base]
	default: // Only during replay: the entries in between were moved, or are gone.
		for i, e := range h.entries {
			h.loosen(h.base+uint64(i), e)
		}
		s.forget(h.entries)
		h.base, h.entries = index, h.entries[:0]
	}
	h.entries = append(h.entries, p)
	s.mu.live[p.at.Segment] += p.size()
}

// placeMoved records, on replay, that an entry was moved to p. Its first record may
// be gone. That record had replaced later entries of lower terms, so placeMoved
// removes them.
func (s *journalShelf) placeMoved(generation uint32, index uint64, p placed) {
	h := s.mu.hot[generation]
	if h == nil {
		h = &hotEnd{base: index}
		s.mu.hot[generation] = h
	}
	was := h.find(index)
	switch {
	case was == nil:
		h.loosen(index, p)
	case was.term > p.term: // it had been overwritten when it was moved
	default:
		*was = p
		keep := index - h.base + 1
		for keep < uint64(len(h.entries)) && h.entries[keep].term >= p.term {
			keep++
		}
		for i := keep; i < uint64(len(h.entries)); i++ {
			if e := h.entries[i]; e.term >= p.term {
				h.loosen(h.base+i, e) // the entries before it were moved, too
			}
		}
		h.entries = h.entries[:keep]
	}
}

func (h *hotEnd) loosen(index uint64, p placed) {
	if h.loose == nil {
		h.loose = map[uint64]placed{}
	}
	if h.loose[index].term <= p.term {
		h.loose[index] = p
	}
	h.highest = max(h.highest, index)
}

// end drops loose entries from an index on.
func (h *hotEnd) end(index uint64) {
	if len(h.loose) == 0 || index > h.highest {
		return
	}
	for i := range h.loose {
		if i >= index {
			delete(h.loose, i)
		}
	}
	h.highest = index
}

// join completes the replay of a copy whose edge is known. It drops entries below the
// first index. It also drops entries that had been overwritten by an entry which is
// gone: their term is below that of an entry before them. If any other entry is
// missing, and no gap explains that, there is a hole. It gets vague entries, so the entries around it stay.
func (h *hotEnd) join(e edge, lost gaps) {
	for i, p := range h.entries {
		h.loosen(h.base+uint64(i), p)
	}
	h.base, h.entries = e.first, make([]placed, 0, len(h.loose))
	term := e.termBefore
	alone := len(e.conf.GetVoters()) == 1 && len(e.conf.GetLearners())+len(e.conf.GetVotersOutgoing()) == 0 // nobody replaces its entries
	for {
		index := h.base + uint64(len(h.entries))
		p, ok := h.loose[index]
		if !ok || p.term < term {
			p, ok = h.standIn(term, lost)
		}
		if !ok {
			if !h.bridge(term) {
				break
			}
			continue
		}
		if !alone && h.mayBeReplaced(p) {
			was := &h.entries[len(h.entries)-1]
			was.damaged, was.vague, h.hole = true, true, cmp.Or(h.hole, index-1)
		}
		h.entries, term, alone = append(h.entries, p), p.term, alone && p.kind == pb.EntryNormal
	}
	h.loose, h.doubts = nil, nil
}

// reachApplied adds vague entries for the applied ones that the journal has lost at its end. The state has their effects,
// so the copy can still begin the next epoch.
func (h *hotEnd) reachApplied(e edge) {
	stand := placed{term: e.termBefore, damaged: true, vague: true}
	if n := len(h.entries); n > 0 {
		stand.at, stand.term = h.entries[n-1].at, h.entries[n-1].term
		stand.at.Length = 0 // no read finds an entry there
	}
	for h.base+uint64(len(h.entries)) <= e.applied {
		h.hole = cmp.Or(h.hole, h.base+uint64(len(h.entries)))
		h.entries = append(h.entries, stand)
	}
}

// widestBridge bounds the vague entries in a row. Behind a wider hole, the entries are given up.
const widestBridge = 1 << 16

// bridge fills a hole with vague entries. The hole ends at the next loose entry whose term is not below term.
// bridge returns false if no such entry follows, or if the hole is too wide.
func (h *hotEnd) bridge(term uint64) bool {
	index, next := h.base+uint64(len(h.entries)), uint64(0)
	for i, p := range h.loose {
		if i > index && p.term >= term && (next == 0 || i < next) {
			next = i
		}
	}
	if next == 0 {
		return false
	}
	h.hole = cmp.Or(h.hole, index)
	reaches, at := next-index <= widestBridge, h.loose[next].at
	if !reaches {
		next = index + 1
	}
	at.Length = 0 // no read finds an entry there
	for range next - index {
		h.entries = append(h.entries, placed{at: at, term: term, damaged: true, vague: true})
	}
	return reaches
}

// forget removes entries from the account.
func (s *journalShelf) forget(entries []placed) {
	for i := range entries {
		s.mu.live[entries[i].at.Segment] -= entries[i].size()
	}
}

func positionKey(generation uint32, index uint64) []byte {
	return binary.BigEndian.AppendUint64(appendKey(make([]byte, 0, entryKeySize), generation, kindPosition), index)
}

// positionSize is that of a position: segment (8), offset (4), length (4), term
// (8), type (1).
const positionSize = 25

// putPosition writes where an entry is.
func putPosition(b *pebble.Batch, generation uint32, index uint64, p *placed) error {
	op := b.SetDeferred(entryKeySize, recordHeader+positionSize)
	binary.BigEndian.AppendUint64(appendKey(op.Key[:0], generation, kindPosition), index)
	be := binary.BigEndian
	v := op.Value[recordHeader:]
	be.PutUint64(v, p.at.Segment)
	be.PutUint32(v[8:], p.at.Offset)
	be.PutUint32(v[12:], p.at.Length)
	be.PutUint64(v[16:], p.term)
	if p.vague {
		clear(v[16:24]) // unknown, as for an entry that came with a snapshot; a guess would refuse the right copy
	}
	v[24] = byte(p.kind)
	seal(op.Key, op.Value, 0)
	return op.Finish()
}

func decodePosition(key, value []byte) (p placed, err error) {
	v, err := unseal(key, value)
	if err == nil && len(v) != positionSize {
		err = fmt.Errorf("a position has %d bytes, not %d", len(v), positionSize)
	}
	if err != nil {
		return p, err
	}
	be := binary.BigEndian
	p.at = journal.Position{Segment: be.Uint64(v), Offset: be.Uint32(v[8:]), Length: be.Uint32(v[12:])}
	p.term, p.kind = be.Uint64(v[16:]), pb.EntryType(v[24])
	return p, nil
}

// parsePosition decodes the position at which an iterator is.
func parsePosition(it *pebble.Iterator) (index uint64, p placed, err error) {
	index = binary.BigEndian.Uint64(it.Key()[5:])
	v, err := it.ValueAndErr()
	if err == nil {
		p, err = decodePosition(it.Key(), v)
	}
	if err != nil {
		err = &CorruptError{Index: index, What: "where it is", Err: err}
	}
	return index, p, err
}

func (s *journalShelf) positionsIn(from pebble.Reader, generation uint32, r cluster.Range) (*pebble.Iterator, error) {
	it, err := from.NewIter(&pebble.IterOptions{LowerBound: positionKey(generation, r.Lo), UpperBound: positionKey(generation, r.Hi)})
	if err != nil {
		return nil, s.corrupt(err, r.Lo)
	}
	return it, nil
}

// cold yields the positions of entries below the first index.
func (s *journalShelf) cold(from pebble.Reader, generation uint32, r cluster.Range, yield func(uint64, placed) bool) error {
	it, err := s.positionsIn(from, generation, r)
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		index, p, err := parsePosition(it)
		if err != nil {
			return errors.Join(err, it.Close())
		}
		if !yield(index, p) {
			break
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return s.corrupt(err, r.Lo)
	}
	return nil
}

// coldOne returns the position of one entry below the first index, or nil.
func (s *journalShelf) coldOne(from pebble.Reader, generation uint32, index uint64) (*placed, error) {
	key := positionKey(generation, index)
	v, closer, err := from.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, s.corrupt(err, index)
	}
	p, err := decodePosition(key, v)
	if err != nil {
		return nil, errors.Join(&CorruptError{Index: index, What: "where it is", Err: err}, closer.Close())
	}
	return &p, closer.Close()
}
