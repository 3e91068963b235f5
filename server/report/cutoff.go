package report

import (
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/hosted"
	"github.com/perdure/perdure/server/realmnode"
)

// A server judges by its connections whether it is cut off. Elections do not change them, and quiet groups need no
// heartbeat for them. It cannot tell a cut from the failure of the other servers.

// strandedAfter is how long a server must be cut off before requests stop waiting for a leader there.
const strandedAfter = 5 * time.Second

// CutOff returns an error if the server reaches none of the realm's clusters. While it reaches one, a load balancer
// must keep it: the failure of one cluster, or of the core servers, would otherwise remove all servers.
func (rep *Reporter) CutOff() error {
	v := rep.Realm.View()
	if v == nil {
		return nil // it forms
	}
	up := rep.reached()
	if len(v.Clusters) == 0 && !rep.reachesRealm(up) {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s is cut off: it reaches no other core server; ask another server", rep.Process.Name)
	}
	for i := range v.Clusters {
		if rep.reaches(&v.Clusters[i], up) {
			return nil
		}
	}
	if len(v.Clusters) == 0 {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER,
		"server %s is cut off: it reaches neither the leader nor a majority of any cluster; ask another server", rep.Process.Name)
}

// reached returns the ids of this server, and of those to which it has a connection.
func (rep *Reporter) reached() map[uint64]bool {
	up := map[uint64]bool{rep.Process.ServerID(): true}
	for id, down := range rep.Peers.Down() {
		up[id] = !down
	}
	delete(up, 0) // the id of no leader, and of a server that has not registered
	return up
}

// reaches reports whether the server reaches the leader of a cluster, or enough servers to elect one.
func (rep *Reporter) reaches(c *catalog.ClusterView, up map[uint64]bool) bool {
	count := func(services []catalog.ServiceView) (n int) {
		for i := range services {
			if up[services[i].ServerID] {
				n++
			}
		}
		return n
	}
	// While the members change, the view does not say who votes.
	if 2*count(c.Services) > len(c.Services) || count(c.Leaving) > 0 {
		return true
	}
	return slices.ContainsFunc(rep.Services.Of(c.ID), func(h *hosted.Service) bool {
		if !h.Running() {
			return false
		}
		leader, _ := h.Group.Leader()
		return up[leader]
	})
}

// reachesRealm reports whether the server leads the realm, or reaches another core server.
func (rep *Reporter) reachesRealm(up map[uint64]bool) bool {
	if g := rep.Realm.Group(); g != nil {
		if leader, _ := g.Leader(); up[leader] {
			return true
		}
	}
	core := rep.Realm.Core()
	return slices.ContainsFunc(core, func(c realmnode.CoreServer) bool { return up[c.ID] && (c.Name != rep.Process.Name || len(core) == 1) })
}

// NoteReach records since when the server is cut off. The reconciler calls it after each pass.
func (rep *Reporter) NoteReach() {
	if rep.CutOff() == nil {
		rep.cutSince.Store(nil)
	} else {
		rep.cutSince.CompareAndSwap(nil, new(time.Now()))
	}
}

// Stranded is CutOff for a server that has been so for some seconds. It is cheap enough for each request.
func (rep *Reporter) Stranded() error {
	if since := rep.cutSince.Load(); since == nil || time.Since(*since) < strandedAfter {
		return nil
	}
	return rep.CutOff()
}
