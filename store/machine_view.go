package store

import (
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// Views let the leader's server look into the machine. They are small values: use them
// at once, on the goroutine of the machine, and get new ones after the next Apply.

// Attachment is the subscriber that holds a standard durable. Number is 0 if there is
// none.
type Attachment struct {
	Number  uint64 // of the attachment, rising
	Process uint64
	Nonce   uint64
}

// Template is what a definition offers for durables that subscribers create.
type Template struct {
	Name     string
	Kind     durable.Kind
	Prefetch uint32
}

// Store is a view of a store.
type Store struct{ s *storeState }

// Store returns the store with an id.
func (m *Machine) Store(id uint64) (Store, bool) {
	s := m.store(id)
	return Store{s}, s != nil
}

// StoreByName returns the store with a name.
func (m *Machine) StoreByName(name string) (Store, bool) {
	if m.named == nil {
		m.named = make(map[string]*storeState, len(m.stores))
		for _, s := range m.stores {
			m.named[s.spec.name] = s
		}
	}
	s := m.named[name]
	return Store{s}, s != nil
}

// Stores yields every store, ascending by id, until yield returns false.
func (m *Machine) Stores(yield func(Store) bool) {
	for _, s := range m.stores {
		if !yield(Store{s}) {
			return
		}
	}
}

// ID returns the store's id.
func (v Store) ID() uint64 { return v.s.id }

// Name returns the store's name.
func (v Store) Name() string { return v.s.spec.name }

// Epoch returns the epoch of the ids that the store assigns.
func (v Store) Epoch() uint16 { return v.s.epoch }

// LastID returns the last assigned id, 0 if there is none. In an epoch without ids it returns the id
// before the first one.
func (v Store) LastID() message.ID { return v.s.last() }

// Untouched reports whether the store was never used: nothing was published to it, and
// no subscriber created a durable there. A saved state can then be loaded into it.
func (v Store) Untouched() bool { return v.s.untouched() }

// Misfit returns why the store's definition does not allow a saved durable at a level, or "" if it
// does.
func (v Store) Misfit(d *statefile.Durable, level Level) string {
	return v.s.misfit(d.Name, d.Dynamic, d.Kind, d.Matcher, level)
}

// Durable is a view of a durable.
type Durable struct{ d *durableState }

// Durable returns the durable with an id.
func (m *Machine) Durable(id uint64) (Durable, bool) {
	d := m.byID[id]
	return Durable{d}, d != nil
}

// DurableByName returns the durable of a store with a name.
func (m *Machine) DurableByName(store uint64, name string) (Durable, bool) {
	s := m.store(store)
	if s == nil {
		return Durable{}, false
	}
	d := s.names[name]
	if d != nil && d.internal() {
		return Durable{}, false
	}
	return Durable{d}, d != nil
}

// Durables yields the durables of a store, all stores if it is 0, ascending by
// id, until yield returns false.
func (m *Machine) Durables(store uint64, yield func(Durable) bool) {
	list := m.durables
	if store != 0 {
		list = m.durablesIn(store)
	}
	for _, d := range list {
		if !yield(Durable{d}) {
			return
		}
	}
}

// durablesIn returns the durables of the store with an id. They are not to be changed.
func (m *Machine) durablesIn(store uint64) []*durableState {
	if s := m.store(store); s != nil {
		return s.durables
	}
	return nil
}

// ID returns the durable's id; that of a dynamic one has its highest bit set.
func (v Durable) ID() uint64 { return v.d.id }

// Store returns the id of the durable's store.
func (v Durable) Store() uint64 { return v.d.store.id }

// Name returns the durable's name, unique in its store.
func (v Durable) Name() string { return v.d.name }

// Kind returns the durable's kind.
func (v Durable) Kind() durable.Kind { return v.d.options.Kind }

// Matcher returns the canonical text of the matcher, "" for every message.
func (v Durable) Matcher() string { return v.d.options.Matcher }

// Prefetch returns how many unacknowledged messages one subscriber may hold.
func (v Durable) Prefetch() uint32 { return v.d.options.Prefetch }

// Dynamic reports whether a subscriber created the durable.
func (v Durable) Dynamic() bool { return v.d.dynamic }

// Template returns the name of the template a dynamic durable came from.
func (v Durable) Template() string { return v.d.template }

// Pending returns the pending messages. Only read it, with Len, Floor, Contains,
// NextRun and Runs.
func (v Durable) Pending() *durable.Pending { return &v.d.pending }

// Watermark returns the id above which no leader has delivered anything.
func (v Durable) Watermark() message.ID { return v.d.watermark }

// Limit returns the id above which the present leader delivers nothing: the watermark,
// or 0 until the leader has announced that it delivers. So a durable without
// subscribers counts no deliveries, however often the leader changes.
func (v Durable) Limit() message.ID {
	if !v.d.handing {
		return 0
	}
	return min(v.d.watermark, v.Complete())
}

// Counts returns how many deliveries of a message have ended without an
// acknowledgement, and how many more may have happened under earlier leaders.
func (v Durable) Counts(id message.ID) (ended, possible uint32) {
	return v.d.counts.Get(id), v.d.marks.Count(id) + v.d.rankMarks(id)
}

// Counted reports whether any pending message may have a count above 0.
func (v Durable) Counted() bool {
	return !v.d.counts.Empty() || !v.d.marks.Empty() || v.d.ranksMarked()
}

// Attachment returns who holds a standard durable.
func (v Durable) Attachment() Attachment { return v.d.attach }

// Session is what a store remembers of a publisher.
type Session struct {
	Store   uint64
	Last    uint64 // last sequence accepted
	Attempt uint32 // current
	Closed  bool   // a batch of the current attempt was rejected: continue under the next attempt
}

// Session returns a publisher session.
func (m *Machine) Session(id uint64) (Session, bool) {
	x := m.sessions.byID[id]
	if x == nil {
		return Session{}, false
	}
	return Session{Store: x.store, Last: x.last, Attempt: x.attempt, Closed: x.closed}, true
}

// Sessions returns how many publisher sessions there are.
func (m *Machine) Sessions() int { return len(m.sessions.byID) }

// Batch is the place of a stored batch. Compaction may move the batch, and the log then frees this
// place. At a later place, only the messages that are pending at that time have their content.
type Batch struct {
	First  message.ID
	Count  uint32
	Index  uint64 // of the log entry
	Offset uint32 // of the batch's bytes in the entry's data
	Bytes  uint32
	Stamp  int64 // T of publishing, nanoseconds since 1970

	Published uint32 // the bytes that a compacted batch had at first; 0 for all others
}

// Last returns the id of the last message.
func (b *Batch) Last() message.ID { return b.First + message.ID(b.Count) - 1 }

// Batch returns the batch that holds a message. It exists as long as one of its
// messages is pending in some durable.
func (m *Machine) Batch(store uint64, id message.ID) (Batch, bool) {
	s := m.store(store)
	if s == nil {
		return Batch{}, false
	}
	b, ok := s.index.get(id)
	if !ok {
		return Batch{}, false
	}
	return b.place(), true
}

// Matched returns how many messages the durable ever wanted.
func (v Durable) Matched() uint64 { return v.d.matched }

// Acked returns how many of these were settled, for whatever reason.
func (v Durable) Acked() uint64 { return v.d.acked }

// Complete returns the id up to which a replay adds no more pending messages.
func (v Durable) Complete() message.ID {
	if v.d.replaying() {
		return v.d.ext.record.replay.next - 1
	}
	return ^message.ID(0)
}

// Failed returns the first message from first to last of which n or more deliveries have
// failed. n is at least 1.
func (v Durable) Failed(first, last message.ID, n uint32) (message.ID, bool) {
	return v.d.counts.Find(first, last, n)
}

// Failing returns the durables that have messages with as many failed deliveries as their
// rules allow.
func (m *Machine) Failing() (ids []uint64) {
	for _, d := range m.durables {
		if n := d.rules.GetMaxDeliveries(); n > 0 {
			if _, ok := d.counts.Find(0, ^message.ID(0), n); ok {
				ids = append(ids, d.id)
			}
		}
	}
	return ids
}
