package hosted

import (
	"context"

	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// savedSwitch returns the revision of a cluster's switch, after it has put a view with that switch on disk. It
// returns 0 if the cluster does not switch.
func (tb *Table) savedSwitch(cluster uint64) uint64 {
	v := tb.Realm.View()
	if v == nil {
		return 0
	}
	c := v.ClusterByID(cluster)
	if c == nil || !c.Switching {
		return 0
	}
	if tb.savedRevision.Load() < c.Resizing {
		if tb.Realm.SaveView() != nil {
			return 0 // the node logs why it cannot cache its view
		}
		tb.savedRevision.Store(v.Revision)
	}
	return c.Resizing
}

// Answers are what the servers of a cluster say about it, by server. One that does not answer is missing.
type Answers map[uint64]ClusterState

// Member returns what the server of a service says about it.
func (a Answers) Member(svc *catalog.ServiceView) (m lostquorum.Member, ok bool) {
	for _, m := range a[svc.ServerID].Members {
		if m.Seat == svc.ReplicaID {
			return m, true
		}
	}
	return lostquorum.Member{}, false
}

// AskSites asks the servers of both sites about some clusters, and returns the answers by cluster. It asks no server
// that is down, and does not wait long, because a whole site may be cut off.
func (tb *Table) AskSites(ctx context.Context, clusters []*catalog.ClusterView) map[uint64]Answers {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	down, ids := tb.Peers.Down(), map[uint64][]uint64{}
	all := make(map[uint64]Answers, len(clusters))
	for _, c := range clusters {
		all[c.ID] = Answers{}
		for server := range c.Servers() {
			if server != 0 && !down[server] {
				ids[server] = append(ids[server], c.ID)
			}
		}
	}
	for server, states := range tb.statesAt(ctx, ids) {
		for i, st := range states {
			all[ids[server][i]][server] = st
		}
	}
	return all
}
