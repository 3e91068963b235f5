package sim

import (
	"slices"
	"strconv"

	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// This file describes the world to package repairplan, as the realm and package server/internal/state/hosted do.

// cluster is what the realm says of the nodes.
func (w *world) cluster() *catalog.ClusterView {
	c := &catalog.ClusterView{Epoch: w.epoch, Durability: realm.Sync}
	if w.setup.mode == clustertest.Memory {
		c.Durability = realm.Memory
	}
	if w.resizing && w.opts.Mutant != HideResize {
		c.Resizing = w.revision
	}
	for _, n := range w.nodes {
		name := strconv.FormatUint(n.id, 10)
		svc := catalog.ServiceView{Name: name, ServerName: name, ServerID: n.id, ReplicaID: n.seat, Late: n.late, Durability: c.Durability}
		if n.leaving {
			c.Leaving = append(c.Leaving, svc)
		} else {
			c.Services = append(c.Services, svc)
		}
	}
	return c
}

// member describes the service of a node.
func (n *node) member() lostquorum.Member {
	m := lostquorum.Member{Seat: n.seat, Replica: n.replicaID, Lost: n.fenced, Allowed: n.allowed}
	m.Last, _ = n.mem.LastIndex() // a MemLog returns no error here
	m.Term, _ = n.mem.Term(m.Last)
	if !n.up {
		return m
	}
	s := n.replica.Status(n.now())
	if m.Leader = s.Leader != 0; !m.Leader {
		m.Replays, m.Joint = s.Applied < s.Commit, s.Halves
	}
	m.Voters = slices.Sorted(slices.Values(n.replica.Voters()))
	m.Stranded = n.replicaID != n.seat && !m.Leader && !slices.Contains(m.Voters, n.replicaID)
	return m
}

// members asks all servers about their services, and returns the answers by seat. from is the node
// that asks; without one, the operator asks. silent are the nodes that do not answer.
func (w *world) members(from *node) (answers map[uint64]lostquorum.Member, silent []*node) {
	answers = map[uint64]lostquorum.Member{}
	for _, n := range w.nodes {
		cut := from != nil && from != n && (w.cut(from.id, n.id) || w.cut(n.id, from.id))
		if !n.up && !n.fenced || w.now < n.frozenUntil || cut {
			silent = append(silent, n)
		} else {
			answers[n.seat] = n.member()
		}
	}
	return answers, silent
}
