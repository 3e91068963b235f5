package store

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// Bodies returns the data of a log entry, as the cluster's log keeps it. The data is
// valid until the next call.
type Bodies func(entry uint64) ([]byte, error)

// Summary returns the summary that a saved state of these stores has in its manifest;
// without names, of all stores. Its hash is the state hash. Unlike [Machine.Hash], the
// state hash does not depend on log positions, on compaction, or on ids that the realm assigned.
// Summary reads the whole state, but not the bodies of messages.
func (m *Machine) Summary(stores ...string) (statefile.Summary, error) {
	t := statefile.NewTally(m.session)
	err := m.walk(stores, m.level, m.breathing(0, func(r statefile.Record, _ *batch) error { return t.Put(settled(r)) }))
	return t.Summary(), err
}

// Breathe makes Summary and Save call f every few records. f can sleep to slow them
// down, and its error ends them. It gets the number of messages written and the total;
// both are 0 as long as the total is not known.
func (m *Machine) Breathe(f func(written, total uint64) error) { m.breathe = f }

// breathEvery is the number of records between two calls of f: a fraction of a
// millisecond of work.
const breathEvery = 256

// Save writes the state of these stores; without names, of all stores. It takes
// cluster, epoch, definition and any term from about, and returns the manifest that it wrote. The
// machine must not change meanwhile.
func (m *Machine) Save(out io.Writer, about statefile.Manifest, bodies Bodies, stores ...string) (*statefile.Manifest, statefile.Totals, error) {
	var totals statefile.Totals
	var err error
	about.Revision, about.Applied, about.Time, about.Extended = m.revision, m.applied, m.time, m.extended
	about.Term = cmp.Or(about.Term, m.term)
	about.Level = uint32(m.level)
	if about.Summary, err = m.Summary(stores...); err != nil {
		return nil, totals, err
	}
	m.describe(&about)
	w, err := statefile.NewWriter(out, &about)
	if err != nil {
		return nil, totals, err
	}
	var entry uint64 // the entry that data belongs to
	var data []byte
	var of *storeState // the store that wants belongs to
	var wants []*durable.Pending
	sorted, _, _ := m.chosen(stores) // Summary has reported an error
	_, messages, _, _ := about.Totals()
	err = m.walk(stores, m.level, m.breathing(messages, func(r statefile.Record, at *batch) error {
		if b, ok := r.(*statefile.Batch); ok {
			if at.entry != entry {
				if data, err = bodies(at.entry); err != nil {
					return fmt.Errorf("store: saving batch %v of entry %d: %w", at.first, at.entry, err)
				}
				entry = at.entry
			}
			if s := sorted[b.Store]; s != of {
				of, wants = s, m.wanting(s)
			}
			if err := m.fill(b, at, m.wanted(of, at, wants), data); err != nil {
				return fmt.Errorf("store: saving batch %v of entry %d: %w", at.first, at.entry, err)
			}
		}
		return w.Put(settled(r))
	}))
	if err != nil {
		return nil, totals, err
	}
	totals, err = w.Close()
	return &about, totals, err
}

// fill gives the record of b its bytes, without the content of messages that no durable wants. Below
// LevelCompact the batch must keep its length. Zeros then fill it, which the file compresses.
func (m *Machine) fill(r *statefile.Batch, b *batch, wanted []Range, entry []byte) (err error) {
	f := Found{Batch: b.place(), Runs: wanted}
	if r.Bytes, err = f.in(entry); err != nil || slices.Equal(f.Runs, []Range{{b.first, b.last()}}) {
		return err
	}
	kept := f.positions()
	if m.level < LevelCompact {
		r.Bytes, err = message.AppendBlanked(nil, r.Bytes, kept)
	} else if r.Kept = uint32(len(kept)); r.Kept != b.kept {
		r.Bytes, err = message.AppendHollow(nil, r.Bytes, kept)
	}
	return err
}

// settled returns a record in the form in which it is saved. It resets the attempts of
// sessions, which belong to the streams of this cluster: a publisher that continues its
// session after a load opens a new stream. Without this, the files of a cluster's
// services could differ, because attempts change even while the cluster is suspended.
func settled(r statefile.Record) statefile.Record {
	if x, ok := r.(*statefile.Session); ok {
		x.Attempt, x.Closed = 1, false
	}
	return r
}

// walk yields the records of these stores in the order and form of a saved state of a level. For a batch,
// at is its place in the log. The records are reused after yield returns.
func (m *Machine) walk(names []string, level Level, yield func(r statefile.Record, at *batch) error) error {
	stores, durables, err := m.chosen(names)
	at := make(map[uint64]uint32, len(stores)) // position, by id
	for i, s := range stores {
		at[s.id] = uint32(i)
	}
	for i := 0; i < len(stores) && err == nil; i++ {
		s := stores[i]
		err = yield(&statefile.Store{Name: s.spec.name, Epoch: s.epoch, Counter: s.counter}, nil)
	}
	for i := 0; i < len(durables) && err == nil; i++ {
		d := durables[i]
		err = yield(d.saved(at[d.store.id], m.suspended), nil)
	}
	for i := 0; i < len(durables) && err == nil; i++ {
		err = durables[i].walkPending(uint32(i), yield)
	}
	for i := 0; i < len(durables) && err == nil; i++ {
		err = durables[i].walkCounts(uint32(i), yield)
	}
	for x := m.sessions.first; x != nil && err == nil; x = x.next {
		if i, ok := at[x.store]; ok {
			err = yield(x.saved(i, m.running, level), nil)
		}
	}
	for i := 0; i < len(stores) && err == nil; i++ {
		var r statefile.Batch
		err = m.eachBatch(stores[i], func(b *batch) error {
			r = statefile.Batch{Store: uint32(i), First: b.first, Count: b.count, Stamp: b.stamp, Len: b.bytes}
			return yield(&r, b)
		})
	}
	for i := 0; i < len(stores) && err == nil; i++ {
		err = m.walkExtensions(&statefile.Page{Owner: uint32(i)}, stores[i].id, stores[i].ext.each, yield)
	}
	for i := 0; i < len(durables) && err == nil; i++ {
		err = m.walkExtensions(&statefile.Page{Durable: true, Owner: uint32(i)}, durables[i].id, durables[i].savedExtensions(m.suspended), yield)
	}
	return err
}

// walkExtensions yields the pages of an owner's extensions. r has its position in the saved state.
func (m *Machine) walkExtensions(r *statefile.Page, owner uint64, each func(func(byte, extension)), yield func(statefile.Record, *batch) error) (err error) {
	each(func(kind byte, p extension) {
		if err == nil && m.outline.lacks(kind, owner) {
			err = m.outline.read(kind, owner, func(page uint64, value []byte) error {
				r.Kind, r.Number, r.Value = kind, page, append(r.Value[:0], value...)
				return yield(r, nil)
			})
			return
		}
		for _, page := range pagesOf(p) {
			if err != nil {
				return
			}
			r.Kind, r.Number = kind, page
			switch x := p.(type) {
			case *clock:
				r.Value = x.appendTo(r.Value[:0], m.running+x.shift) // the present time, because R differs where the state is loaded
			case *branches:
				r.Value = x.appendTo(r.Value[:0], 0) // each load of the file continues in a branch of its own
			default:
				r.Value, _ = p.AppendPage(r.Value[:0], page)
			}
			err = yield(r, nil)
		}
	})
	return err
}

// breathing wraps yield with calls of the function that Breathe has set. total is the
// number of messages, or 0 if yield does not write them.
func (m *Machine) breathing(total uint64, yield func(statefile.Record, *batch) error) func(statefile.Record, *batch) error {
	if m.breathe == nil {
		return yield
	}
	var records int
	var written uint64
	return func(r statefile.Record, at *batch) error {
		if records++; records%breathEvery == 0 {
			if err := m.breathe(written, total); err != nil {
				return err
			}
		}
		if b, ok := r.(*statefile.Batch); ok && total > 0 {
			written += uint64(b.Count)
		}
		return yield(r, at)
	}
}

// chosen returns the stores with these names, or all if there are no names, and their
// durables. Both are in the order of a saved state.
func (m *Machine) chosen(names []string) (stores []*storeState, durables []*durableState, err error) {
	for _, name := range names {
		if _, ok := m.StoreByName(name); !ok {
			return nil, nil, fmt.Errorf("store: there is no store %q to save", name)
		}
	}
	for _, s := range m.stores {
		if len(names) == 0 || slices.Contains(names, s.spec.name) {
			stores = append(stores, s)
		}
	}
	slices.SortFunc(stores, func(a, b *storeState) int { return cmp.Compare(a.spec.name, b.spec.name) })
	for _, d := range m.durables {
		if len(names) == 0 || slices.Contains(names, d.store.spec.name) {
			durables = append(durables, d)
		}
	}
	slices.SortFunc(durables, func(a, b *durableState) int {
		return cmp.Or(cmp.Compare(a.store.spec.name, b.store.spec.name), cmp.Compare(a.name, b.name))
	})
	return stores, durables, nil
}

// saved returns the record of d. A suspension has given subscribers time to settle their
// messages. So a state that is saved during it counts no open delivery.
func (d *durableState) saved(store uint32, suspended bool) *statefile.Durable {
	marks := d.marks.Clone()
	if at, ok := d.handed(); ok && !suspended && !d.ranked() {
		marks.Add(at)
	}
	return &statefile.Durable{
		Store: store, Name: d.name, Kind: d.options.Kind, Matcher: d.options.Matcher, Prefetch: d.options.Prefetch,
		Dynamic: d.dynamic, Template: d.template, Watermark: d.watermark, Matched: d.matched, Acked: d.acked,
		Attachments: d.number, Attachment: [3]uint64{d.attach.Number, d.attach.Process, d.attach.Nonce},
		Marks: marks.AppendTo(nil),
	}
}

func (d *durableState) walkPending(at uint32, yield func(statefile.Record, *batch) error) (err error) {
	r := statefile.Pending{Durable: at}
	d.pending.Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
		if r.Runs = append(r.Runs, statefile.Run{First: first, N: n}); len(r.Runs) == statefile.MaxRuns {
			err = yield(&r, nil)
			r.Runs = r.Runs[:0]
		}
		return err == nil
	})
	if len(r.Runs) > 0 && err == nil {
		err = yield(&r, nil)
	}
	return err
}

func (d *durableState) walkCounts(at uint32, yield func(statefile.Record, *batch) error) (err error) {
	r := statefile.Counts{Durable: at}
	d.counts.Each(func(id message.ID, ended uint32) {
		if err != nil {
			return
		}
		if r.Ended = append(r.Ended, statefile.Ended{ID: id, Times: ended}); len(r.Ended) == statefile.MaxRuns {
			err = yield(&r, nil)
			r.Ended = r.Ended[:0]
		}
	})
	if len(r.Ended) > 0 && err == nil {
		err = yield(&r, nil)
	}
	return err
}

func (x *session) saved(store uint32, now int64, level Level) *statefile.Session {
	r := &statefile.Session{ID: x.id, Store: store, Last: x.last, Attempt: x.attempt, Closed: x.closed, Idle: now - x.active}
	for n := len(x.outcomes); n > 0; n-- {
		o := &x.outcomes[(x.last-uint64(n))%maxOutcomes]
		saved := statefile.Outcome{First: o.first, Count: o.count, Interested: o.interested, Sum: o.sum}
		if level >= LevelRepeats && o.posts != noPosts { // without batches, no session could recognize the repeat
			saved.Refused, saved.Posts = uint8(o.refused), string(o.posts)
		}
		r.Outcomes = append(r.Outcomes, saved)
	}
	return r
}
