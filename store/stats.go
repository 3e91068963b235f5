package store

import (
	"math"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Unused returns for how long the durable has had no subscriber, as far as the state says, in
// nanoseconds. Only durables with a time to live know it.
func (v Durable) Unused(m *Machine) int64 {
	if v.d.ext == nil || v.d.rules.GetDurableTtl() == 0 || v.d.store.ext == nil {
		return 0
	}
	return max(0, m.now(v.d.store)-v.d.ext.record.used)
}

// sizeWork bounds the batches of which [Machine.Size] adds up the bytes. It takes a fraction of a
// millisecond.
const sizeWork = 4096

// Size returns how many bytes the pending messages of a durable have, as its byte_limit counts them. For many batches, that is an
// estimate from the first of them.
func (m *Machine) Size(v Durable) (bytes uint64) {
	each := (*batch).share
	if v.d.rules.GetByteLimit() > 0 {
		each = v.d.weightOf
	}
	return v.d.store.sizeOf(&v.d.pending, sizeWork, each)
}

// sizeOf returns the bytes of some stored messages. It weighs at most so many batches, and estimates the rest.
func (s *storeState) sizeOf(ids *durable.Pending, batches int, each func(*batch) uint64) (bytes uint64) {
	id, counted := ids.Floor(), uint64(0)
	for range batches {
		if id == 0 {
			return bytes
		}
		b, ok := s.index.get(id)
		if !ok {
			return bytes // Loaded refuses a state with such damage
		}
		n := ids.Count(id, b.last())
		bytes, counted = bytes+n*each(b), counted+n
		if id, _, ok = ids.NextRun(b.last() + 1); !ok {
			return bytes
		}
	}
	return uint64(float64(bytes) / float64(counted) * float64(ids.Len()))
}

// Totals describes a store in lists. It does not name the durables, of which there may be many.
type Totals struct {
	ID       uint64
	Name     string
	Messages uint64 // accounted
	Bytes    uint64 // accounted
	Retained uint64 // messages that the store keeps, wanted or not
	FirstID  message.ID
	LastID   message.ID
	Durables uint64
	Dynamic  uint64 // of these
	Pending  uint64 // sum over the durables
}

// Totals describes every store, ascending by id.
func (m *Machine) Totals() []Totals {
	out := make([]Totals, len(m.stores))
	at := make(map[*storeState]*Totals, len(m.stores))
	for i, s := range m.stores {
		out[i] = Totals{ID: s.id, Name: s.spec.name, Messages: s.messages, Bytes: s.bytes, LastID: s.newest(), Dynamic: uint64(s.dynamic)}
		at[s] = &out[i]
	}
	for _, d := range m.durables {
		t, n := at[d.store], d.pending.Len()
		if first := d.pending.Floor(); n > 0 && (t.FirstID == 0 || first < t.FirstID) {
			t.FirstID = first
		}
		if d.retains() {
			t.Retained = n
		} else if !d.internal() {
			t.Durables, t.Pending = t.Durables+1, t.Pending+n
		}
	}
	return out
}

// StoreStats is what status shows of a store.
type StoreStats struct {
	ID       uint64
	Name     string
	Messages uint64     // accounted: see the package comment
	Bytes    uint64     // accounted
	FirstID  message.ID // lowest pending in any durable, 0 if none
	LastID   message.ID // last given, 0 if none
	Batches  int        // in the index
	Retained uint64     // messages that the store keeps, wanted or not
	Durables []DurableStats
}

// DurableStats is what status shows of a durable.
type DurableStats struct {
	ID        uint64
	Name      string
	Kind      durable.Kind
	Matcher   string
	Dynamic   bool
	Template  string
	Pending   uint64
	Matched   uint64 // messages it wanted, ever
	Acked     uint64 // messages that were settled, ever
	FirstID   message.ID
	Watermark message.ID
	Dropped   map[Why]uint64 // messages that were settled without an acknowledgement; Acked includes them
}

// Stats describes every store, ascending by id.
func (m *Machine) Stats() []StoreStats {
	var v Survey
	m.Survey(&v, math.MaxInt, func(*DurableStats) {})
	return v.Stores
}

// Survey is the result of [Machine.Stats] while it is collected in pieces. Commands may be applied
// between them. The zero value begins with the first store.
type Survey struct {
	Stores  []StoreStats
	store   uint64 // the lowest id of a store that is not complete
	durable uint64 // the lowest id of its durables that are not described
}

// Survey describes up to most further stores and durables, and reports whether v is complete. It calls
// each with every durable that it adds.
func (m *Machine) Survey(v *Survey, most int, each func(*DurableStats)) (complete bool) {
	from, _ := findStore(m.stores, v.store)
	for _, s := range m.stores[from:] {
		if n := len(v.Stores); n == 0 || v.Stores[n-1].ID != s.id {
			if most--; most < 0 {
				return false
			}
			v.Stores, v.store, v.durable = append(v.Stores, s.stats()), s.id, 0
		}
		st := &v.Stores[len(v.Stores)-1]
		st.LastID = s.newest() // FirstID must not pass it
		next, _ := findDurable(s.durables, v.durable)
		for _, d := range s.durables[next:] {
			if most--; most < 0 {
				return false
			}
			v.durable = d.id + 1
			if id := d.pending.Floor(); id != 0 && (st.FirstID == 0 || id < st.FirstID) {
				st.FirstID = id
			}
			if d.retains() {
				st.Retained = d.pending.Len()
			}
			if d.internal() {
				continue
			}
			st.Durables = append(st.Durables, d.stats())
			each(&st.Durables[len(st.Durables)-1])
		}
	}
	return true
}

// stats describes the store without its durables and ids.
func (s *storeState) stats() StoreStats {
	st := StoreStats{ID: s.id, Name: s.spec.name, Messages: s.messages, Bytes: s.bytes}
	for _, p := range s.index.pages {
		st.Batches += p.len()
	}
	return st
}

func (d *durableState) stats() DurableStats {
	ds := DurableStats{
		ID: d.id, Name: d.name, Kind: d.options.Kind, Matcher: d.options.Matcher, Dynamic: d.dynamic, Template: d.template,
		Pending: d.pending.Len(), Matched: d.matched, Acked: d.acked, FirstID: d.pending.Floor(), Watermark: d.watermark,
	}
	for why := range Why(whys) {
		if n := (Durable{d}).Dropped(why); n > 0 {
			if ds.Dropped == nil {
				ds.Dropped = make(map[Why]uint64)
			}
			ds.Dropped[why] = n
		}
	}
	return ds
}
