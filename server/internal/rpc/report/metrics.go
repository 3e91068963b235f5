package report

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm"
	table "github.com/perdure/perdure/server/metrics"
)

// scrapeTime is how long a scrape waits for groups. A group that takes longer counts as not running.
const scrapeTime = 2 * time.Second

// ServeMetrics answers a scrape.
func (rep *Reporter) ServeMetrics(w http.ResponseWriter, r *http.Request) {
	rep.scrapes().ServeHTTP(w, r)
}

// collect reads the counters of all parts of the server.
func (rep *Reporter) collect(out *table.Scrape) {
	var err error
	defer rep.Process.Recovered("metrics", &err)
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTime)
	defer cancel()
	rep.collectServer(out)
	rep.Gateway(out)
	rep.collectPeers(out)
	if !rep.diskHangs() {
		rep.collectEngines(ctx, out)
	}
	if v := rep.Realm.View(); v != nil && ctx.Err() == nil {
		rep.collectClusters(ctx, out, v)
		rep.collectLinks(ctx, out)
		rep.collectArrivals(ctx, out)
	}
}

func (rep *Reporter) collectServer(out *table.Scrape) {
	name, revision := "", uint64(0)
	if v := rep.Realm.View(); v != nil && v.Realm != nil {
		name, revision = v.Realm.Name, v.Revision
	}
	out.Count(table.Info, 1, version.Build(), name, rep.Realm.Self.Region)
	out.Count(table.Revision, revision)
	out.Flag(table.Ready, len(rep.Unready()) == 0)
	unfit := rep.Process.Fitness.Verdicts()
	out.Flag(table.Unfit, unfit.Disk.Problem, "disk")
	out.Flag(table.Unfit, unfit.Network.Problem, "network")
	for use, keeper := range map[string]*certs.Keeper{"clients": rep.TLS.Own, "peers": rep.TLS.Peer} {
		if keeper != nil {
			_, end := keeper.Ends()
			out.Value(table.Certificate, float64(end.Unix()), use)
		}
	}
	connections, most := rep.Clients.Count()
	out.Value(table.Connections, float64(connections))
	out.Value(table.MostClients, float64(most))
	out.Value(table.Streams, float64(rep.Streams.Count()))
	out.Value(table.ClientMemory, float64(rep.Meter.Held()))
	if r := rep.Process.Memory.Report(); r != nil {
		out.Count(table.MemoryUsed, r.Used)
		out.Count(table.MemoryLimit, rep.Process.Memory.Limit.Bytes)
		out.Flag(table.MemoryFull, r.Refuses())
	}
	out.Value(table.ValueCache, float64(rep.Messaging.CachedBytes()))
	for why, n := range rep.Messaging.Refusals.Counts() {
		out.Count(table.Refusals, n, strings.TrimPrefix(why.String(), "REASON_"))
	}
	out.Count(table.Unconfirmed, rep.Messaging.Dropped.Load())
	out.Count(table.Panics, rep.Process.Panics.Load())
	if rep.Realm.IsCore() {
		leads, runs, term := false, false, uint64(0)
		if g := rep.Realm.Group(); g != nil && g.Err() == nil {
			_, term = g.Leader()
			leads, runs = g.Leads(), true
		}
		out.Flag(table.Leader, leads, table.Realm)
		out.Count(table.Term, term, table.Realm)
		out.Flag(table.Running, runs && rep.Realm.Failure() == nil, table.Realm)
		if v := rep.Realm.View(); v != nil {
			out.Count(table.Invalid, v.Undecodable, table.Realm)
		}
	}
}

// collectPeers reports the core servers, and those that share a cluster with this one. The realm
// also knows servers that were drained and switched off, and these must not raise alerts.
func (rep *Reporter) collectPeers(out *table.Scrape) {
	needed := map[string]bool{}
	if rep.Realm.IsCore() {
		for _, c := range rep.Realm.Core() {
			needed[c.Name] = true
		}
	}
	if v := rep.Realm.View(); v != nil {
		for _, h := range rep.Services.All() {
			if c := v.ClusterByID(h.Cluster); c != nil {
				for _, svc := range c.All() {
					needed[svc.ServerName] = true
				}
			}
		}
	}
	for _, p := range rep.Peers.Transport.Peers() {
		if !needed[p.Name] {
			continue
		}
		delete(needed, p.Name)
		out.Flag(table.PeerUp, p.Up, p.Name)
		out.Value(table.PeerRoundTrip, p.RoundTrip.Seconds(), p.Name)
		out.Count(table.PeerSent, p.Sent, p.Name)
		out.Count(table.PeerUnsent, p.Unsent, p.Name)
	}
}

// engineMetrics is what a scrape reads of an engine.
type engineMetrics struct {
	raftlog.Metrics
	space cluster.Space
}

// measureEngines returns nil if ctx ends first. A hung write holds a lock of its engine some seconds before the server knows of it.
// The scrapes of these seconds must not keep their places, or no later one could report the disk.
func (rep *Reporter) measureEngines(ctx context.Context) map[realm.Durability]engineMetrics {
	measured := make(chan map[realm.Durability]engineMetrics, 1)
	rep.Process.Go(func() {
		var err error
		defer rep.Process.Recovered("metrics", &err)
		all := map[realm.Durability]engineMetrics{}
		for mode, engine := range rep.Engines.Opened() {
			all[mode] = engineMetrics{engine.Metrics(), engine.Space()}
		}
		measured <- all
	})
	select {
	case all := <-measured:
		return all
	case <-ctx.Done():
		return nil
	}
}

func (rep *Reporter) collectEngines(ctx context.Context, out *table.Scrape) {
	for mode, m := range rep.measureEngines(ctx) {
		name := mode.String()
		out.Value(table.CacheBytes, float64(m.CacheBytes), name)
		out.Count(table.CacheHits, m.CacheHits, name)
		out.Count(table.CacheMisses, m.CacheMisses, name)
		if mode == realm.Memory {
			continue
		}
		out.Times(table.FsyncTime, m.SyncTimes, name)
		out.Count(table.Written, m.Written, name)
		out.Count(table.LogBytes, m.DiskBytes, name)
		out.Flag(table.DiskFull, m.space != cluster.SpaceEnough, name)
		out.Count(table.Damage, m.Damage, name)
		out.Count(table.Repaired, m.Repaired, name)
		out.Count(table.Verified, m.Verified, name)
		if m.TotalBytes > 0 {
			out.Count(table.DiskFree, m.FreeBytes, name)
			out.Count(table.DiskSize, m.TotalBytes, name)
		}
	}
}
