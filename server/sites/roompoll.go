package sites

import (
	"context"
	"maps"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// siteRoomsCall asks about stores of one cluster. Only its leader names them in the answer.
const siteRoomsCall = peers.Call[[]string, map[string]storeRooms](peers.CallSiteRooms)

// storeRooms is what the messages of a link meet in a store.
type storeRooms struct {
	Limits   []roomAtLimit     `json:"limits"`
	Backlogs map[string]amount `json:"backlogs"` // by destination
}

// roomAtLimit is what a durable can gain before it discards.
type roomAtLimit struct {
	Durable string `json:"durable"` // "": the store, which gives up retained messages
	Matcher string `json:"matcher"`
	Left    amount `json:"left"`
}

func (s *Sites) onSiteRooms(ctx context.Context, names []string) (map[string]storeRooms, error) {
	v, all := s.Realm.View(), map[string]storeRooms{}
	if v == nil || len(names) == 0 || !s.confirmsLead(ctx, v, names[0]) {
		return all, nil
	}
	for _, name := range names {
		if _, err := s.inTurn(ctx, v, name, func(svc *service.Service, st store.Store) { all[name] = roomsOf(svc, st) }); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// confirmsLead reports whether this server leads the cluster of a store, and has applied all that it has confirmed.
func (s *Sites) confirmsLead(ctx context.Context, v *catalog.View, name string) bool {
	c, _ := v.StoreNamed(name)
	if c == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout/2) // the asker must not take this server for a silent one
	defer cancel()
	h := s.Services.LeaderHere(c.ID)
	return h != nil && h.Group.ConfirmTogether(ctx) == nil
}

func roomsOf(svc *service.Service, st store.Store) storeRooms {
	a := storeRooms{Backlogs: map[string]amount{}}
	if room, givesUp := svc.RoomOf(st); givesUp {
		a.Limits = append(a.Limits, roomAtLimit{Left: leftIn(room)})
	}
	for _, d := range st.Discarding() {
		if takesFromLinks(d) {
			a.Limits = append(a.Limits, roomAtLimit{d.Name(), d.Matcher(), leftIn(d.Room())})
		}
	}
	svc.Machine.Outlets(st.ID(), func(o store.Outlet) bool {
		a.Backlogs[o.Link().GetTo()] = amount{o.Pending().Len(), svc.Size(o.Durable)}
		return true
	})
	return a
}

func takesFromLinks(d store.Durable) bool {
	return !statefile.IsOutlet(d.Name()) || store.Outlet{Durable: d}.Link().GetRelay()
}

// roomPoll asks the leaders of stores several times. It waits only once for a server.
type roomPoll struct {
	*Sites
	view    *catalog.View
	silent  map[uint64]bool // servers
	unknown map[string]bool // the stores that an answer has lacked
}

func (p *roomPoll) ask(ctx context.Context, names []string) map[string]storeRooms {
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
		return siteRoomsCall.Ask(ctx, p.Peers, m.server, questions[m])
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
