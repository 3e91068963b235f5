package leaders

import (
	"context"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// A server whose disk is nearly full tells the others. The leader of a cluster refuses
// new messages, before they enter the log, while fewer than a majority of the services
// are up and have room. Acknowledgements and deletions continue, because they free
// space. They need a majority too. So while one service is down, the others that form
// the majority must not be filled up.
//
// Only the leader's check of new messages uses these reports. A server that reports
// nothing counts as having room.

const (
	// spaceEvery is how often a server looks at its disks.
	spaceEvery = 100 * time.Millisecond
	// shortageEvery is how often it repeats that it has no room.
	shortageEvery = time.Second

	// leaveEvery spaces the attempts to hand leadership to a service that has room.
	leaveEvery = 5 * time.Second
)

// watchSpace tells the other servers when this one has no room on disk or in memory, until ctx ends.
func (mv *Mover) watchSpace(ctx context.Context) {
	tick := time.NewTicker(spaceEvery)
	defer tick.Stop()
	var said []realm.Durability
	var demanded *memory.Shortage
	var when, left, evicted time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-mv.memoryChanged:
		}
		now := time.Now()
		mv.Peers.Shortages.Expire(now)
		short := mv.Engines.Full()
		mv.noteRoom(len(said) > 0, len(short) > 0)
		demand := mv.Process.Memory.Shortage()
		if !demand.Reached(memory.Short) && !demand.LimitsKeys() {
			demand = nil // no leader acts on a warning
		}
		if !slices.Equal(short, said) || demand != demanded || (len(short) > 0 || demand != nil) && now.Sub(when) >= shortageEvery {
			mv.Peers.TellShortage(ctx, peers.Shortage{Server: mv.Process.ServerID(), Short: short, Memory: demand})
			said, demanded, when = short, demand, now
		}
		if (demand.LimitsKeys() || mv.Peers.Shortages.Keys.Load()) && now.Sub(evicted) >= evictEvery {
			mv.evictKeys(ctx)
			evicted = now
		}
		if len(short) > 0 && now.Sub(left) >= leaveEvery {
			mv.leaveLead(ctx)
			left = now
		}
	}
}

// leaveLead hands the leadership of the realm, and of clusters without room on this
// server, to servers that have room.
func (mv *Mover) leaveLead(ctx context.Context) {
	v := mv.Realm.View()
	if v == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	if g, heirs := mv.Realm.Group(), mv.successors(); g != nil && g.Leads() && heirs != nil {
		if err := g.HandOver(ctx, heirs); err != nil {
			mv.Process.Logger.Warn("leadership not handed over", "group", "realm", "err", err)
		}
	}
	for _, h := range mv.Services.All() {
		c := v.ClusterByID(h.Cluster)
		if c == nil || !h.Leads() || h.Log.Space() == cluster.SpaceEnough {
			continue
		}
		names := mv.Finder.WithoutRoom(c)
		if 2*(len(c.Services)-len(names)) <= len(c.Services) {
			continue // too few others have room to be a better choice
		}
		weights := map[uint64]int{}
		for _, svc := range c.Services {
			if !svc.NoLead && !slices.Contains(names, svc.ServerName) {
				weights[svc.ReplicaID] = svc.Preference()
			}
		}
		if err := h.Group.HandOver(ctx, weights); err != nil {
			mv.Process.Logger.Warn("leadership not handed over", "cluster", c.Name, "err", err)
		}
	}
}

// successors returns the core servers that should lead the realm instead of this one, with
// their weights. It returns nil if there is none.
func (mv *Mover) successors() map[uint64]int {
	if mv.Engines.Space(datadir.RealmMode) == cluster.SpaceEnough {
		return nil
	}
	return successorsOf(mv.Realm.Core(), func(id uint64) bool {
		return id == mv.Process.ServerID() || mv.Peers.Shortages.Of(id, datadir.RealmMode)
	})
}

// successorsOf returns the core servers that have room, if they are a majority.
func successorsOf(core []realmnode.CoreServer, short func(server uint64) bool) map[uint64]int {
	heirs := map[uint64]int{}
	for _, c := range core {
		if !short(c.ID) {
			heirs[c.Seat] = 1
		}
	}
	if 2*len(heirs) <= len(core) {
		return nil
	}
	return heirs
}

// noteRoom makes an event of a disk that has become full, or has room again.
func (mv *Mover) noteRoom(wasFull, full bool) {
	switch {
	case full && !wasFull:
		mv.Process.Events.Add(eventlog.DiskFull, "", "the disk of %s is nearly full; acknowledge messages, or make room", mv.Data)
	case wasFull && !full:
		mv.Process.Events.Add(eventlog.DiskRoom, "", "the disk of %s has room again", mv.Data)
	}
}
