package recovery

import (
	"context"
	"slices"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// trail has the stores that a message passes: its first store, the hubs, and the destination.
type trail []string

func (r trail) end() string { return r[len(r)-1] }

// mayDrop reports whether a link of the trail drops messages while it waits. A recovered message must not make it wait.
func (r trail) mayDrop(v *catalog.View) bool {
	for i := 1; i < len(r); i++ {
		pair := v.Pair(r[i-1], r[i])
		if pair.MessageLimit > 0 || pair.ByteLimit > 0 || pair.MessageTTL > 0 {
			return true
		}
	}
	return false
}

// trailsFrom returns the trails that begin at a store.
func trailsFrom(v *catalog.View, from string) []trail {
	trails, seen := []trail{{from}}, map[string]bool{from: true}
	for n := 0; n < len(trails); n++ {
		_, st := v.StoreNamed(trails[n].end())
		for i := 0; st != nil && i < len(st.Outgoing); i++ {
			if pair := st.Outgoing[i]; !seen[pair.To.Store] && (n == 0 || pair.Relay) {
				seen[pair.To.Store] = true
				trails = append(trails, append(slices.Clone(trails[n]), pair.To.Store))
			}
		}
	}
	return trails[1:]
}

// trailsTo returns the trails that end at a store. A valid definition has at most one from each store.
func trailsTo(v *catalog.View, to string) (trails []trail) {
	seen := map[string]bool{to: true}
	for open := []trail{{to}}; len(open) > 0; open = open[1:] {
		_, st := v.StoreNamed(open[0][0])
		for i := 0; st != nil && i < len(st.Incoming); i++ {
			pair := st.Incoming[i]
			if from := pair.From.Store; !seen[from] {
				r := append(trail{from}, open[0]...)
				if seen[from], trails = true, append(trails, r); pair.Relay {
					open = append(open, r)
				}
			}
		}
	}
	return trails
}

// onSiteCrossed returns the positions of a source at the destinations whose clusters this server leads.
func (s *Recoverer) onSiteCrossed(ctx context.Context, from string) (map[string]store.Positions, error) {
	v, all := s.Realm.View(), map[string]store.Positions{}
	for i := 0; v != nil && i < len(v.Clusters); i++ {
		for _, to := range v.Clusters[i].Stores {
			if v.Pair(from, to.Name) == nil {
				continue
			}
			if _, err := s.onLeader(ctx, v, to.Name, func(st store.Store) { all[to.Name] = st.PositionsOf(from) }); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// crossedFrom returns the positions of a source at its destinations, by outlet. It does not wait for servers that are down.
func (s *Recoverer) crossedFrom(ctx context.Context, v *catalog.View, source string) map[string]store.Positions {
	down, crossed := s.Peers.Down(), map[string]store.Positions{}
	up := slices.DeleteFunc(slices.Clone(v.Servers), func(srv catalog.Server) bool { return down[srv.ID] })
	for _, answer := range askAll(ctx, s, up, siteCrossedCall, source) {
		for to, positions := range answer {
			crossed[statefile.OutletPrefix+to] = positions
		}
	}
	return crossed
}
