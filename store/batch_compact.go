package store

import (
	"fmt"
	"math"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A log entry stays as long as one of its messages is pending. Its other bytes are pinned. Compaction
// frees them: the leader copies the batches of a sparse entry into a Compact, without the content of
// their dead messages. A batch keeps its ids, its stamp and its accounted size. Only its place changes.

// The bounds of one call of [Machine.Sparse].
const (
	sweepWork = 16 << 10 // batches and pending sets that it looks at: about a millisecond
	sweepRead = 16 << 20 // bytes of the entries that the caller has to read
	// CompactBytes is about the size of a Compact. A reader of one batch reads the whole entry.
	CompactBytes = 256 << 10
)

// Sweep is a walk over the batches of all stores.
type Sweep struct {
	Before uint64 // it takes only entries below this index
	Gain   uint64 // and only those that pin at least so many bytes for each needed one

	store uint64     // where it continues
	from  message.ID // in that store
}

// Begun reports whether the sweep has looked at a store.
func (w *Sweep) Begun() bool { return w.store != 0 }

// Sparse is a batch in an entry that is worth rewriting. Its runs are the messages that some durable wants.
type Sparse struct {
	Store uint64
	Found
}

// Sparse continues a sweep, and returns the batches that it finds. more is false at its end.
func (m *Machine) Sparse(w *Sweep) (list []Sparse, more bool) {
	var work, read, needed, entry uint64
	at, _ := findStore(m.stores, w.store)
	for _, s := range m.stores[at:] {
		if s.id != w.store {
			w.store, w.from = s.id, 0
		}
		if s.sealed != 0 {
			continue
		}
		var wants []*durable.Pending
		for b := range s.index.from(w.from) {
			if work >= sweepWork || read >= sweepRead || needed >= CompactBytes {
				return list, true
			}
			work, w.from = work+1, b.last()+1
			e := m.entries.use(b.entry)
			if b.entry >= w.Before || e.pinned() < w.Gain*uint64(e.needed) {
				continue
			}
			if wants == nil {
				wants, work = m.wanting(s), work+uint64(len(m.durables)/16)
			}
			if b.entry != entry {
				entry, read = b.entry, read+uint64(e.size)
			}
			runs := m.wanted(s, b, wants)
			if len(runs) == 0 {
				work += uint64(len(wants))
				continue
			}
			list = append(list, Sparse{s.id, Found{Batch: b.place(), Runs: runs}})
			work, needed = work+uint64(len(wants)+len(runs)), needed+uint64(b.needed())
		}
	}
	return list, false
}

// wanted returns the messages of b that are pending. wants has the pending sets of its store. There are none if b only waits for a chore.
func (m *Machine) wanted(s *storeState, b *batch, wants []*durable.Pending) []Range {
	if (b.count == 1 || b.live == uint64(b.count)*uint64(len(wants))) && !m.chores.in(s, choreRelease) {
		return []Range{{b.first, b.last()}}
	}
	return wantedRuns(wants, b.first, b.last())
}

// positions returns the positions of the wanted messages in the batch.
func (f *Found) positions() (at []int) {
	for _, r := range f.Runs {
		for id := r.First; id <= r.Last; id++ {
			at = append(at, int(id-f.First))
		}
	}
	return at
}

// AppendCompact adds a batch to a Compact, or begins one if c is empty. entry is the data of the log
// entry that has the batch. After an error, c is returned unchanged. The command needs [LevelCompact].
//
// After its kind, a Compact has these varints for each batch: store, first id, old entry, old offset,
// messages that keep their content, length. The batch follows them.
func AppendCompact(c []byte, b *Sparse, entry []byte) ([]byte, error) {
	data, err := b.in(entry)
	if err != nil {
		return c, err
	}
	kept := b.positions()
	if len(kept) < int(b.Count) {
		data, err = message.AppendHollow(nil, data, kept)
	} else {
		_, err = message.ParseBatch(data) // a damaged copy must not replace the sound ones of other replicas
	}
	if err != nil {
		return c, fmt.Errorf("batch %v in entry %d is damaged: %w", b.First, b.Index, err)
	}
	if len(c) == 0 {
		c = append(c, kindCompact)
	}
	return append(putInts(c, b.Store, uint64(b.First), b.Index, uint64(b.Offset), uint64(len(kept)), uint64(len(data))), data...), nil
}

// in returns the bytes of the batch in the data of its entry.
func (b *Batch) in(entry []byte) ([]byte, error) {
	from, to := uint64(b.Offset), uint64(b.Offset)+uint64(b.Bytes)
	if to > uint64(len(entry)) {
		return nil, fmt.Errorf("%w: batch %v is at %d to %d of entry %d, which has %d bytes", ErrState, b.First, from, to, b.Index, len(entry))
	}
	return entry[from:to], nil
}

// rewritten is a batch of a Compact.
type rewritten struct {
	store, entry uint64
	first        message.ID
	offset       uint32 // in the old entry
	count, kept  uint32
	at, bytes    uint32 // in the command
}

func decodeCompact(c []byte) (list []rewritten, ok bool) {
	for d := (decoder{b: c[1:]}); len(d.b) > 0; {
		r := rewritten{store: d.uint64(), first: message.ID(d.uint64()), entry: d.uint64(), offset: d.uint32(), kept: d.uint32(), bytes: d.uint32()}
		h, err := message.ParseHeader(d.b)
		if d.failed || err != nil || h.Len() != int(r.bytes) || h.Len() > len(d.b) || r.kept == 0 || r.kept > uint32(h.Count) {
			return nil, false
		}
		r.count, r.at, d.b = uint32(h.Count), uint32(len(c)-len(d.b)), d.b[r.bytes:]
		list = append(list, r)
	}
	return list, len(list) > 0
}

// compact applies a Compact. The result's Count is the number of batches that it moved.
//
// It skips a batch that is not at its old place any more. A batch that is still there has lost no
// wanted message in the copy: a message that no durable wants is never wanted again.
func (m *Machine) compact(c []byte, index uint64, offset uint32) Result {
	list, ok := decodeCompact(c)
	switch kind := &commandKinds[kindCompact]; {
	case m.level < kind.level:
		return m.tooLow(kind)
	case !ok:
		return invalid("a compaction is cut off or has a bad batch")
	case m.suspended:
		return isSuspended("nothing is compacted")
	}
	var moved uint32
	for _, r := range list {
		s := m.store(r.store)
		if s == nil || s.sealed != 0 {
			continue
		}
		b, ok := s.index.get(r.first)
		if !ok || b.first != r.first || b.entry != r.entry || b.offset != r.offset || b.count != r.count ||
			r.kept > b.filled() || r.kept == b.count && r.bytes != b.bytes {
			continue
		}
		old := *b
		s.index.touch(r.first)
		if b.entry, b.offset = index, offset+r.at; r.kept < b.count {
			b.kept, b.stored = r.kept, r.bytes
		}
		m.entries.add(b)
		m.entries.drop(&old, index)
		moved++
	}
	if moved == 0 {
		return Result{Code: Stale, Detail: "the batches of a compaction are dead, or have moved"}
	}
	return Result{Count: moved}
}

// Pinned returns how many bytes the live entries have beyond their pending messages, and how many they
// need for these. Both are estimates. They are not replicated state: a replica that has loaded its pages
// does not know how far an entry extends beyond its last live batch.
func (m *Machine) Pinned() (pinned, needed uint64) { return m.entries.pinned, m.entries.needed }

// pinnedPages bounds the pages of an index that [Machine.PinnedBy] reads.
const pinnedPages = 32

// PinnedBy returns the share of a store in the pinned bytes. The live batches of an entry share its
// pinned bytes by their sizes. For a large store, the result is an estimate from a sample.
func (m *Machine) PinnedBy(v Store) uint64 {
	pages := v.s.index.pages
	if m.entries.pinned == 0 || len(pages) == 0 {
		return 0
	}
	var sum float64
	var scratch []batch
	n := min(len(pages), pinnedPages)
	for i := range n {
		for _, b := range pages[(2*i+1)*len(pages)/(2*n)].read(&scratch) {
			e := m.entries.use(b.entry)
			sum += float64(e.pinned()) * float64(b.needed()) / float64(max(e.needed, 1))
		}
	}
	return min(uint64(math.Round(sum*float64(len(pages))/float64(n))), m.entries.pinned)
}
