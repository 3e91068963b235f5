package service

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// Flow describes the messages of one durable, or of all durables of a store. Only a leader knows
// Unacked, Subscribers and Credit.
type Flow struct {
	store.Tally
	// These four leave out last-value and map durables: their messages are values, not a backlog.
	Pending   uint64
	OldestAge int64  // nanoseconds since the first pending message was published
	Delayed   uint64 // of Pending: they wait for their time
	OldestDue int64  // the longest time for which one of the others has been due, in nanoseconds

	Unacked     uint64
	Subscribers uint64
	Credit      uint64 // messages that the subscribers and the waiting takes can get
}

// StoreFlow describes a store.
type StoreFlow struct {
	ID                        uint64
	Name                      string
	Messages, Bytes           uint64
	EverUnwanted              uint64 // under all leaders; see store.Machine.Unwanted
	Evicted                   uint64 // the same; see store.Machine.Evicted
	SpareMessages, SpareBytes uint64 // see store.Machine.Spare
	Flow
	DurableCount uint64
	Durables     []DurableFlow // the chosen ones, in the order of the choice

	ChosenKeys, AutomaticKeys uint64 // publish keys
}

// DurableFlow describes a durable.
type DurableFlow struct {
	Name    string
	Kind    durable.Kind
	Ordered bool // by key
	Stuck   Stuck
	Flow
}

// Choice says which durables Flows lists.
type Choice struct {
	Store string // only this store; empty for all
	// Most bounds the durables of each store, and Total those of all stores together.
	Most, Total int
	// Busiest prefers durables with many pending messages and recent deliveries. Otherwise the
	// durables of the definition come first and then the oldest, so that the choice seldom changes.
	Busiest bool
	// Sum describes all stores as one, which has no name and does not count its durables. It overrides the rest.
	Sum bool
}

// Flows describes the stores, ascending by id. It passes once over all durables, and its
// result is bounded by the choice.
func (s *Core) Flows(c Choice, now cluster.Now) []StoreFlow {
	if c.Sum {
		return []StoreFlow{s.sum(now)}
	}
	var all []*surveyed
	byID := map[uint64]*surveyed{}
	s.Machine.Stores(func(st store.Store) bool {
		if c.Store == "" || c.Store == st.Name() {
			v := &surveyed{store: st, StoreFlow: StoreFlow{ID: st.ID(), Name: st.Name(), Flow: Flow{Tally: st.Tally()}}}
			v.Messages, v.Bytes = st.Size()
			v.EverUnwanted, v.Evicted = s.Machine.Unwanted(st, ""), s.Machine.Evicted(st)
			v.SpareMessages, v.SpareBytes = s.Machine.Spare(st)
			v.ChosenKeys, v.AutomaticKeys = uint64(st.PublishKeys()), uint64(st.AutomaticKeys())
			all, byID[st.ID()] = append(all, v), v
		}
		return true
	})
	s.Machine.Durables(0, func(d store.Durable) bool {
		if v := byID[d.Store()]; v != nil && !d.Internal() {
			v.DurableCount++
			s.addFlow(&v.Flow, &v.oldest, d)
			if c.Busiest {
				v.consider(ranked{d, backlog(d) + d.Recent(now.Wall)}, c.Most)
			} else if len(v.candidates) < c.Most {
				v.candidates = append(v.candidates, ranked{d, 0})
			}
		}
		return true
	})
	shareOut(all, c.Most, c.Total)
	flows := make([]StoreFlow, len(all))
	for i, v := range all {
		v.date(v.store, v.oldest, now)
		for _, d := range v.candidates {
			f := DurableFlow{Name: d.Name(), Kind: d.Kind(), Flow: s.FlowOf(v.store, d.Durable, now)}
			f.Tally = d.Tally()
			_, f.Ordered = orderOf(d.Durable)
			f.Stuck = s.Stuck(d.ID())
			v.Durables = append(v.Durables, f)
		}
		flows[i] = v.StoreFlow
	}
	return flows
}

// Walk describes each store, after its durables if ofDurable is not nil. Unlike Flows, it needs no memory
// for them. The flows have no tally, and are valid only during the call that gets them.
func (s *Core) Walk(now cluster.Now, ofStore func(store.Store, *Flow), ofDurable func(store.Store, store.Durable, *Flow)) {
	var all, one Flow
	s.Machine.Stores(func(st store.Store) bool {
		var o oldest
		all = Flow{}
		s.Machine.Durables(st.ID(), func(d store.Durable) bool {
			if d.Internal() {
				return true
			}
			if s.addFlow(&all, &o, d); ofDurable != nil {
				one = s.FlowOf(st, d, now)
				ofDurable(st, d, &one)
			}
			return true
		})
		all.date(st, o, now)
		ofStore(st, &all)
		return true
	})
}

// FlowOf describes a durable of a store, without its tally.
func (s *Core) FlowOf(st store.Store, d store.Durable, now cluster.Now) (f Flow) {
	var o oldest
	s.addFlow(&f, &o, d)
	f.date(st, o, now)
	return f
}

// sum describes all stores as one.
func (s *Core) sum(now cluster.Now) (total StoreFlow) {
	s.Walk(now, func(st store.Store, f *Flow) {
		one := StoreFlow{Flow: *f}
		one.Tally = st.Tally()
		one.Messages, one.Bytes = st.Size()
		total.Add(&one, true)
	}, nil)
	return total
}

// surveyed is a store while Flows passes over the durables.
type surveyed struct {
	StoreFlow
	store      store.Store
	oldest     oldest // of all durables
	candidates []ranked
}

type ranked struct {
	store.Durable
	score uint64
}

// consider adds a candidate, and keeps at least the best most of them.
func (v *surveyed) consider(c ranked, most int) {
	if most == 0 {
		return
	}
	if v.candidates = append(v.candidates, c); len(v.candidates) >= 2*most {
		v.keep(most)
	}
}

// keep keeps the best n candidates. Of equal ones, it prefers the lower id.
func (v *surveyed) keep(n int) {
	slices.SortFunc(v.candidates, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.ID(), b.ID()))
	})
	v.candidates = v.candidates[:min(n, len(v.candidates))]
}

// shareOut leaves each store its best candidates. Stores with few durables keep them all, and the
// others get equal parts of the rest.
func shareOut(stores []*surveyed, most, total int) {
	stores = slices.Clone(stores)
	slices.SortStableFunc(stores, func(a, b *surveyed) int { return cmp.Compare(len(a.candidates), len(b.candidates)) })
	for i, v := range stores {
		v.keep(min(most, total/(len(stores)-i)))
		total -= len(v.candidates)
	}
}

// oldest has what the ages of a Flow count from. 0 means that there is no such message.
type oldest struct {
	pending message.ID
	due     message.ID // see store.Backlog
	since   int64
}

// least returns the lesser of two values. It ignores a value of 0.
func least[T message.ID | int64](a, b T) T {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// date sets the ages.
func (f *Flow) date(st store.Store, o oldest, now cluster.Now) {
	f.OldestAge, f.OldestDue = age(st, o.pending, now), age(st, o.due, now)
	if o.since != 0 {
		f.OldestDue = max(f.OldestDue, now.Wall-o.since, 1)
	}
}

// addFlow adds the present state of a durable to f and o.
func (s *Core) addFlow(f *Flow, o *oldest, d store.Durable) {
	if t := s.durables[d.ID()]; t != nil {
		f.Unacked += t.d.Held().Held
		f.Subscribers += t.users()
		f.Credit += t.taking.credit
		for _, id := range t.subs {
			f.Credit += t.d.Allowed(id)
		}
	}
	n := backlog(d)
	if n == 0 {
		return
	}
	b := d.Backlog()
	f.Pending += n
	f.Delayed += b.Delayed
	*o = oldest{least(o.pending, d.Pending().Floor()), least(o.due, b.First), least(o.since, b.Since)}
}

func backlog(d store.Durable) uint64 {
	if d.Kind().Keyed() {
		return 0
	}
	return d.Pending().Len()
}

func age(st store.Store, id message.ID, now cluster.Now) int64 {
	if id == 0 {
		return 0
	}
	if stamp := st.Stamp(id); stamp != 0 {
		return max(now.Wall-stamp, 0)
	}
	return 0
}

// Add adds the tally of another store to f. With present, it also adds what that store holds now.
func (f *StoreFlow) Add(other *StoreFlow, present bool) {
	f.Published += other.Published
	f.PublishedBytes += other.PublishedBytes
	f.Unwanted += other.Unwanted
	f.UnwantedFromLinks += other.UnwantedFromLinks
	f.Delivered += other.Delivered
	f.Redelivered += other.Redelivered
	f.Acknowledged += other.Acknowledged
	for why, n := range other.Dropped {
		f.Dropped[why] += n
	}
	if !present {
		return
	}
	f.Messages += other.Messages
	f.Bytes += other.Bytes
	f.EverUnwanted += other.EverUnwanted
	f.Evicted += other.Evicted
	f.SpareMessages += other.SpareMessages
	f.SpareBytes += other.SpareBytes
	f.ChosenKeys, f.AutomaticKeys = f.ChosenKeys+other.ChosenKeys, f.AutomaticKeys+other.AutomaticKeys
	f.DurableCount += other.DurableCount
	f.Pending += other.Pending
	f.OldestAge = max(f.OldestAge, other.OldestAge)
	f.Delayed += other.Delayed
	f.OldestDue = max(f.OldestDue, other.OldestDue)
	f.Unacked += other.Unacked
	f.Subscribers += other.Subscribers
	f.Credit += other.Credit
}
