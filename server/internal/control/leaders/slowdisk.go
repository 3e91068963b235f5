package leaders

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/control/placement"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// This file moves leadership away from a slow disk. [placement.Disk] decides.

// slowSync is the time of a sync from which a voter compares its disk with the others. Mode async waits only for very late syncs.
var slowSync = map[realm.Durability]time.Duration{realm.Sync: 25 * time.Millisecond, realm.Async: time.Second}

// diskCall asks a server about its disk for a mode. Release 0.4.0 refuses it, and so counts as neither quick nor shunned.
const diskCall = peers.Call[realm.Durability, placement.DiskReport](peers.CallDisk)

// disks has this server's disk for each mode. Only watchDisks changes it.
type disks struct{ byMode sync.Map }

func (d *disks) of(mode realm.Durability) *placement.Disk {
	found, _ := d.byMode.Load(mode)
	copied, _ := found.(placement.Disk)
	return &copied
}

func (d *disks) set(mode realm.Durability, disk *placement.Disk) { d.byMode.Store(mode, *disk) }

func (mv *Mover) onDisk(_ context.Context, mode realm.Durability) (placement.DiskReport, error) {
	r := mv.disks.of(mode).Report(time.Since(mv.Process.Began))
	r.Shunned = r.Shunned || mv.Engines.Hung(mode) >= time.Second
	return r, nil
}

func (mv *Mover) askDisk(ctx context.Context, server uint64, mode realm.Durability) (placement.DiskReport, error) {
	ctx, cancel := context.WithTimeout(ctx, placeEvery)
	defer cancel()
	return diskCall.Ask(ctx, mv.Peers, server, mode)
}

// watchDisks measures the syncs, and hands over the clusters that a slow disk delays, until ctx ends.
func (mv *Mover) watchDisks(ctx context.Context) {
	tick := time.NewTicker(placeEvery)
	defer tick.Stop()
	left := map[realm.Durability]time.Time{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for mode, slow := range slowSync {
			disk := mv.disks.of(mode)
			disk.See(time.Since(mv.Process.Began), mv.Engines.SyncTimes(mode))
			mv.disks.set(mode, disk)
			if disk.Sync() >= slow && time.Since(left[mode]) >= leaveEvery {
				mv.leaveSlowDisk(ctx, mode)
				left[mode] = time.Now()
			}
		}
	}
}

// leaveSlowDisk hands over those clusters of a mode whose majority has much quicker disks.
// A follower compares its disk too, so that it gets no leadership.
func (mv *Mover) leaveSlowDisk(ctx context.Context, mode realm.Durability) {
	v := mv.Realm.View()
	if v == nil {
		return
	}
	voters := slices.DeleteFunc(slices.Clone(mv.Services.All()), func(h *hosted.Service) bool {
		c := v.ClusterByID(h.Cluster)
		return c == nil || c.Durability != mode || !h.Running() || !c.Votes(h.Seat) || h.Yields(c)
	})
	asked := map[uint64]bool{}
	for _, h := range voters {
		for _, svc := range v.ClusterByID(h.Cluster).Services {
			asked[svc.ServerID] = true
		}
	}
	reports := peers.Gather(maps.Keys(asked), func(server uint64) (placement.DiskReport, error) { return mv.askDisk(ctx, server, mode) })
	var wg sync.WaitGroup
	slots := make(chan struct{}, movesAtOnce)
	for _, h := range voters {
		c := v.ClusterByID(h.Cluster)
		quick := quickHeirs(c, mv.disks.of(mode), reports)
		if len(quick) == 0 {
			continue
		}
		mv.shun(mode)
		if !h.Leads() || h.Suspended.Load() {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			for _, to := range quick {
				err := mv.moveLead(ctx, c, h, to)
				if err == nil || !h.Leads() {
					return
				}
				mv.Process.Logger.Warn("leadership not handed over", "cluster", c.Name, "err", err)
			}
		})
	}
	wg.Wait()
}

// quickHeirs returns the services that should lead instead of the one on a disk, the best first.
func quickHeirs(c *catalog.ClusterView, disk *placement.Disk, reports map[uint64]placement.DiskReport) (heirs []*catalog.ServiceView) {
	voters := make([]uint64, len(c.Services))
	for i, svc := range c.Services {
		voters[i] = svc.ServerID
	}
	quick := disk.Quicker(voters, reports)
	for i := range c.Services {
		svc := &c.Services[i]
		if !svc.NoLead && slices.Contains(quick, svc.ServerID) {
			heirs = append(heirs, svc)
		}
	}
	slices.SortStableFunc(heirs, func(a, b *catalog.ServiceView) int { return cmp.Compare(b.Preference(), a.Preference()) })
	return heirs
}

func (mv *Mover) shun(mode realm.Durability) {
	disk := mv.disks.of(mode)
	if disk.Slow() == 0 {
		disk.Shun()
		mv.disks.set(mode, disk)
		mv.Process.Events.Add(eventlog.DiskSlow, "", "%s", mv.slowProblem(mode, disk.Slow()))
	}
}

// DiskProblems describes the disks of this server that are too slow to lead.
func (mv *Mover) DiskProblems() (problems []findings.Finding) {
	for _, mode := range slices.Sorted(maps.Keys(slowSync)) {
		if took := mv.disks.of(mode).Slow(); took > 0 {
			problems = append(problems, mv.slowProblem(mode, took))
		}
	}
	return problems
}

func (mv *Mover) slowProblem(mode realm.Durability, took time.Duration) findings.Finding {
	text := fmt.Sprintf("the disk of server %s is much slower than the others: most of its last syncs took over %v, so it avoids leading %s clusters",
		mv.Process.Name, took, mode)
	return findings.Finding{Kind: findings.DiskSlow, Server: mv.Process.Name, Text: text, Advice: "check or replace that disk", Problem: true}
}
