package report

import (
	"context"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
	table "github.com/perdure/perdure/server/metrics"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// collectBacklogs lets the gateway read the stores of the leaders that have just answered. They get a time of their own,
// because a stalled service may have used up that of the scrape.
func (rep *Reporter) collectBacklogs(ctx context.Context, out *table.Scrape, v *catalog.View, surveys map[*hosted.Member]*survey) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), scrapeTime)
	defer cancel()
	leaders := map[uint64]*hosted.Member{}
	for h, found := range surveys {
		if found.leads {
			leaders[h.Cluster] = h
		}
	}
	rep.Backlogs(out, func(name string) (list []table.Backlog, leads bool) {
		c, _ := v.StoreNamed(name)
		if c == nil || leaders[c.ID] == nil {
			return nil, false
		}
		h := leaders[c.ID]
		_ = h.Group.Do(ctx, func(now cluster.Now) { list, leads = backlogsOf(h.Core, name, now) }) // on an error, leads stays false
		return list, leads
	})
}

// backlogsOf describes the durables of a store, the oldest first. It reports whether the service leads that store.
func backlogsOf(svc *service.Core, name string, now cluster.Now) (list []table.Backlog, leads bool) {
	st, found := svc.Machine.StoreByName(name)
	if _, leads = svc.Leads(); !leads || !found {
		return nil, false
	}
	svc.Machine.Durables(st.ID(), func(d store.Durable) bool {
		if d.Internal() {
			return true
		}
		b := table.Backlog{Durable: d.Name(), Failed: d.Dropped(store.Failed), Expired: d.Dropped(store.Expired), Discarded: d.Dropped(store.Discarded)}
		b.Acknowledged = d.Acked() - min(d.Acked(), b.Failed+b.Expired+b.Discarded+d.Dropped(store.Purged))
		if d.Pending().Len() > 0 {
			f := svc.FlowOf(st, d, now)
			failed, _ := svc.Failed(d.ID())
			b.Pending, b.Unacked, b.OldestAge, b.Expiring = f.Pending, f.Unacked, time.Duration(f.OldestAge), d.Expiring()
			b.Ready = f.Pending - min(f.Pending, f.Unacked+failed+svc.Leaving(d))
		}
		list = append(list, b)
		return true
	})
	return list, true
}
