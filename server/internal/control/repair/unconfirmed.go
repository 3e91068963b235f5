package repair

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The source of a cluster that is formed again may have entries that a later leader has replaced: see
// store.Machine.Doubt.

// doubtful returns the entries of a voter's or read replica's log that a later leader may have replaced. A
// majority has those up to held.
func doubtful(c *catalog.ClusterView, seat uint64, log *raftlog.Log, held uint64) (cluster.Range, error) {
	hard, _, err := log.InitialState()
	if err != nil {
		return cluster.Range{}, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return cluster.Range{}, err
	}
	term, err := log.Term(last)
	voted := !c.Service(seat).Reader && !c.Switching // in a switch, its vote may not have come yet
	if followed := hard.GetTerm() == term && hard.GetVote() != log.Copy().ReplicaID; followed && voted && len(c.Services) <= 3 {
		return cluster.Range{}, err // this replica and its leader were a majority
	}
	return cluster.Range{Lo: max(held, hard.GetCommit()) + 1, Hi: last + 1}, err
}

// doubting is a service that applies some entries behind a fork, or not at all.
type doubting struct {
	*service.Core
	cluster *catalog.ClusterView
	place   store.Place
	entries cluster.Range
	cut     bool
	forked  bool
}

// Apply implements cluster.Machine.
func (d *doubting) Apply(e cluster.Entry, out []store.Result) ([]store.Result, error) {
	doubted := e.Index >= d.entries.Lo && e.Index < d.entries.Hi
	if doubted && d.cut {
		return append(out, make([]store.Result, len(e.Commands))...), nil
	}
	if doubted && !d.forked {
		d.forked = true
		d.Doubt(d.place, func(id uint64) int {
			if st := d.cluster.Store(id); st != nil {
				return int(d.cluster.EpochBase) + transfer.EpochsOf(d.cluster, st) + store.EpochGap
			}
			return 0
		})
	}
	return d.Core.Apply(e, out)
}
