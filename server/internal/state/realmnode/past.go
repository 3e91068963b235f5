package realmnode

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// Fence returns the function for cluster.GroupConfig.OnPast.
func (n *Node) Fence(log *raftlog.Log) func(*cluster.PastError) {
	return func(past *cluster.PastError) {
		if err := log.FenceAsPast(past); err != nil {
			n.Process.Logger.Error("a copy from the past is not recorded as such; its replica stays stopped", "proof", past.Proof, "err", err)
		}
	}
}

// compareViews fences the replica of the only core server if another server has a view that its log lacks. That
// group has no other member that could prove it. It asks each server until it has answered once.
func (n *Node) compareViews(ctx context.Context) {
	own, id := n.View(), n.replica()
	if own == nil || id == 0 || len(n.others()) > 0 {
		return
	}
	down, running := n.Peers.Down(), n.Group() != nil
	addrs := map[string]string{}
	for _, srv := range own.Servers {
		if _, done := n.compared.Load(srv.Name); !done && srv.Name != n.Process.Name && srv.Peer != "" && !(running && down[srv.ID]) {
			addrs[srv.Name] = srv.Peer
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
	defer cancel()
	var newest *catalog.View
	for name, body := range peers.Gather(maps.Keys(addrs), func(name string) ([]byte, error) { return viewCall.AskAt(ctx, n.Peers, addrs[name], nil) }) {
		n.compared.Store(name, true)
		v, err := catalog.DecodeView(body)
		if err == nil && v.RealmID == own.RealmID && v.Promotions == n.Heard() && (newest == nil || older(newest, v)) {
			newest = v
		}
	}
	if newest == nil {
		return
	}
	log, err := n.Engines.Open(datadir.RealmMode, n.copyNumber(id))
	if err != nil || !n.lacks(log, id, newest) {
		return // start reports the error
	}
	proof := fmt.Sprintf("another server has revision %v of the realm, from entry %d", usertext.Revision(newest.Revision), newest.Position.Index)
	n.Fence(log)(&cluster.PastError{Proof: proof, Astray: true})
	n.stop()
	n.advance(newest)
	n.reborn.Send()
}

// lacks reports whether a replica is the only voter of the realm group, and has not made a view.
func (n *Node) lacks(log *raftlog.Log, id uint64, v *catalog.View) bool {
	if g := n.Group(); g != nil {
		last, err := log.LastIndex()
		alone := err == nil && g.Leads() && slices.Equal(g.Voters(), []uint64{id})
		return alone && (catalog.Position{Epoch: epochOfReplica(id), Index: last}.Before(v.Position) || n.View().Revision < v.Revision)
	}
	d, err := cluster.Describe(log, id)
	_, conf, _ := log.InitialState() // Describe has read it
	alone := err == nil && slices.Equal(conf.GetVoters(), []uint64{id}) && d.Admitted && len(slices.Concat(d.Newest.Voters...)) == 1
	return alone && catalog.Position{Epoch: epochOfReplica(id), Index: d.Last}.Before(v.Position)
}
