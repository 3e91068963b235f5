package history

import (
	"context"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// meter makes the reports of this server. A caller holds turn while it uses the rest.
type meter struct {
	turn chan struct{}
	last *report // nil before the first one
	at   time.Time
	idle map[*service.Core]progress // the services in which the last report found nothing
}

// progress differs if a service may have something new to report.
type progress struct {
	applied, tallies uint64
	leads            bool
}

// report returns a report of the present step. All servers ask at about the same time, and get the same one.
func (h *History) report(ctx context.Context) (*report, error) {
	m := &h.meter
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	now := time.Now()
	if m.last != nil && now.Sub(m.at) < h.Step*4/5 {
		return m.last, nil
	}
	// The others get this report too, so it must not end with the first caller.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), measureTime)
	defer cancel()
	r := &report{figures: figures{Lag: map[string]uint64{}}}
	v, seconds, idle := h.Realm.View(), max(now.Sub(m.at), time.Millisecond).Seconds(), map[*service.Core]progress{}
	var asking sync.WaitGroup
	var adding sync.Mutex
	for _, svc := range h.Services.All() {
		if v == nil || !svc.Running() {
			continue
		}
		asking.Go(func() { // so that a stalled service does not hide the others
			var found figures
			var at progress
			var position cluster.Position
			err := svc.Group.Do(ctx, func(now cluster.Now) {
				position = svc.Group.Position()
				at = progress{applied: position.Applied, tallies: svc.Core.Tallies()}
				_, at.leads = svc.Core.Leads()
				if was, ok := m.idle[svc.Core]; !ok || was.differs(at) {
					found = measure(svc.Core, now, seconds, at.leads)
				}
			})
			if err != nil {
				return
			}
			adding.Lock()
			defer adding.Unlock()
			if found.Total == (Values{}) {
				idle[svc.Core] = at
			}
			r.add(&found)
			if at.leads {
				r.addLeader(v, svc, &position)
			}
		})
	}
	asking.Wait()
	m.last, m.at, m.idle = r, now, idle
	return r, nil
}

// differs reports whether a service that had nothing to report at p may have something at q. A follower counts nothing,
// whatever it applies.
func (p progress) differs(q progress) bool {
	return p.tallies != q.tallies || p.leads != q.leads || q.leads && p.applied != q.applied
}

// measure takes the tallies of a service, in a turn of its group. A follower has some if it has led since the last report.
func measure(svc *service.Core, now cluster.Now, seconds float64, leads bool) (found figures) {
	var e entry
	values := func(t store.Tally, f *service.Flow) Values {
		rate := func(n uint64) float32 { return float32(float64(n) / seconds) }
		v := Values{
			Published: rate(t.Published), PublishedBytes: rate(t.PublishedBytes), Delivered: rate(t.Delivered), Acknowledged: rate(t.Acknowledged),
			Redelivered: rate(t.Redelivered), DeadLetters: rate(t.Dropped[store.Failed]), Expired: rate(t.Dropped[store.Expired]),
			Unwanted: rate(t.Unwanted), UnwantedFromLinks: rate(t.UnwantedFromLinks),
		}
		for _, n := range t.Dropped {
			v.Dropped += rate(n)
		}
		if leads {
			v.Pending, v.Unacked, v.Delayed, v.OldestDueAge = float32(f.Pending), float32(f.Unacked), float32(f.Delayed), float32(f.OldestDue)
		}
		return v
	}
	svc.Walk(now, func(st store.Store, f *service.Flow) {
		e = entry{Store: st.Name(), Values: values(st.TakeTally(), f)}
		found.Total.add(&e.Values)
		found.Stores.consider(&e)
	}, func(st store.Store, d store.Durable, f *service.Flow) {
		e = entry{Store: st.Name(), Durable: d.Name(), Values: values(d.TakeTally(), f)}
		found.Durables.consider(&e)
	})
	return found
}

// add adds what a service has found.
func (r *report) add(found *figures) {
	r.Total.add(&found.Total)
	r.Stores.merge(&found.Stores)
	r.Stores.trim()
	r.Durables.merge(&found.Durables)
	r.Durables.trim()
}

// addLeader adds a cluster that this server leads.
func (r *report) addLeader(v *catalog.View, svc *hosted.Member, position *cluster.Position) {
	c := v.ClusterByID(svc.Cluster)
	if c == nil {
		return
	}
	r.Leads = append(r.Leads, c.ID)
	for _, member := range c.Present() {
		if lag, ok := position.Lags[member.ReplicaID]; ok {
			r.Lag[member.ServerName] = max(r.Lag[member.ServerName], lag.Entries)
		}
	}
}
