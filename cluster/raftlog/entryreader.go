package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/perdure/perdure/cluster/journal"
)

// Sums are the checksums that an EntryReader needs to verify parts of an entry. They depend
// only on its data, so they stay valid when the entry moves. Many goroutines may share them.
type Sums struct {
	blocks   journal.Sums
	from, to int // the bytes of the entry's data that they cover
	// place is where a reader has found the entry. It saves a look-up, and the checksums tell if it is outdated.
	place atomic.Pointer[placed]
}

// Bytes returns how much memory the sums need beyond their fixed size.
func (s *Sums) Bytes() int { return 4 * len(s.blocks) }

// SumsOf returns the sums of intact bytes that begin at offset in the data of an entry. With them, a reader
// of these bytes never needs the whole entry. SumsOf returns nil if the log keeps its entries in memory.
func (l *Log) SumsOf(data []byte, offset int) *Sums {
	if l.engine.journal == nil {
		return nil
	}
	return &Sums{blocks: journal.NewSums(data), from: offset, to: offset + len(data)}
}

// summedLeast is the size from which an entry gets Sums. Reading all of a smaller entry
// costs about as much as reading a part.
const summedLeast = 8 << 10

// A reader reserves memory only for its part of an entry, but the checksum covers the whole, and a transaction can make that 30 MB.
// So few large entries are read from the disk at once, and a reader keeps no large rest.
//
// For example, 200 consumers each want 1 KB of such an entry. Two read it at a time, and each keeps its kilobyte and the sums.
const (
	largeEntry = 2 << 20 // bytes; a replica seals many commands into a smaller one
	largeReads = 2       // of one engine at once
)

// ErrOutside means that a reader asked for bytes that an entry does not have.
var ErrOutside = errors.New("raftlog: the bytes are outside the entry")

// EntryReader reads parts of the data of one committed entry. It belongs to one goroutine,
// and need not be closed.
type EntryReader struct {
	log   *Log
	index uint64
	sums  *Sums
	whole []byte // once all of the entry was read
	all   bool   // see ReadWhole
	fresh bool   // the reader has made the sums, and NewSums has not returned them yet
}

// EntryReader returns a reader of the entry at index. sums come from SumsOf, or from an earlier
// reader of that entry. If they are nil, the reader reads the whole entry, once.
func (l *Log) EntryReader(index uint64, sums *Sums) EntryReader {
	return EntryReader{log: l, index: index, sums: sums}
}

// InMemory reports whether a read of the entry at index needs no file now.
func (l *Log) InMemory(index uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.engine.journal == nil || l.mu.cache.get(index) != nil
}

// ReadWhole lets the next Read read all of the entry, for a caller that needs many parts.
func (r *EntryReader) ReadWhole() { r.all = true }

// Index returns the index of the entry.
func (r *EntryReader) Index() uint64 { return r.index }

// Read returns the bytes [from, to) of the entry's data, verified. They stay valid, and the
// caller must not change them. Errors are those of Log.Command, or wrap ErrOutside.
func (r *EntryReader) Read(from, to int) ([]byte, error) {
	if r.whole == nil {
		if part, ok := r.readPart(from, to); ok {
			return part, nil
		}
		// Command finds out whether the entry is unwritten, moved, collected or damaged.
		var err error
		if r.whole, err = r.log.Command(r.index); err != nil {
			return nil, err
		}
	}
	if from < 0 || from > to || to > len(r.whole) {
		return nil, fmt.Errorf("%w: %d to %d of %d", ErrOutside, from, to, len(r.whole))
	}
	part := r.whole[from:to:to]
	if len(r.whole)-len(part) > largeEntry && !r.log.InMemory(r.index) {
		part = bytes.Clone(part)
		r.sums, r.fresh = r.log.SumsOf(r.whole, 0), true
		r.whole, r.all = nil, false
	}
	return part, nil
}

// NewSums returns the sums for later readers after a Read, once. It returns nil if the
// reader was given sums, or if they would save nothing.
func (r *EntryReader) NewSums() *Sums {
	if r.fresh {
		r.fresh = false
		return r.sums
	}
	if r.sums != nil || len(r.whole) < summedLeast {
		return nil
	}
	r.sums = r.log.SumsOf(r.whole, 0)
	return r.sums
}

// Sums is NewSums, but it also returns the sums that the reader has already.
func (r *EntryReader) Sums() *Sums {
	r.NewSums()
	return r.sums
}

// readPart reads from the journal, and reports whether the bytes are there and intact.
func (r *EntryReader) readPart(from, to int) ([]byte, bool) {
	s := journalOf(r.log.engine)
	if r.sums == nil || r.all || s == nil {
		return nil, false
	}
	r.log.mu.RLock()
	generation, closed := r.log.mu.generation, r.log.mu.closed
	r.log.mu.RUnlock()
	s.life.RLock()
	defer s.life.RUnlock()
	if closed || s.life.closed {
		return nil, false
	}
	p := r.sums.place.Load()
	if p == nil {
		var err error
		if p, err = s.lookUp(generation, r.index); err != nil || p == nil {
			return nil, false
		}
		r.sums.place.Store(p)
	}
	covered, skip := p.at, r.sums.from
	covered.Offset, covered.Length = covered.Offset+uint32(skip), uint32(r.sums.to-skip)
	part, err := s.journal.ReadPart(covered, r.sums.blocks, from-skip, to-skip)
	if err != nil {
		r.sums.place.Store(nil)
	}
	return part, err == nil
}
