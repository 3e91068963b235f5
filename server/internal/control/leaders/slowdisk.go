package leaders

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/placement"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// This file moves leadership away from a disk that is slow or hangs. [placement.Disk] decides. The watchdog uses the same decision.

// slowSync is the time of a sync from which a voter compares its disk with the others. Mode async waits only for very late syncs.
var slowSync = map[realm.Durability]time.Duration{realm.Sync: 25 * time.Millisecond, realm.Async: time.Second, realm.Memory: math.MaxInt64}

// diskCall asks a server about its disk for a mode.
const diskCall = peers.Call[realm.Durability, placement.DiskReport](peers.CallDisk)

// disks has this server's disk for each mode. Only watchDisks changes it.
type disks struct {
	byMode  sync.Map
	outdone atomic.Pointer[map[uint64]bool] // by cluster
	leaving process.Busy[realm.Durability]
	heard   sync.Map // a heardReport for each diskID
}

type diskID struct {
	server uint64
	mode   realm.Durability
}

type heardReport struct {
	placement.DiskReport
	at time.Time
}

// reportLasts is how long a report stands in for a late one. Otherwise one late answer would lift the verdict on a hung disk.
const reportLasts = 4 * placeEvery

func (d *disks) of(mode realm.Durability) *placement.Disk {
	found, _ := d.byMode.Load(mode)
	copied, _ := found.(placement.Disk)
	return &copied
}

func (d *disks) set(mode realm.Durability, disk *placement.Disk) { d.byMode.Store(mode, *disk) }

func (mv *Mover) onDisk(_ context.Context, mode realm.Durability) (placement.DiskReport, error) {
	disk, now := mv.disks.of(mode), time.Since(mv.Process.Began)
	disk.SeeWait(now, mv.Engines.Hung(mode))
	return disk.Report(now), nil
}

func (mv *Mover) askDisk(ctx context.Context, server uint64, mode realm.Durability) (placement.DiskReport, error) {
	ctx, cancel := context.WithTimeout(ctx, placeEvery)
	defer cancel()
	return diskCall.Ask(ctx, mv.Peers, server, mode)
}

// reportOf is askDisk for a comparison.
func (mv *Mover) reportOf(ctx context.Context, server uint64, mode realm.Durability) (placement.DiskReport, error) {
	r, err := mv.askDisk(ctx, server, mode)
	if err == nil {
		mv.disks.heard.Store(diskID{server, mode}, heardReport{r, time.Now()})
		return r, nil
	}
	found, _ := mv.disks.heard.Load(diskID{server, mode})
	last, ok := found.(heardReport)
	if ok && time.Since(last.at) < reportLasts {
		return last.DiskReport, nil
	}
	return r, err
}

// Outdone reports whether this server's disk hangs, while a majority of a cluster has much quicker ones.
func (mv *Mover) Outdone(cluster uint64) bool {
	outdone := mv.disks.outdone.Load()
	return outdone != nil && (*outdone)[cluster]
}

// watchDisks measures the disks, and hands over the groups that a bad one delays, until ctx ends. It waits for no disk and no group.
func (mv *Mover) watchDisks(ctx context.Context) {
	tick := time.NewTicker(placeEvery)
	defer tick.Stop()
	compared := map[realm.Durability]time.Time{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		outdone := map[uint64]bool{}
		for mode, slow := range slowSync {
			disk, now := mv.disks.of(mode), time.Since(mv.Process.Began)
			disk.See(now, mv.Engines.SyncTimes(mode))
			disk.SeeWait(now, mv.Engines.Hung(mode))
			mv.disks.set(mode, disk)
			if disk.Hangs() || disk.Sync() >= slow && time.Since(compared[mode]) >= leaveEvery {
				mv.handOverAll(mode, mv.compareDisks(ctx, mode, outdone))
				compared[mode] = time.Now()
			}
		}
		mv.disks.outdone.Store(&outdone)
	}
}

// compareDisks returns a handover for each group of a mode that this server leads, and whose majority has much quicker disks.
// A follower compares its disk too, so that it gets no leadership. If the disk hangs, the clusters with such a majority enter outdone.
func (mv *Mover) compareDisks(ctx context.Context, mode realm.Durability, outdone map[uint64]bool) (handovers []func()) {
	v := mv.Realm.View()
	if v == nil {
		return nil
	}
	services := slices.DeleteFunc(slices.Clone(mv.Services.All()), func(h *hosted.Member) bool {
		return v.ClusterByID(h.Cluster) == nil || h.Durability != mode
	})
	disk, core := mv.disks.of(mode), mv.coreLedOn(mode)
	asked := slices.Collect(maps.Keys(core))
	for _, h := range services {
		asked = append(asked, voterServers(v.ClusterByID(h.Cluster))...)
	}
	slices.Sort(asked)
	reports := peers.Gather(slices.Values(slices.Compact(asked)), func(server uint64) (placement.DiskReport, error) {
		return mv.reportOf(ctx, server, mode)
	})
	for _, h := range services {
		c := v.ClusterByID(h.Cluster)
		quick := disk.Quicker(slowSync[mode], voterServers(c), reports)
		switch {
		case len(quick) == 0:
		case disk.Hangs():
			outdone[c.ID] = true
			if h.Leads() {
				weights := heirs(c, func(svc *catalog.ServiceView) bool { return !slices.Contains(quick, svc.ServerID) })
				handovers = append(handovers, func() { resign(ctx, h.Group, weights) })
			}
		case h.Running() && c.Durability == mode && c.Votes(h.Seat) && !h.Yields(c):
			mv.shun(mode)
			if h.Leads() && !h.Suspended.Load() {
				handovers = append(handovers, func() { mv.leaveSlowDisk(ctx, c, h, quick) })
			}
		}
	}
	weights := map[uint64]int{}
	for _, server := range disk.Quicker(slowSync[mode], slices.Sorted(maps.Keys(core)), reports) {
		weights[core[server]] = 1
	}
	if g := mv.Realm.Group(); g != nil && disk.Hangs() && len(weights) > 0 {
		handovers = append(handovers, func() { resign(ctx, g, weights) })
	}
	return handovers
}

// coreLedOn returns the seats of the core servers by their ids, if this server leads the realm on the disk of a mode.
func (mv *Mover) coreLedOn(mode realm.Durability) map[uint64]uint64 {
	seats := map[uint64]uint64{}
	if g := mv.Realm.Group(); g != nil && g.Leads() && mode == datadir.RealmMode {
		for _, c := range mv.Realm.Core() {
			seats[c.ID] = c.Seat
		}
	}
	return seats
}

func voterServers(c *catalog.ClusterView) []uint64 {
	servers := make([]uint64, len(c.Services))
	for i := range c.Services {
		servers[i] = c.Services[i].ServerID
	}
	return servers
}

// handOverAll runs handovers in the background, unless earlier ones of the mode still run.
func (mv *Mover) handOverAll(mode realm.Durability, handovers []func()) {
	if len(handovers) == 0 || !mv.disks.leaving.Begin(mode) {
		return
	}
	atOnce := movesAtOnce
	if mv.disks.of(mode).Hangs() {
		atOnce = len(handovers) // a group without turns would hold up the others
	}
	mv.Process.Go(func() {
		defer mv.disks.leaving.End(mode)
		var wg sync.WaitGroup
		slots := make(chan struct{}, atOnce)
		for _, handOver := range handovers {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				handOver()
			})
		}
		wg.Wait()
	})
}

// resign hands a group over at once, because its disk hangs. It writes no log line, because that could hang too.
func resign(ctx context.Context, g leading, weights map[uint64]int) {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	_ = g.HandOver(ctx, weights) // the next comparison tries again
}

// leaveSlowDisk hands a cluster to the best service on one of the quick servers.
func (mv *Mover) leaveSlowDisk(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, quick []uint64) {
	var candidates []*catalog.ServiceView
	for i := range c.Services {
		svc := &c.Services[i]
		if !svc.NoLead && slices.Contains(quick, svc.ServerID) {
			candidates = append(candidates, svc)
		}
	}
	slices.SortStableFunc(candidates, func(a, b *catalog.ServiceView) int { return cmp.Compare(b.Preference(), a.Preference()) })
	for _, to := range candidates {
		err := mv.moveLead(ctx, c, h, to)
		if err == nil || !h.Leads() {
			return
		}
		mv.Process.Logger.Warn("leadership not handed over", "cluster", c.Name, "err", err)
	}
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
