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

// roomsQuestion may also ask for the values of some keys in a durable, or for the last numbers of some series.
type roomsQuestion struct {
	Stores  []string `json:"stores"`
	Durable string   `json:"durable"`
	Keys    [][]byte `json:"keys"`

	Series []uint64         `json:"series"`
	Trails map[string]trail `json:"trails"` // by store: the stores that the series pass before it
}

// storeRooms is what the messages of a link meet in a store.
type storeRooms struct {
	Level    store.Level           `json:"level"`
	Limits   []roomAtLimit         `json:"limits"`
	Refusing []roomAtLimit         `json:"refusing"` // these make a link wait
	Dying    amount                `json:"dying"`    // dead letters on their way to the store
	Backlogs map[string]amount     `json:"backlogs"` // by destination
	Values   map[int]*valueOrigin  `json:"values"`   // see valuesOf
	Last     map[uint64]message.ID `json:"last"`     // by series
	Belated  []string              `json:"belated"`  // the destinations whose backlogs have recovered messages
	Letters  []string              `json:"letters"`  // the stores that get its expired messages
}

// roomAtLimit is what a durable can gain before it discards. A last-value durable discards without a limit too.
type roomAtLimit struct {
	Durable string `json:"durable"` // "": the whole store
	Matcher string `json:"matcher"`
	Left    amount `json:"left"`
	Refuses bool   `json:"refuses"` // instead of discarding
	Keyed   bool   `json:"keyed"`
	Field   string `json:"field"` // with the key
}

func (s *Recoverer) onSiteRooms(ctx context.Context, q roomsQuestion) (map[string]storeRooms, error) {
	v, names, all := s.Realm.View(), q.Stores, map[string]storeRooms{}
	if v == nil || len(names) == 0 || !s.confirmsLead(ctx, v, names[0]) {
		return all, nil
	}
	for _, name := range names {
		if _, err := s.inTurn(ctx, v, name, func(svc *service.Service, st store.Store) { all[name] = roomsOf(svc, st, q) }); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func roomsOf(svc *service.Service, st store.Store, q roomsQuestion) storeRooms {
	a := storeRooms{Level: svc.Level(), Backlogs: map[string]amount{}, Last: st.LastNumbers(q.Series, q.Trails[st.Name()])}
	room, givesUp := svc.RoomOf(st)
	switch {
	case givesUp:
		a.Limits = append(a.Limits, roomAtLimit{Left: leftIn(room)})
	case !room.Fits(math.MaxUint64, math.MaxUint64):
		a.Refusing = append(a.Refusing, roomAtLimit{Left: leftIn(room), Refuses: true})
	}
	for _, d := range st.Discarding() {
		if takesFromLinks(d) && !d.Kind().Keyed() {
			a.Limits = append(a.Limits, roomAtLimit{Durable: d.Name(), Matcher: d.Matcher(), Left: leftIn(d.Room())})
		}
	}
	for _, d := range st.Refusing() {
		a.Refusing = append(a.Refusing, roomAtLimit{Durable: d.Name(), Matcher: d.Matcher(), Left: leftIn(d.Room()), Refuses: true})
	}
	a.Dying = dyingInto(svc, st.ID())
	svc.Durables(st.ID(), func(d store.Durable) bool {
		if to, ok := svc.Store(d.Rules().GetDeadLetter()); ok && lettersExpired(d) {
			a.Letters = withNames(a.Letters, to.Name())
		}
		if d.Kind().Keyed() {
			a.Limits = append(a.Limits, roomAtLimit{Durable: d.Name(), Matcher: d.Matcher(), Left: leftIn(d.Room()), Keyed: true, Field: d.KeyField()})
		}
		return true
	})
	if d, ok := svc.DurableByName(st.ID(), q.Durable); ok {
		a.Values = valuesOf(st, d, q.Keys)
	}
	svc.Machine.Outlets(st.ID(), func(o store.Outlet) bool {
		a.Backlogs[o.Link().GetTo()] = amount{o.Pending().Len(), o.MostBytes()}
		if o.HasBelated() {
			a.Belated = append(a.Belated, o.Link().GetTo())
		}
		return true
	})
	return a
}

func takesFromLinks(d store.Durable) bool {
	return !statefile.IsOutlet(d.Name()) || store.Outlet{Durable: d}.Link().GetRelay()
}

// roomPoll asks the leaders of stores several times. It waits only once for a server.
type roomPoll struct {
	*Recoverer
	view    *catalog.View
	silent  map[uint64]bool // servers
	unknown map[string]bool // the stores that an answer has lacked
}

func (s *Recoverer) newRoomPoll(v *catalog.View) *roomPoll {
	p := &roomPoll{Recoverer: s, view: v, silent: map[uint64]bool{}, unknown: map[string]bool{}}
	maps.Copy(p.silent, s.Peers.Down())
	return p
}

func (p *roomPoll) ask(ctx context.Context, names []string) map[string]storeRooms {
	return p.put(ctx, roomsQuestion{Stores: names})
}

// put puts a question to all members of the clusters that have its stores.
func (p *roomPoll) put(ctx context.Context, q roomsQuestion) map[string]storeRooms {
	names := q.Stores
	type member struct{ cluster, server uint64 }
	questions := map[member][]string{}
	for _, name := range names {
		c, _ := p.view.StoreNamed(name)
		for i := 0; c != nil && i < len(c.Services); i++ {
			if m := (member{c.ID, c.Services[i].ServerID}); !p.silent[m.server] {
				questions[m] = append(questions[m], name)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	answers := peers.Gather(maps.Keys(questions), func(m member) (map[string]storeRooms, error) {
		own := q
		own.Stores = questions[m]
		return siteRoomsCall.Ask(ctx, p.Peers, m.server, own)
	})
	all := map[string]storeRooms{}
	for m := range questions {
		answer, ok := answers[m]
		maps.Copy(all, answer)
		p.silent[m.server] = p.silent[m.server] || !ok
	}
	for _, name := range names {
		if _, ok := all[name]; !ok {
			p.unknown[name] = true
		}
	}
	return all
}
