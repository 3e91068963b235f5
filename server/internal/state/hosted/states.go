package hosted

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// ClusterState is what a server tells another about its part in a cluster.
type ClusterState struct {
	Leads    bool   `json:"leads"`
	Revision uint64 `json:"revision"`

	Suspended bool `json:"suspended,omitempty"`
	// Judged are the revision and the changes of the realm for which the leader has computed
	// what is read-only.
	Judged [2]uint64 `json:"judged"`
	// Known are the revision and the changes of the leader's view of the realm.
	Known [2]uint64 `json:"known,omitzero"`
	// Unplaced says which durables of the definition the cluster does not have, and why.
	Unplaced []string `json:"unplaced,omitempty"`
	// Switch is the revision of the cluster's switch of sites, if the server has that on disk.
	Switch uint64 `json:"switch,omitempty"`
	// Members are the services of the cluster on the server.
	Members []lostquorum.Member `json:"members,omitempty"`
}

// clustersCall asks a server about its part in some clusters, by their ids.
const clustersCall = peers.Call[[]uint64, []ClusterState](peers.CallClusters)

// clusterStates does not query any group: the reconciler keeps what it reports.
func (tb *Table) clusterStates(_ context.Context, ids []uint64) ([]ClusterState, error) {
	states := make([]ClusterState, len(ids))
	for i, id := range ids {
		if tb.Realm.Process.Fitness.Hangs(id) {
			continue // as if its server did not answer
		}
		states[i].Members, states[i].Switch = tb.members(id), tb.savedSwitch(id)
		for _, h := range tb.Of(id) {
			if !h.Running() {
				continue
			}
			if h.Group.Leads() {
				states[i].Leads, states[i].Revision = true, h.Revision.Load()
				states[i].Suspended, states[i].Unplaced = h.Suspended.Load(), h.Unplaced()
				if v := tb.Realm.View(); v != nil {
					states[i].Known = [2]uint64{v.Revision, v.Changes}
				}
				if v := h.Judged.Load(); v != nil {
					states[i].Judged = [2]uint64{v.Revision, v.Changes}
				}
			}
		}
	}
	return states, nil
}

// members describes the services of a cluster on this server.
func (tb *Table) members(cluster uint64) []lostquorum.Member {
	list := make([]lostquorum.Member, 0, 1)
	for _, h := range tb.Of(cluster) {
		m := lostquorum.Member{Seat: h.Seat, Replica: h.Replica, Lost: h.Lost(), Told: h.Resizing.Load()}
		if h.Running() {
			leader, _ := h.Group.Leader()
			if leader == 0 {
				m.Replays, m.Joint = h.withoutLeader()
			}
			m.Leader, m.Stranded, m.Stuck = leader != 0, h.Stranded(), h.Stuck()
			m.Voters = slices.Sorted(slices.Values(h.Group.Voters()))
		}
		if !m.Lost && h.Group == nil {
			continue // it is not known yet whether it has its data
		}
		m.Term, m.Last, m.Allowed = tb.Engines.Position(h.Durability, h.Copy)
		m.Astray = m.Lost && tb.Engines.Astray(h.Durability, h.Copy)
		m.Broken = tb.Engines.Broken(h.Durability)
		list = append(list, m)
	}
	return list
}

// Stuck is [lostquorum.Member.Stuck] for a running service.
func (h *Member) Stuck() bool {
	var lost uint64 // the newest such entry
	for _, d := range h.Log.Damaged() {
		if !d.Tried.IsZero() && d.Waits == "" {
			lost = d.Index
		}
	}
	if leader, _ := h.Group.Leader(); lost == 0 || leader != h.Replica {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), realmnode.SettleEvery)
	defer cancel()
	status, err := h.Group.Status(ctx)
	voters, have := h.Group.Voters(), 0
	for _, id := range voters {
		if id == h.Replica || status.Heard[id] && status.Match[id] >= lost {
			have++
		}
	}
	return err == nil && 2*have <= len(voters)
}

// withoutLeader returns the fields Replays and Joint of a member. A replica that is too busy to say replays.
func (h *Member) withoutLeader() (replays bool, joint [][]uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), realmnode.SettleEvery)
	defer cancel()
	status, err := h.Group.Status(ctx)
	return err != nil || status.Applied < status.Commit, status.Halves
}

// statesAt asks servers about clusters. Both maps are by server. One that does not answer is missing.
func (tb *Table) statesAt(ctx context.Context, ids map[uint64][]uint64) map[uint64][]ClusterState {
	all := peers.Gather(maps.Keys(ids), func(server uint64) ([]ClusterState, error) {
		return clustersCall.Ask(ctx, tb.Peers, server, ids[server])
	})
	maps.DeleteFunc(all, func(server uint64, states []ClusterState) bool { return len(states) != len(ids[server]) })
	return all
}

// AskLeaders asks the servers of the clusters for which about returns true. It returns
// the answers of the leaders by cluster id. A cluster whose leader does not answer is
// missing.
func (tb *Table) AskLeaders(ctx context.Context, v *catalog.View, about func(*catalog.ClusterView) bool) map[uint64]ClusterState {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ids := map[uint64][]uint64{} // by server
	for i := range v.Clusters {
		c := &v.Clusters[i]
		if !about(c) {
			continue
		}
		for _, svc := range c.All() {
			if !slices.Contains(ids[svc.ServerID], c.ID) {
				ids[svc.ServerID] = append(ids[svc.ServerID], c.ID)
			}
		}
	}
	leaders := map[uint64]ClusterState{}
	for server, states := range tb.statesAt(ctx, ids) {
		for i, st := range states {
			if st.Leads {
				leaders[ids[server][i]] = st
			}
		}
	}
	return leaders
}

// AskMembers asks the servers of a cluster about its services, and returns them by seat.
// Services whose servers do not answer are missing.
func (tb *Table) AskMembers(ctx context.Context, c *catalog.ClusterView) map[uint64]lostquorum.Member {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	ids := map[uint64][]uint64{}
	for _, svc := range c.All() {
		ids[svc.ServerID] = []uint64{c.ID}
	}
	found := map[uint64]lostquorum.Member{}
	for server, states := range tb.statesAt(ctx, ids) {
		for _, m := range states[0].Members {
			if svc := c.Service(m.Seat); svc != nil && svc.ServerID == server {
				found[m.Seat] = m
			}
		}
	}
	return found
}
