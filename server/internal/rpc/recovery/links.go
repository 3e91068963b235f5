package recovery

import (
	"context"
	"slices"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// linkPath has the stores that a message passes: its first store, the hubs, and the destination.
type linkPath []string

func (path linkPath) end() string { return path[len(path)-1] }

// droppingLink returns a link of the path that drops messages while it waits, or "".
func (path linkPath) droppingLink(v *catalog.View) string {
	for i := 1; i < len(path); i++ {
		pair := v.Pair(path[i-1], path[i])
		limited := pair.MessageLimit > 0 || pair.ByteLimit > 0
		if pair.MessageTTL > 0 || limited && !pair.DiscardRefuse {
			return pair.Link
		}
	}
	return ""
}

// pathsFrom returns the paths that begin at a store.
func pathsFrom(v *catalog.View, from string) []linkPath {
	paths, seen := []linkPath{{from}}, map[string]bool{from: true}
	for n := 0; n < len(paths); n++ {
		_, st := v.StoreNamed(paths[n].end())
		for i := 0; st != nil && i < len(st.Outgoing); i++ {
			if pair := st.Outgoing[i]; !seen[pair.To.Store] && (n == 0 || pair.Relay) {
				seen[pair.To.Store] = true
				paths = append(paths, append(slices.Clone(paths[n]), pair.To.Store))
			}
		}
	}
	return paths[1:]
}

// pathsTo returns the paths that end at a store. A valid definition has at most one from each store.
func pathsTo(v *catalog.View, to string) (paths []linkPath) {
	seen := map[string]bool{to: true}
	for open := []linkPath{{to}}; len(open) > 0; open = open[1:] {
		_, st := v.StoreNamed(open[0][0])
		for i := 0; st != nil && i < len(st.Incoming); i++ {
			pair := st.Incoming[i]
			if from := pair.From.Store; !seen[from] {
				path := append(linkPath{from}, open[0]...)
				seen[from], paths = true, append(paths, path)
				if pair.Relay {
					open = append(open, path)
				}
			}
		}
	}
	return paths
}

// onLinkPositions returns the positions of a source at the destinations whose clusters this server leads.
func (r *Recoverer) onLinkPositions(ctx context.Context, from string) (map[string]store.Positions, error) {
	v, all := r.Realm.View(), map[string]store.Positions{}
	for i := 0; v != nil && i < len(v.Clusters); i++ {
		for _, to := range v.Clusters[i].Stores {
			if v.Pair(from, to.Name) == nil {
				continue
			}
			if _, err := r.onLeader(ctx, v, to.Name, func(st store.Store) { all[to.Name] = st.PositionsOf(from) }); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// linkPositions returns the positions of a source at its destinations, by outlet. It does not wait for servers that are down.
func (r *Recoverer) linkPositions(ctx context.Context, v *catalog.View, source string) map[string]store.Positions {
	byOutlet := map[string]store.Positions{}
	for _, answer := range askAll(ctx, r, r.serversUp(v), linkPositionsCall, source) {
		for to, positions := range answer {
			byOutlet[statefile.OutletPrefix+to] = positions
		}
	}
	return byOutlet
}
