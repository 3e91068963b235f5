package server

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm"
	table "github.com/perdure/perdure/server/metrics"
)

// scrapeTime is how long a scrape waits for groups. A group that takes longer counts as not running.
const scrapeTime = 2 * time.Second

// observed counts refused batches by their reason.
type observed struct {
	mu       sync.Mutex
	refusals map[perdurepb.Reason]uint64
}

// usualRefusals are reported from the start. Prometheus sees no increase in the first value of a series.
var usualRefusals = []perdurepb.Reason{
	perdurepb.Reason_REASON_STORE_FULL, perdurepb.Reason_REASON_SUSPENDED, perdurepb.Reason_REASON_READ_ONLY,
	perdurepb.Reason_REASON_MESSAGE_TOO_LARGE, perdurepb.Reason_REASON_BATCH_TOO_LARGE, perdurepb.Reason_REASON_BATCH_CORRUPT,
}

// refused counts a refused batch.
func (o *observed) refused(why perdurepb.Reason) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.refusals == nil {
		o.refusals = map[perdurepb.Reason]uint64{}
	}
	o.refusals[why]++
}

func (o *observed) refusalCounts() map[perdurepb.Reason]uint64 {
	counts := map[perdurepb.Reason]uint64{}
	for _, why := range usualRefusals {
		counts[why] = 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.Copy(counts, o.refusals)
	return counts
}

// serveMetrics answers a scrape.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	s.scrapes().ServeHTTP(w, r)
}

// collect reads the counters of all parts of the server.
func (s *Server) collect(out *table.Scrape) {
	var err error
	defer s.recovered("metrics", &err)
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTime)
	defer cancel()
	s.collectServer(out)
	s.collectPeers(out)
	s.collectEngines(out)
	if v := s.realm.view(); v != nil {
		s.collectClusters(ctx, out, v)
	}
}

func (s *Server) collectServer(out *table.Scrape) {
	name, revision := "", uint64(0)
	if v := s.realm.view(); v != nil && v.Realm != nil {
		name, revision = v.Realm.Name, v.Revision
	}
	out.Count(table.Info, 1, version.Build(), name, s.config.Region)
	out.Count(table.Revision, revision)
	out.Flag(table.Ready, len(s.unready()) == 0)
	for use, keeper := range map[string]*certs.Keeper{"clients": s.tls.own, "peers": s.tls.peer} {
		if keeper != nil {
			_, end := keeper.Ends()
			out.Value(table.Certificate, float64(end.Unix()), use)
		}
	}
	connections, most := s.clients.count()
	out.Value(table.Connections, float64(connections))
	out.Value(table.MostClients, float64(most))
	out.Value(table.Streams, float64(s.streams.count()))
	out.Value(table.ClientMemory, float64(s.meter.Held()))
	out.Value(table.ValueCache, float64(s.cachedBytes()))
	for why, n := range s.observed.refusalCounts() {
		out.Count(table.Refusals, n, strings.TrimPrefix(why.String(), "REASON_"))
	}
	out.Count(table.Unconfirmed, s.dropped.Load())
	out.Count(table.Panics, s.panics.Load())
	if s.realm.isCore() {
		leads, runs, term := false, false, uint64(0)
		if g := s.realm.group(); g != nil && g.Err() == nil {
			_, term = g.Leader()
			leads, runs = g.Leads(), true
		}
		out.Flag(table.Leader, leads, table.Realm)
		out.Count(table.Term, term, table.Realm)
		out.Flag(table.Running, runs && s.realm.failure() == nil, table.Realm)
	}
}

// collectPeers reports the core servers, and those that share a cluster with this one. The realm
// also knows servers that were drained and switched off, and these must not raise alerts.
func (s *Server) collectPeers(out *table.Scrape) {
	needed := map[string]bool{}
	if s.realm.isCore() {
		for _, c := range s.realm.core() {
			needed[c.Name] = true
		}
	}
	if v := s.realm.view(); v != nil {
		for _, h := range s.all() {
			if c := v.ClusterByID(h.cluster); c != nil {
				for _, svc := range c.All() {
					needed[svc.ServerName] = true
				}
			}
		}
	}
	for _, p := range s.transport.Peers() {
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

func (s *Server) collectEngines(out *table.Scrape) {
	for mode, engine := range s.engines.opened() {
		m, name := engine.Metrics(), mode.String()
		out.Value(table.CacheBytes, float64(m.CacheBytes), name)
		out.Count(table.CacheHits, m.CacheHits, name)
		out.Count(table.CacheMisses, m.CacheMisses, name)
		if mode == realm.Memory {
			continue
		}
		out.Times(table.FsyncTime, m.SyncTimes, name)
		out.Count(table.Written, m.Written, name)
		out.Count(table.LogBytes, m.DiskBytes, name)
		out.Flag(table.DiskFull, engine.Space() != cluster.SpaceEnough, name)
		out.Count(table.Damage, m.Damage, name)
		if m.TotalBytes > 0 {
			out.Count(table.DiskFree, m.FreeBytes, name)
			out.Count(table.DiskSize, m.TotalBytes, name)
		}
	}
}
