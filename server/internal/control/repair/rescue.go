package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/salvage"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

// Before a dead cluster is formed again, the server of its most advanced replica saves the
// state for the next epoch. The replica may know only of some of its entries that they were
// committed, so it runs alone for that time and applies its whole log.

// rescue asks for the state of a service.
type rescue struct {
	Cluster uint64 `json:"cluster,string"`
	Epoch   uint16 `json:"epoch"` // that ends
	Seat    uint64 `json:"seat,string"`
	// End only ends the replica.
	End bool `json:"end,omitempty"`
	// Behind goes with End. The next epoch has the entries up to Held, so the server sets the messages of later ones aside.
	Behind bool `json:"behind,omitempty"`
	// Beginning goes with End. It asks for the state with which the present epoch began, if the server has its file.
	Beginning bool `json:"beginning,omitempty"`
	// Final goes with End. It asks for the saved state with which a replica in memory has ended: see package states, final.go.
	Final bool `json:"final,omitempty"`
	// Doubt says that a later leader may have replaced the entries after Held: see unconfirmed.go.
	Doubt bool   `json:"doubt,omitempty"`
	Held  uint64 `json:"held,omitempty,string"`
	// Cut leaves those entries out, as the plan of a promotion says. Under new ids, a recovery would not know their messages.
	Cut bool `json:"cut,omitempty"`
}

// onRescue answers a server that has a cluster formed again.
func (rp *Repairer) onRescue(ctx context.Context, m rescue) (repairplan.State, error) {
	c := rp.Realm.View().ClusterByID(m.Cluster)
	if c == nil || c.Epoch != m.Epoch || c.Service(m.Seat) == nil {
		return repairplan.State{}, fmt.Errorf("server %s does not know service %d of cluster %d in epoch %d", rp.Process.Name, m.Seat, m.Cluster, m.Epoch)
	}
	h, err := rp.retireReplica(ctx, c, m.Seat)
	if err != nil {
		return repairplan.State{}, err
	}
	if m.End && m.Final {
		hash, wanted := rp.StartLoads.Final(c, h.Name, h.Replica)
		return repairplan.State{StateHash: hash, Wanted: wanted}, nil
	}
	if m.End && m.Beginning {
		file, hash, err := rp.States.Unload(c.Name, c.Epoch)
		return repairplan.State{File: file, StateHash: hash}, err
	}
	if m.End {
		if log, err := rp.Engines.Log(h.Durability, h.Copy); err == nil && m.Behind {
			return repairplan.State{}, rp.SaveBehind(c, h.Name, log, m.Held)
		} else if err == nil {
			log.Lengthen() // a server with a whole copy may have returned since the replica was fenced
		}
		return repairplan.State{}, nil
	}
	if !rp.saving.Begin(c.ID) {
		return repairplan.State{}, fmt.Errorf("server %s is already saving the state of cluster %s", rp.Process.Name, c.Name)
	}
	defer rp.saving.End(c.ID)
	saved := repairplan.State{StateHash: c.StateHash, Suspended: c.Suspended}
	err = rp.aloneFor(ctx, c, h, m, func(h *hosted.Member) error {
		// If the present epoch has not loaded its state yet, the next one begins with that.
		began, err := began(ctx, c, h)
		if err != nil || !began {
			return err
		}
		stores := 0
		if err := h.Group.Do(ctx, func(cluster.Now) {
			stores, saved.Suspended = len(h.Core.Stats()), h.Core.Suspended()
			saved.Unloaded = c.Epoch > 0 && h.Core.LastLoad() == 0 && h.Log.Shortened()
		}); err != nil || stores == 0 { // without stores there is nothing to save
			return err
		}
		saved.File = states.BeginningOf(c.Epoch+1).File(c.Name, h.Name)
		t := rp.Transfer.StateTarget(c, h)
		t.Ending = &store.Place{Realm: rp.Realm.ID(), Cluster: c.ID, Epoch: c.Epoch}
		saved.StateHash, err = rp.States.SaveLast(ctx, t, saved.File)
		return err
	})
	if errors.Is(err, cluster.ErrMayHaveForgotten) { // so is damaged data
		return repairplan.State{Damaged: err.Error()}, nil
	}
	if err != nil {
		return repairplan.State{}, err
	}
	return saved, nil
}

// alone calls f with a service that does not run otherwise. It has applied all entries of its
// log.
func (rp *Repairer) alone(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, f func(*hosted.Member) error) error {
	return rp.aloneFor(ctx, c, h, rescue{}, f)
}

// aloneFor is alone for a request that may doubt the end of the log.
func (rp *Repairer) aloneFor(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, m rescue, f func(*hosted.Member) error) error {
	log, err := rp.Engines.Log(h.Durability, h.Copy)
	if err != nil {
		return err
	}
	if err := rp.SaveBehind(c, h.Name, log, 0); err != nil {
		return err
	}
	svc := service.New()
	machine := &doubting{Core: svc, cluster: c, cut: m.Cut, place: rp.Finder.TargetOf(c, h).Place()}
	if m.Doubt {
		if machine.entries, err = doubtful(c, m.Seat, log, m.Held); err != nil {
			return err
		}
	}
	if machine.entries.Lo < machine.entries.Hi && len(rp.Realm.View().Links) > 0 {
		svc.ExpectDoubt()
	}
	g, err := cluster.StartGroup[store.Result](rp.Peers.Host, cluster.GroupConfig{
		Options: cluster.Options{
			Group: c.ID, Epoch: submit.AloneEpoch, ID: h.Replica, Seed: rp.Process.Incarnation, Tick: c.Tuning.Tick,
			HeartbeatTicks: hosted.Ticks(c.Tuning.Heartbeat, c.Tuning.Tick), ElectionTicks: hosted.Ticks(c.Tuning.ElectionTimeout, c.Tuning.Tick),
			Space: log.Space, Alone: true,
		},
		Name: c.Name, Members: []cluster.Member{{Replica: h.Replica, Server: rp.Process.ServerID()}},
		OnVoters: func() {}, OnFail: func(error) {},
	}, log, machine, passive{})
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // its log is not used again
	if err := submit.AwaitAlone(ctx, g); err != nil {
		return errors.Join(err, g.Err())
	}
	if err := g.Do(ctx, func(cluster.Now) { svc.EndDoubt() }); err != nil {
		return err
	}
	alone := *h
	alone.Group, alone.Core, alone.Log, alone.Progress = g, svc, log, new(hosted.Progress)
	return f(&alone)
}

// passive is the [cluster.Leading] of a replica that runs alone. It proposes nothing, so the saved state depends only on the old log.
type passive struct{}

func (passive) Lead(uint64, cluster.Now)                              {}
func (passive) Unlead()                                               {}
func (passive) Commands(dst [][]byte, _ bool, _ cluster.Now) [][]byte { return dst }
func (passive) Deadline() int64                                       { return 0 }
func (passive) Settled(bool, cluster.Now)                             {}

// SaveBehind sets the messages aside that a log has behind an entry without a whole copy, or that its engine has lost track of.
// It leaves out the entries up to kept. Call it before the log gets another entry, or is deleted.
func (rp *Repairer) SaveBehind(c *catalog.ClusterView, service string, log *raftlog.Log, kept uint64) error {
	var entries []raftlog.Remnant
	behind, read := log.Behind()
	first := max(behind.Lo, kept+1)
	for index := first; index < behind.Hi; index++ {
		entries = append(entries, raftlog.Remnant{Index: index, Read: func() ([]byte, error) { return read(index) }})
	}
	orphans, err := log.Orphans()
	if err != nil || len(entries)+len(orphans) == 0 {
		return err
	}
	if len(entries) == 0 {
		first = orphans[0].Index
	}
	name := states.Name{Kind: states.Behind, ID: fmt.Sprint(log.Copy().ReplicaID), Number: first}
	file, damaged := name.File(c.Name, service), 0
	n, err := rp.States.SaveBehind(c, file, func() (*salvage.Found, error) {
		found, err := salvage.Find(append(entries, orphans...), rp.Realm.View(), c.ID)
		if err == nil {
			damaged = found.Damaged
		}
		return found, err
	})
	if err != nil {
		return fmt.Errorf("the messages behind its damaged entry %d are not set aside: %w", first, err)
	}
	if n > 0 && len(entries) == 0 {
		rp.Process.Events.Add(eventlog.MessagesLost, c.Name, "cluster %s continues without the state that server %s has lost; "+
			"that server has set the %s of its journal aside, in %s", c.Name, rp.Process.Name, usertext.Count(n, "message"), file)
	} else if n > 0 {
		rp.Process.Events.Add(eventlog.MessagesLost, c.Name, "cluster %s continues without its entries from %d on, of which %d had no whole copy; "+
			"server %s has set the %s of the others aside, in %s", c.Name, first, damaged, rp.Process.Name, usertext.Count(n, "message"), file)
	}
	return nil
}

// retireReplica ends the replica of a service for good, and returns the service. If its cluster gets a
// leader after all, the service returns with a new replica.
func (rp *Repairer) retireReplica(ctx context.Context, c *catalog.ClusterView, seat uint64) (*hosted.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, realmnode.ReadmitTimeout)
	defer cancel()
	for {
		h := rp.Services.At(c.ID, seat)
		if h == nil {
			return nil, fmt.Errorf("server %s has no replica %d of cluster %s", rp.Process.Name, seat, c.Name)
		}
		if h.Lost() {
			return h, nil
		}
		if h.Group != nil {
			if err := h.Log.GiveUp(); err != nil {
				return nil, err
			}
		}
		rp.WakeReconciler.Send()
		if !process.Pause(ctx, submit.PollEvery) {
			return nil, context.Cause(ctx)
		}
	}
}

// recordEpochStart records in the realm that a cluster has the state with which its epoch begins. From
// then on its next leaders need not look for that state, and the copies from earlier epochs
// are not needed any more. A cluster that begins in place has its state as soon as it has a leader.
func (rp *Repairer) recordEpochStart(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	for _, h := range list {
		c := v.ClusterByID(h.Cluster)
		if c.StateHash == "" && c.Beginning == nil || !h.Leads() {
			continue
		}
		has, err := began(ctx, c, h)
		if err == nil && !has { // a cluster without stores loads nothing, and only sets the state aside
			err = h.Group.Do(ctx, func(cluster.Now) { has = len(h.Core.Totals()) == 0 })
			has = has && rp.StartLoads.Refuses(c) == nil
		}
		if err != nil || !has || c.StateHash != "" && h.Suspended.Load() && !c.Suspended {
			continue
		}
		result, err := rp.Realm.Submit(ctx, catalog.Begun{Cluster: c.ID, Epoch: c.Epoch}.Encode(), true)
		if err != nil || result.Code != catalog.OK {
			rp.Process.Logger.Warn("the realm does not know yet that the cluster has its state again", "cluster", c.Name, "result", result.String(), "err", err)
		}
	}
}

// began reports whether a cluster has the content with which its epoch begins, as far as
// the service h has applied it.
func began(ctx context.Context, c *catalog.ClusterView, h *hosted.Member) (loaded bool, err error) {
	err = h.Group.Do(ctx, func(cluster.Now) { loaded = c.StateHash == "" || h.Core.LastLoad() != 0 })
	return loaded, err
}
