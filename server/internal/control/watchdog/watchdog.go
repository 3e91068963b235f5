package watchdog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/fitness"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/control/watchdog/judge"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Options are what a Watchdog needs.
type Options struct {
	Process  *process.Process
	Engines  *datadir.Engines
	Streams  *streaming.Streams
	Peers    *peers.Peers
	Realm    *realmnode.Node
	Services *hosted.Table
	Data     string // the data directory

	Outdone func(cluster uint64) bool // reports whether a majority of a cluster has much quicker disks than the one that hangs here
	Changed func()                    // runs when the server has become fit or unfit; it may wait
}

// Watchdog watches one server.
type Watchdog struct {
	Options
	Wake process.Signal // for a look at once, because a verdict may be outdated

	judge    judge.Judge // Run owns it
	errands  process.Busy[string]
	reported atomic.Pointer[map[uint64]leadership] // by cluster; see witness.go
}

// New returns a Watchdog that answers other servers.
func New(o Options) *Watchdog {
	w := &Watchdog{Options: o, Wake: process.NewSignal()}
	leadersCall.Serve(o.Peers, w.onLeaders)
	hungCall.Serve(o.Peers, w.onHung)
	return w
}

// Run looks at the server until ctx ends.
func (w *Watchdog) Run(ctx context.Context) {
	tick := time.NewTicker(judge.LookEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.look(ctx, true)
		case <-w.Wake:
			w.look(ctx, false)
		}
	}
}

func (w *Watchdog) look(ctx context.Context, counted bool) {
	v := w.Realm.View()
	if v == nil || w.Process.ServerID() == 0 {
		return // the server refuses clients anyway
	}
	up := w.reached()
	sights := w.sights(v, up)
	before := w.Process.Fitness.Verdicts()
	now := w.verdicts(v, up, sights, w.judge.Look(sights, up, counted))
	w.Process.Fitness.Post(now)
	w.announce(before, now)
	if now.Disk.Problem {
		w.endStreams(v, before, now)
		w.errand("wake", func() { w.wakeFollowers(ctx) })
	}
	if counted {
		w.hearWitnesses(ctx, sights, up)
	}
}

// errand runs f on a goroutine, unless the last errand of that name still runs.
func (w *Watchdog) errand(name string, f func()) {
	if w.errands.Begin(name) {
		w.Process.Go(func() {
			defer w.errands.End(name)
			f()
		})
	}
}

func (w *Watchdog) reached() judge.Reached {
	up := judge.Reached{}
	for id, down := range w.Peers.Down() {
		up[id] = !down
	}
	up[w.Process.ServerID()] = true
	delete(up, 0) // the id of no leader, and of a server that has not registered
	return up
}

// sights returns one sight for each cluster of v. In a realm without clusters, the core servers stand for one.
func (w *Watchdog) sights(v *catalog.View, up judge.Reached) []judge.Sight {
	if len(v.Clusters) == 0 {
		s := judge.Sight{Cluster: fitness.AnyCluster}
		for _, c := range w.Realm.Core() {
			s.Voters = append(s.Voters, c.ID)
		}
		return []judge.Sight{s}
	}
	sights, reported := make([]judge.Sight, len(v.Clusters)), w.reported.Load()
	for i := range v.Clusters {
		c := &v.Clusters[i]
		s := judge.Sight{Cluster: c.ID, Voters: serversOf(c.Services), Leaving: serversOf(c.Leaving), Leader: w.leadershipOf(c.ID, up).Server}
		for _, h := range w.Services.Of(c.ID) {
			s.Hung = max(s.Hung, w.Engines.Hung(h.Durability))
		}
		s.Outdone = w.Outdone(c.ID)
		if reported != nil {
			s.Reported = (*reported)[c.ID].Server
		}
		sights[i] = s
	}
	return sights
}

func serversOf(services []catalog.ServiceView) []uint64 {
	ids := make([]uint64, len(services))
	for i := range services {
		ids[i] = services[i].ServerID
	}
	return ids
}
