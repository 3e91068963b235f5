package store

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Readers look at messages without settling them. The state machine tells them where the
// messages are. It does so in slices, because it cannot apply anything meanwhile.

// Reading says which messages of a store a reader wants.
type Reading struct {
	Store   uint64
	Durable uint64     // only messages that this durable wants; 0: those that any durable wants, from [LevelSafe] on except independent maps
	Since   int64      // only messages that were stored at or after this T
	From    message.ID // the first id that may be read
	Until   message.ID // the last one
}

// Found is a batch with messages that a reader wants.
type Found struct {
	Batch
	Runs   []Range // of the batch's ids, ascending, not empty
	Counts []Count // of the messages with a count above 0; only if the reader has named a durable
}

// Count says how often a message was delivered; see [Durable.Counts].
type Count struct {
	ID              message.ID
	Ended, Possible uint32
}

// browseWork bounds the runs of ids, and the counts, that one call of Browse looks at. A call
// always finishes its batch. It takes a fraction of a millisecond.
const browseWork = 4096

// Browse returns the next batches with messages that a reader wants, at most the given number.
// next is where to continue; it is 0 if there is nothing more to read. The slices belong to the
// caller.
func (m *Machine) Browse(r Reading, batches int) (found []Found, next message.ID) {
	s, wants := m.store(r.Store), m.readable(r)
	if s == nil || len(wants) == 0 {
		return nil, 0
	}
	from := max(r.From, 1)
	if first := s.since(r.Since); first > from {
		from = first
	}
	for work := 0; from <= r.Until; {
		if work >= browseWork || len(found) == batches {
			return found, from
		}
		first, ok := nextWanted(wants, from)
		work += len(wants)
		if !ok || first > r.Until {
			break
		}
		b, ok := s.index.get(first)
		if !ok {
			break // the state is damaged; Loaded refuses such a state
		}
		f := Found{Batch: b.place(), Runs: wantedRuns(wants, first, min(b.last(), r.Until))}
		work += len(f.Runs)
		if b.stamp >= r.Since {
			if d := m.byID[r.Durable]; d != nil && (Durable{d}).Counted() {
				work += f.count(Durable{d})
			}
			found = append(found, f)
		}
		from = b.last() + 1
	}
	return found, 0
}

// count adds the delivery counts, and returns how many messages it looked at.
func (f *Found) count(d Durable) (looked int) {
	for _, r := range f.Runs {
		for id := r.First; id <= r.Last; id++ {
			if ended, possible := d.Counts(id); ended+possible > 0 {
				f.Counts = append(f.Counts, Count{id, ended, possible})
			}
			looked++
		}
	}
	return looked
}

// wanting returns the pending messages of all durables of a store. A saved state and a compaction must keep these.
func (m *Machine) wanting(s *storeState) (wants []*durable.Pending) {
	for _, d := range m.durablesIn(s.id) {
		if d.pending.Len() > 0 {
			wants = append(wants, &d.pending)
		}
	}
	return wants
}

// readable returns the pending messages of the durables that a reader asks about.
func (m *Machine) readable(r Reading) (wants []*durable.Pending) {
	list := m.durablesIn(r.Store)
	if at, ok := findDurable(list, r.Durable); ok {
		list = list[at : at+1]
	} else if r.Durable != 0 {
		return nil
	}
	skipsPuts := r.Durable == 0 && m.level >= LevelSafe
	for _, d := range list {
		if skipsPuts && d.independent {
			continue
		}
		if d.pending.Len() > 0 {
			wants = append(wants, &d.pending)
		}
	}
	return wants
}

// nextWanted returns the first id at or above from that is in one of the sets.
func nextWanted(wants []*durable.Pending, from message.ID) (first message.ID, ok bool) {
	for _, p := range wants {
		if id, _, there := p.NextRun(from); there && (!ok || id < first) {
			first, ok = id, true
			if id == from {
				break
			}
		}
	}
	return first, ok
}

// wantedRuns returns the ids in [first, last] that are in one of the sets, as runs.
func wantedRuns(wants []*durable.Pending, first, last message.ID) (runs []Range) {
	for _, p := range wants {
		p.Runs(first, last, func(id message.ID, n uint64) bool {
			runs = append(runs, Range{id, id + message.ID(n) - 1})
			return true
		})
		if len(runs) > 0 && runs[len(runs)-1] == (Range{first, last}) {
			return []Range{{first, last}} // usually some durable wants all of a batch
		}
	}
	slices.SortFunc(runs, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	joined := runs[:0]
	for _, r := range runs {
		if n := len(joined); n > 0 && r.First <= joined[n-1].Last+1 {
			joined[n-1].Last = max(joined[n-1].Last, r.Last)
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

// since returns the first id of the page that has the first batch with a stamp of at least t,
// or of a page before it.
func (s *storeState) since(t int64) message.ID {
	x := &s.index
	if t <= 0 || len(x.pages) == 0 {
		return 0
	}
	end := s.sorted(t)
	page, _ := slices.BinarySearchFunc(x.pages, t, func(p *indexPage, t int64) int {
		x.open(p)
		if b := &p.batches[0]; b.stamp < t && b.first < end {
			return -1
		}
		return 1
	})
	page = max(page-1, 0) // the batch may be in the page before
	x.open(x.pages[page])
	return x.pages[page].batches[0].first
}

// place returns where the batch is, as the machine's users see it.
func (b *batch) place() Batch {
	at := Batch{First: b.first, Count: b.count, Index: b.entry, Offset: b.offset, Bytes: b.size(), Stamp: b.stamp}
	if b.kept > 0 {
		at.Published = b.bytes
	}
	return at
}
