package report

import (
	"context"
	"maps"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/histogram"
	"github.com/perdure/perdure/internal/standby"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
	table "github.com/perdure/perdure/server/metrics"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// collectClusters reports the services on this server, with their stores and durables.
func (rep *Reporter) collectClusters(ctx context.Context, out *table.Scrape, v *catalog.View) {
	byCluster := map[uint64]*hosted.Member{} // a server may have two replicas of a cluster for a while
	for _, h := range rep.Services.All() {
		if other := byCluster[h.Cluster]; other == nil || standing(h) > standing(other) {
			byCluster[h.Cluster] = h
		}
	}
	running := slices.DeleteFunc(slices.Collect(maps.Values(byCluster)), func(h *hosted.Member) bool { return !h.Running() })
	asked := slices.DeleteFunc(slices.Clone(running), func(h *hosted.Member) bool { return rep.Process.Fitness.Hangs(h.Cluster) })
	// Each cluster offers a few durables even if there are more clusters than places.
	share := max(table.MaxDurables/max(len(running), 1), 4)
	surveys := surveyAll(ctx, asked, service.Choice{Most: share, Total: share})
	c := clusterScrape{out: out, durables: table.MaxDurables, stores: table.MaxStores, timed: table.MaxTimedClusters}
	for i := range v.Clusters {
		view := &v.Clusters[i]
		h := byCluster[view.ID]
		if h == nil {
			continue
		}
		c.service(view, h, surveys[h])
		if rep.Process.Fitness.Hangs(view.ID) {
			continue
		}
		if h.Running() {
			out.Count(table.Damaged, rep.Mender.Damaged(ctx, h), view.Name)
		}
		reportStandby(out, rep.Services.SitesOf(ctx, view))
		if every := view.Backup.Every; every > 0 {
			newest := rep.States.NewestBackup(view.ID)
			if newest.IsZero() {
				newest = rep.Process.Began
			}
			out.Value(table.BackupAge, time.Since(newest).Seconds(), view.Name)
			out.Value(table.BackupEvery, every.Seconds(), view.Name)
		}
	}
	// The stores of a service that did not answer have left their places to others. The sums would
	// fall, and Prometheus would take that for a restart of the counters.
	if len(surveys) < len(running) {
		c.otherStores = nil
	}
	c.rest()
	rep.collectBacklogs(ctx, out, v, surveys)
}

// reportStandby reports the standby site of a cluster that this server leads. sites may be nil.
func reportStandby(out *table.Scrape, sites *perdurepb.ClusterSites) {
	if sites.GetLeader() == "" {
		return
	}
	out.Count(table.StandbyMessages, sites.LagMessages, sites.Cluster)
	out.Count(table.StandbyBytes, sites.LagBytes, sites.Cluster)
	out.Value(table.StandbySeconds, float64(sites.LagMs)/1000, sites.Cluster)
	out.Value(table.StandbyUp, float64(sites.StandbysUp), sites.Cluster)
	out.Flag(table.StandbyWaiting, sites.Waiting, sites.Cluster)
	out.Flag(table.StandbyUnprotected, standby.Exposed(sites), sites.Cluster)
	out.Flag(table.StandbyCopying, sites.Copying, sites.Cluster)
}

// standing ranks the replicas of one cluster on a server.
func standing(h *hosted.Member) int {
	switch {
	case !h.Running():
		return 0
	case h.Group.Leads():
		return 3
	case h.Joined():
		return 2
	}
	return 1
}

// clusterScrape reports clusters within the limits of a scrape, and sums up the rest.
type clusterScrape struct {
	out                     *table.Scrape
	durables, stores, timed int // places that are left

	otherTimes  *clusterTimes      // nil while all have a place
	otherStores *service.StoreFlow // the same
	leadsOther  bool
}

type clusterTimes struct{ publish, commit, apply histogram.Counts }

// service reports a service. found is nil if it does not run, or did not answer.
func (c *clusterScrape) service(view *catalog.ClusterView, h *hosted.Member, found *survey) {
	out, name := c.out, view.Name
	out.Flag(table.Leader, found != nil && found.leads, name)
	out.Flag(table.Running, found != nil && h.Joined(), name)
	if !h.Running() {
		return
	}
	_, term := h.Group.Leader()
	queued, bytes := h.Group.Queued()
	timings := h.Group.Timings()
	out.Count(table.Term, term, name)
	out.Flag(table.Suspended, h.Suspended.Load(), name)
	out.Count(table.Proposals, timings.Proposals.Load(), name)
	out.Value(table.Queued, float64(queued), name)
	out.Value(table.QueuedBytes, float64(bytes), name)
	if view.HasSites() {
		counts := h.Group.StandbyCounts()
		out.Count(table.StandbyLog, counts.Kept, name)
		out.Count(table.StandbyFetched, counts.Fetched, name)
		out.Count(table.StandbyMissed, counts.Missed, name)
	}
	c.times(name, clusterTimes{h.Publishing.Counts(), timings.Commit.Counts(), timings.Apply.Counts()})
	if found == nil {
		return
	}
	out.Count(table.Invalid, found.invalid, name)
	out.Count(table.Commit, found.Commit, name)
	out.Count(table.Applied, found.Applied, name)
	out.Count(table.Pinned, found.pinned, name)
	if found.leads {
		for _, svc := range view.Present() {
			lag := found.lag(svc.ReplicaID)
			out.Count(table.LagEntries, lag.Entries, name, svc.Name)
			out.Count(table.LagBytes, lag.Bytes, name, svc.Name)
		}
	}
	for i := range found.stores {
		c.store(view, &found.stores[i], found.leads)
	}
}

func (c *clusterScrape) times(cluster string, t clusterTimes) {
	if c.timed > 0 {
		c.timed--
		t.report(c.out, cluster)
		return
	}
	if c.otherTimes == nil {
		c.otherTimes = new(clusterTimes)
	}
	c.otherTimes.publish.Add(t.publish)
	c.otherTimes.commit.Add(t.commit)
	c.otherTimes.apply.Add(t.apply)
}

func (t *clusterTimes) report(out *table.Scrape, cluster string) {
	out.Times(table.PublishTime, t.publish, cluster)
	out.Times(table.CommitTime, t.commit, cluster)
	out.Times(table.ApplyTime, t.apply, cluster)
}

func (c *clusterScrape) store(view *catalog.ClusterView, st *service.StoreFlow, leads bool) {
	if c.stores == 0 {
		if c.otherStores == nil {
			c.otherStores = &service.StoreFlow{Name: table.Other}
		}
		c.otherStores.Add(st, leads)
		c.leadsOther = c.leadsOther || leads
		return
	}
	c.stores--
	st.Durables = st.Durables[:min(len(st.Durables), c.durables)]
	c.durables -= len(st.Durables)
	reportStore(c.out, view.Name, st, leads)
	if defined := view.Store(st.ID); defined != nil && leads {
		if defined.MessageLimit > 0 {
			c.out.Value(table.MessageLimit, float64(defined.MessageLimit), view.Name, st.Name)
		}
		if defined.ByteLimit > 0 {
			c.out.Value(table.ByteLimit, float64(defined.ByteLimit), view.Name, st.Name)
		}
	}
}

// rest reports the sums of everything that had no place.
func (c *clusterScrape) rest() {
	if c.otherTimes != nil {
		c.otherTimes.report(c.out, table.Other)
	}
	if c.otherStores != nil {
		reportStore(c.out, table.Other, c.otherStores, c.leadsOther)
	}
}

func reportStore(out *table.Scrape, cluster string, st *service.StoreFlow, leads bool) {
	if leads {
		out.Count(table.Messages, st.Messages, cluster, st.Name)
		out.Count(table.Bytes, st.Bytes, cluster, st.Name)
		out.Count(table.PublishKeys, st.ChosenKeys, cluster, st.Name, "chosen")
		out.Count(table.PublishKeys, st.AutomaticKeys, cluster, st.Name, "automatic")
		out.Count(table.Durables, st.DurableCount, cluster, st.Name)
		out.Count(table.Unlisted, st.DurableCount-uint64(len(st.Durables)), cluster, st.Name)
		out.Count(table.Unwanted, st.EverUnwanted, cluster, st.Name)
		out.Count(table.Evicted, st.Evicted, cluster, st.Name)
		out.Count(table.SpareMessages, st.SpareMessages, cluster, st.Name)
		out.Count(table.SpareBytes, st.SpareBytes, cluster, st.Name)
	}
	out.Count(table.Published, st.Published, cluster, st.Name)
	out.Count(table.PublishedBytes, st.PublishedBytes, cluster, st.Name)
	reportFlow(out, &table.Store, &st.Flow, leads, cluster, st.Name)
	for i := range st.Durables {
		reportFlow(out, &table.Durable, &st.Durables[i].Flow, leads, cluster, st.Name, st.Durables[i].Name)
		if d := &st.Durables[i]; leads && d.Ordered {
			out.Count(table.StuckKeys, d.Stuck.Keys, cluster, st.Name, d.Name)
			out.Flag(table.KeysFull, d.Stuck.Full, cluster, st.Name, d.Name)
			if d.Stuck.Keys > 0 {
				out.Value(table.StuckKey, time.Duration(d.Stuck.For).Seconds(), cluster, st.Name, d.Name)
			}
		}
	}
}

func reportFlow(out *table.Scrape, m *table.Flow, f *service.Flow, leads bool, labels ...string) {
	if leads {
		out.Count(m.Backlog, f.Pending, labels...)
		out.Value(m.OldestAge, time.Duration(f.OldestAge).Seconds(), labels...)
		out.Count(m.Delayed, f.Delayed, labels...)
		out.Value(m.OldestDue, time.Duration(f.OldestDue).Seconds(), labels...)
		out.Count(m.Unacked, f.Unacked, labels...)
		out.Count(m.Subscribers, f.Subscribers, labels...)
		out.Count(m.Credit, f.Credit, labels...)
	}
	out.Count(m.Delivered, f.Delivered, labels...)
	out.Count(m.Redelivered, f.Redelivered, labels...)
	out.Count(m.Acknowledged, f.Acknowledged, labels...)
	out.Count(m.DeadLetters, f.Dropped[store.Failed], labels...)
	out.Count(m.Expired, f.Dropped[store.Expired], labels...)
	out.Count(m.Discarded, f.Dropped[store.Discarded], labels...)
}
