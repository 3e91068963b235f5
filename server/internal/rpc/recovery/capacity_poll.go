package recovery

import (
	"context"
	"maps"
	"math"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// capacityRequest asks for the limits of stores. It may also ask for the values of keys in a durable, or for the last numbers of series.
type capacityRequest struct {
	Stores  []string `json:"stores"`
	Durable string   `json:"durable"`
	Keys    [][]byte `json:"keys"`

	Series []uint64            `json:"series"`
	Paths  map[string]linkPath `json:"trails"` // by store: the stores that the series pass before it
}

// storeCapacity has the limits and backlogs of a store, as its leader reports them.
type storeCapacity struct {
	Level               store.Level           `json:"level"` // release 0.6 reads it
	Limits              []durableLimit        `json:"limits"`
	Refusing            []durableLimit        `json:"refusing"` // these make a link wait
	InFlightDeadLetters amount                `json:"dying"`    // to the store
	Backlogs            map[string]amount     `json:"backlogs"` // by destination
	Values              map[int]*valueOrigin  `json:"values"`   // see valuesOf
	Last                map[uint64]message.ID `json:"last"`     // by series
	RecoveredBacklogs   []string              `json:"belated"`  // the destinations whose backlogs have recovered messages
	DeadLetterStores    []string              `json:"letters"`  // the stores that get its expired messages
}

// durableLimit is the free capacity of a durable. A last-value durable always has one, because it also discards without a limit.
type durableLimit struct {
	Durable string `json:"durable"` // "": the whole store
	Matcher string `json:"matcher"`
	Free    amount `json:"left"`
	Refuses bool   `json:"refuses"` // instead of discarding
	Keyed   bool   `json:"keyed"`
	Field   string `json:"field"` // with the key
}

func (r *Recoverer) onCapacity(ctx context.Context, q capacityRequest) (map[string]storeCapacity, error) {
	v, names, all := r.Realm.View(), q.Stores, map[string]storeCapacity{}
	if v == nil || len(names) == 0 || !r.confirmLeadership(ctx, v, names[0]) {
		return all, nil
	}
	for _, name := range names {
		if _, err := r.onLeaderService(ctx, v, name, func(svc *service.Service, st store.Store) { all[name] = capacityOf(svc, st, q) }); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func capacityOf(svc *service.Service, st store.Store, q capacityRequest) storeCapacity {
	a := storeCapacity{Level: svc.Level(), Backlogs: map[string]amount{}, Last: st.LastNumbers(q.Series, q.Paths[st.Name()])}
	capacity, evictsRetained := svc.RoomOf(st)
	switch {
	case evictsRetained:
		a.Limits = append(a.Limits, durableLimit{Free: freeIn(capacity)})
	case !capacity.Fits(math.MaxUint64, math.MaxUint64):
		a.Refusing = append(a.Refusing, durableLimit{Free: freeIn(capacity), Refuses: true})
	}
	for _, d := range st.Discarding() {
		if takesFromLinks(d) && !d.Kind().Keyed() {
			a.Limits = append(a.Limits, durableLimit{Durable: d.Name(), Matcher: d.Matcher(), Free: freeIn(d.Room())})
		}
	}
	for _, d := range st.Refusing() {
		a.Refusing = append(a.Refusing, durableLimit{Durable: d.Name(), Matcher: d.Matcher(), Free: freeIn(d.Room()), Refuses: true})
	}
	a.InFlightDeadLetters = deadLettersBoundFor(svc, st.ID())
	svc.Durables(st.ID(), func(d store.Durable) bool {
		if to, ok := svc.Store(d.Rules().GetDeadLetter()); ok && deadLettersOnExpiry(d) {
			a.DeadLetterStores = addSorted(a.DeadLetterStores, to.Name())
		}
		if d.Kind().Keyed() {
			a.Limits = append(a.Limits, durableLimit{Durable: d.Name(), Matcher: d.Matcher(), Free: freeIn(d.Room()), Keyed: true, Field: d.KeyField()})
		}
		return true
	})
	if d, ok := svc.DurableByName(st.ID(), q.Durable); ok {
		a.Values = valuesOf(st, d, q.Keys)
	}
	svc.Machine.Outlets(st.ID(), func(o store.Outlet) bool {
		a.Backlogs[o.Link().GetTo()] = amount{o.Pending().Len(), o.MostBytes()}
		if o.HasBelated() {
			a.RecoveredBacklogs = append(a.RecoveredBacklogs, o.Link().GetTo())
		}
		return true
	})
	return a
}

func takesFromLinks(d store.Durable) bool {
	return !statefile.IsOutlet(d.Name()) || store.Outlet{Durable: d}.Link().GetRelay()
}

// capacityPoller asks the leaders of stores several times. It waits only once for a server.
type capacityPoller struct {
	*Recoverer
	view        *catalog.View
	unreachable map[uint64]bool // servers
	unknown     map[string]bool // the stores for which no leader has answered
}

func (r *Recoverer) newCapacityPoller(v *catalog.View) *capacityPoller {
	p := &capacityPoller{Recoverer: r, view: v, unreachable: map[uint64]bool{}, unknown: map[string]bool{}}
	maps.Copy(p.unreachable, r.Peers.Down())
	return p
}

func (p *capacityPoller) queryStores(ctx context.Context, names []string) map[string]storeCapacity {
	return p.query(ctx, capacityRequest{Stores: names})
}

// query sends a request to all members of the clusters that have its stores.
func (p *capacityPoller) query(ctx context.Context, q capacityRequest) map[string]storeCapacity {
	names := q.Stores
	type member struct{ cluster, server uint64 }
	questions := map[member][]string{}
	for _, name := range names {
		c, _ := p.view.StoreNamed(name)
		for i := 0; c != nil && i < len(c.Services); i++ {
			if m := (member{c.ID, c.Services[i].ServerID}); !p.unreachable[m.server] {
				questions[m] = append(questions[m], name)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	answers := peers.Gather(maps.Keys(questions), func(m member) (map[string]storeCapacity, error) {
		own := q
		own.Stores = questions[m]
		return capacityCall.Ask(ctx, p.Peers, m.server, own)
	})
	all := map[string]storeCapacity{}
	for m := range questions {
		answer, ok := answers[m]
		maps.Copy(all, answer)
		p.unreachable[m.server] = p.unreachable[m.server] || !ok
	}
	for _, name := range names {
		if _, ok := all[name]; !ok {
			p.unknown[name] = true
		}
	}
	return all
}
