package link

import (
	"context"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

// State describes a pair, as the leader of its source knows it.
type State struct {
	Link, From, To string // the names of the link and of the stores
	Cluster        string // of the source
	Term           uint64 // in which this server leads that cluster
	Paused         bool   // by an operator or a backup

	// These are replicated. The backlog includes the messages on the way.
	Backlog, BacklogBytes uint64
	OldestAge             time.Duration
	Position              message.ID // the last message that the destination has confirmed
	Forwarded             uint64
	Dropped               map[store.Why]uint64 // nil if there are none

	Progress
}

// pairsAtOnce bounds the pairs that one turn of a group describes.
const pairsAtOnce = 64

// Pairs describes the pairs whose source this server leads. It leaves out those that their cluster does not
// have yet, those of a cluster whose disk hangs, and those of a group that does not answer before ctx ends.
func (l *Links) Pairs(ctx context.Context) (states []State) {
	v := l.Realm.View()
	for _, h := range l.Services.All() {
		l.mu.Lock()
		s := l.mu.sources[h]
		l.mu.Unlock()
		if s == nil || !l.leads(h) {
			continue
		}
		for some := range slices.Chunk(s.pairs, pairsAtOnce) {
			if h.Group.Do(ctx, func(now cluster.Now) { states = describe(states, v, h, some, now) }) != nil {
				break
			}
		}
	}
	return states
}

// describe appends the states of some pairs of a service, in a turn of its group.
func describe(states []State, v *catalog.View, h *hosted.Member, pairs []*pair, now cluster.Now) []State {
	term, leads := h.Core.Leads()
	for _, p := range pairs {
		defined := v.Pair(p.from, p.to)
		outlet, deployed := h.Core.Outlet(p.store, p.to)
		if !leads || !deployed || defined == nil || endsOf(defined) != p.ends {
			continue
		}
		s := State{
			Link: defined.Link, From: p.from, To: p.to, Cluster: defined.From.Cluster, Term: term, Paused: p.links.paused(defined),
			Backlog: outlet.Pending().Len(), BacklogBytes: h.Core.Size(outlet.Durable), Forwarded: outlet.Forwarded(),
			Position: outlet.Confirmed(), Progress: p.health.progress(),
		}
		if s.Paused {
			s.FailingSince = time.Time{}
		}
		if stored := outlet.Oldest(); stored != 0 {
			s.OldestAge = time.Duration(max(now.Wall-stored, 0))
		}
		for _, why := range store.Whys() {
			if n := outlet.Dropped(why); n > 0 {
				if s.Dropped == nil {
					s.Dropped = map[store.Why]uint64{}
				}
				s.Dropped[why] = n
			}
		}
		states = append(states, s)
	}
	return states
}

// Arrival describes a pair, as the leader of its destination knows it.
type Arrival struct {
	Link, From, To string
	Term           uint64 // in which this server leads the destination
	Unwanted       uint64 // messages that the destination has dropped
}

// Arrivals describes the pairs whose destination this server leads. It leaves out those of a cluster whose disk hangs,
// and those of a group that does not answer before ctx ends.
func (l *Links) Arrivals(ctx context.Context) (arrivals []Arrival) {
	v := l.Realm.View()
	if v == nil || len(v.Links) == 0 {
		return nil
	}
	for _, h := range l.Services.All() {
		c := v.ClusterByID(h.Cluster)
		if c == nil || !l.leads(h) || !slices.ContainsFunc(c.Stores, func(s catalog.StoreView) bool { return len(s.Incoming) > 0 }) {
			continue
		}
		_ = h.Group.Do(ctx, func(cluster.Now) { // on an error, its pairs are missing
			term, leads := h.Core.Leads()
			for i := range c.Stores {
				if st, ok := h.Core.Store(c.Stores[i].ID); ok && leads {
					for _, p := range c.Stores[i].Incoming {
						arrivals = append(arrivals, Arrival{p.Link, p.From.Store, p.To.Store, term, h.Core.Unwanted(st, p.From.Store)})
					}
				}
			}
		})
	}
	return arrivals
}
