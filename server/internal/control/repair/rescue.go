package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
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

// rescued is the answer.
type rescued struct {
	StateHash string `json:"state_hash"`
	// File has the state in the state directory of the server. It is empty if the file was
	// saved for an earlier epoch.
	File      string `json:"file,omitempty"`
	Suspended bool   `json:"suspended,omitempty"` // the cluster was
	// Unloaded says that damage ends the log before any load. So the saved state lacks the messages with which the epoch began.
	Unloaded bool `json:"unloaded,omitempty"`
	// Wanted says that the server was started with --load. It answers Final.
	Wanted bool `json:"wanted,omitempty"`
	// Damaged says why the state can never be saved. After any other error it may be saved
	// later.
	Damaged string `json:"damaged,omitempty"`
}

// endReplicas has the replicas of a cluster end for good, so that none of them confirms
// anything that the next epoch will not have. It returns what their servers say after that.
func (rp *Repairer) endReplicas(ctx context.Context, c *catalog.ClusterView, missing []uint64) (map[uint64]lostquorum.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, realmnode.ReadmitTimeout)
	defer cancel()
	there := slices.DeleteFunc(c.All(), func(svc catalog.ServiceView) bool { return slices.Contains(missing, svc.ReplicaID) })
	for _, svc := range there {
		if _, err := rescueCall.Ask(ctx, rp.Peers, svc.ServerID, rescue{Cluster: c.ID, Epoch: c.Epoch, Seat: svc.ReplicaID, End: true}); err != nil {
			return nil, fmt.Errorf("service %s: %w", svc.Name, err)
		}
	}
	members := rp.Services.AskMembers(ctx, c)
	for _, svc := range there {
		if !members[svc.ReplicaID].Lost {
			return nil, fmt.Errorf("service %s has not ended its replica yet", svc.Name)
		}
	}
	return members, nil
}

// askForBehind has the servers set aside what their logs have behind a damaged entry, and after the entry kept.
func (rp *Repairer) askForBehind(ctx context.Context, c *catalog.ClusterView, members map[uint64]lostquorum.Member, kept uint64) error {
	for _, svc := range c.All() {
		if _, there := members[svc.ReplicaID]; there {
			behind := rescue{Cluster: c.ID, Epoch: c.Epoch, Seat: svc.ReplicaID, End: true, Behind: true, Held: kept}
			if _, err := rescueCall.Ask(ctx, rp.Peers, svc.ServerID, behind); err != nil {
				return fmt.Errorf("service %s: %w; if that lasts, stop server %s, keep its data, and run force-quorum with --missing %[1]s",
					svc.Name, err, svc.ServerName)
			}
		}
	}
	return nil
}

// askForState has the state of a service saved into the state directory of its server.
func (rp *Repairer) askForState(ctx context.Context, c *catalog.ClusterView, members map[uint64]lostquorum.Member, source lostquorum.Member) (rescued, error) {
	if err := rp.askForBehind(ctx, c, members, source.Last); err != nil { // any log may be longer than the source's
		return rescued{}, err
	}
	m := rescue{Cluster: c.ID, Epoch: c.Epoch, Seat: source.Seat}
	m.Held, m.Doubt = heldByMajority(c, members, source)
	return rescueCall.Ask(ctx, rp.Peers, c.Service(m.Seat).ServerID, m)
}

// askForFinal returns the hash of the saved state with which a majority of a cluster in memory has ended, or "". all says that every voter has.
func (rp *Repairer) askForFinal(ctx context.Context, c *catalog.ClusterView) (hash string, all bool, _ error) {
	votes, searches := map[string]int{}, false
	for _, svc := range c.Services {
		final, err := rescueCall.Ask(ctx, rp.Peers, svc.ServerID, rescue{Cluster: c.ID, Epoch: c.Epoch, Seat: svc.ReplicaID, End: true, Final: true})
		if err != nil {
			return "", false, err
		}
		searches = searches || final.Wanted
		votes[final.StateHash]++
		if 2*votes[final.StateHash] > len(c.Services) {
			hash = final.StateHash
		}
	}
	all = hash != "" && votes[hash] == len(c.Services)
	if searches && !all {
		return "", false, nil // the leader looks for the newest file, which may be another one
	}
	return hash, all, nil
}

// askForBeginning finds the state with which the present epoch of a cluster began, and the service whose server has it.
// It returns nil if no server has it.
func (rp *Repairer) askForBeginning(ctx context.Context, c *catalog.ClusterView, members map[uint64]lostquorum.Member) (*catalog.ServiceView, rescued, error) {
	for _, svc := range c.Present() {
		if _, there := members[svc.ReplicaID]; !there {
			continue
		}
		saved, err := rescueCall.Ask(ctx, rp.Peers, svc.ServerID, rescue{Cluster: c.ID, Epoch: c.Epoch, Seat: svc.ReplicaID, End: true, Beginning: true})
		if err != nil || saved.File != "" {
			return &svc, saved, err
		}
	}
	return nil, rescued{}, nil
}

// onRescue answers a server that has a cluster formed again.
func (rp *Repairer) onRescue(ctx context.Context, m rescue) (rescued, error) {
	c := rp.Realm.View().ClusterByID(m.Cluster)
	if c == nil || c.Epoch != m.Epoch || c.Service(m.Seat) == nil {
		return rescued{}, fmt.Errorf("server %s does not know service %d of cluster %d in epoch %d", rp.Process.Name, m.Seat, m.Cluster, m.Epoch)
	}
	h, err := rp.retireReplica(ctx, c, m.Seat)
	if err != nil {
		return rescued{}, err
	}
	if m.End && m.Final {
		hash, wanted := rp.StartLoads.Final(c, h.Name, h.Replica)
		return rescued{StateHash: hash, Wanted: wanted}, nil
	}
	if m.End && m.Beginning {
		file, hash, err := rp.States.Unload(c.Name, c.Epoch)
		return rescued{File: file, StateHash: hash}, err
	}
	if m.End {
		if log, err := rp.Engines.Log(h.Durability, h.Copy); err == nil && m.Behind {
			return rescued{}, rp.SaveBehind(c, h.Name, log, m.Held)
		} else if err == nil {
			log.Lengthen() // a server with a whole copy may have returned since the replica was fenced
		}
		return rescued{}, nil
	}
	if !rp.saving.Begin(c.ID) {
		return rescued{}, fmt.Errorf("server %s is already saving the state of cluster %s", rp.Process.Name, c.Name)
	}
	defer rp.saving.End(c.ID)
	saved := rescued{StateHash: c.StateHash, Suspended: c.Suspended}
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
		return rescued{Damaged: err.Error()}, nil
	}
	if err != nil {
		return rescued{}, err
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

// KeepsOutdated reports whether this server has a copy of a cluster that no service has any more.
func (rp *Repairer) KeepsOutdated(c *catalog.ClusterView) bool {
	for d := range datadir.Modes {
		if len(rp.outdated(d, c)) > 0 {
			return true
		}
	}
	return false
}

// outdated returns the copies of a cluster that no service has any more. A server that has
// just started may know only an earlier view of the realm, so it keeps the copies of later
// services. The realm assigns ascending ids.
func (rp *Repairer) outdated(d realm.Durability, c *catalog.ClusterView) []uint64 {
	old := rp.Engines.Of(d, c.ID) // before the seats are read: a seat is taken before its copy is made
	newest := uint64(0)
	for _, svc := range c.All() {
		newest = max(newest, svc.ReplicaID)
	}
	present := func(seat uint64) bool { return seat > newest || c.Service(seat) != nil }
	taken := rp.Seats.Of(c.ID)
	return slices.DeleteFunc(old, func(id uint64) bool {
		for seat, replica := range taken {
			if present(seat) && id == datadir.CopyID(c.ID, replica) {
				return true
			}
		}
		first := id & 0xffff // the copy may be that of the first replica in a seat
		return taken[first] == 0 && !cluster.AssignedByGroup(first) && present(first)
	})
}

// leftBehind returns the log of a copy without which an epoch began, or that has gone astray. It returns nil for any other copy.
// A copy that the present group has filled is not such a copy. A change of the durability replaces it, and loses nothing.
func (rp *Repairer) leftBehind(l leftover) (*raftlog.Log, error) {
	if l.successor == nil {
		return nil, nil
	}
	if _, last, _ := rp.Engines.Position(l.durability, l.copy); last == 0 {
		return nil, nil
	}
	log, err := rp.Engines.Log(l.durability, l.copy)
	if err != nil {
		return nil, err
	}
	absent := l.successor.Late && !cluster.AssignedIn(log.Copy().ReplicaID, l.cluster.Epoch)
	if absent || log.Absent() || log.Astray() {
		return log, nil
	}
	return nil, nil
}

// wasReader reports whether a copy that was left behind is of a read replica that was there. No group begins with a read replica.
func wasReader(l leftover, log *raftlog.Log) bool { return l.successor.Reader.Load() && log.GaveUp() }

// recordAbsence marks a copy that was left behind. The realm knows only who was absent when the present epoch began.
// Without the mark, the server would delete the copy unsaved if the cluster is formed once more before the file is written.
func (rp *Repairer) recordAbsence(l leftover) error {
	log, err := rp.leftBehind(l)
	if err != nil || log == nil {
		return err
	}
	if log.Absent() || log.Astray() || wasReader(l, log) {
		return nil
	}
	return log.FenceAsAbsent()
}

// saveLeftBehind sets the state of such a copy aside, because it may have messages that the cluster has lost.
func (rp *Repairer) saveLeftBehind(ctx context.Context, l leftover, log *raftlog.Log) error {
	if wasReader(l, log) {
		return nil
	}
	c, old := l.cluster, *l.successor
	old.Durability, old.Copy, old.Replica = l.durability, l.copy, log.Copy().ReplicaID
	file := rp.States.Unused(rp.nameOfAbsent(c, l.copy, log).File(c.Name, l.service), old.Replica)
	term, err := cluster.TermAlone(log)
	if err != nil {
		return err
	}
	var stores []store.StoreStats
	if err := rp.alone(ctx, c, &old, func(h *hosted.Member) error {
		if err := h.Group.Do(ctx, func(cluster.Now) { stores = h.Core.Stats() }); err != nil {
			return err
		}
		t := rp.Transfer.StateTarget(c, h)
		t.Term = term
		if _, err := rp.States.SaveLast(ctx, t, file); err != nil {
			return &unsavedError{err, stores}
		}
		return nil
	}); err != nil {
		return err
	}
	rp.Process.Logger.Warn("the cluster was formed again without the data of this service; "+
		"its state is set aside, and may have messages that the cluster has lost",
		"cluster", c.Name, "service", l.service, "file", file)
	return nil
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
