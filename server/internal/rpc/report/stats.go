package report

import (
	"context"
	"fmt"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (
	// statsDurables bounds the durables of one store in an answer of Stats, and statsDurablesInAll
	// those of all stores.
	statsDurables      = 1000
	statsDurablesInAll = 10_000
	// statsTime is how long Stats waits for groups. Clients wait one second.
	statsTime = 700 * time.Millisecond
)

// survey is what one turn of a group has shown.
type survey struct {
	cluster.Position
	leads   bool
	term    uint64
	load    uint64 // the last one; a load replaces stores and durables
	mono    int64
	pinned  uint64
	invalid uint64 // commands
	stores  []service.StoreFlow
}

// surveyAll asks the running services at the same time, so that a stalled one does not hide the
// others. A service that does not answer before ctx ends has no entry.
func surveyAll(ctx context.Context, services []*hosted.Member, choice service.Choice) map[*hosted.Member]*survey {
	found := make([]*survey, len(services))
	var asking sync.WaitGroup
	for i, h := range services {
		asking.Go(func() {
			_ = h.Group.Do(ctx, func(now cluster.Now) { // on an error, the entry stays nil
				v := &survey{Position: h.Group.Position(), load: h.Core.LastLoad(), mono: now.Mono, stores: h.Core.Flows(choice, now)}
				v.term, v.leads = h.Core.Leads()
				v.pinned, _ = h.Core.Pinned()
				v.invalid = h.Core.Invalid()
				found[i] = v
			})
		})
	}
	asking.Wait()
	all := make(map[*hosted.Member]*survey, len(services))
	for i, v := range found {
		if v != nil {
			all[services[i]] = v
		}
	}
	return all
}

// Stats implements perdurepb.AdminServer.
func (rep *Reporter) Stats(ctx context.Context, m *perdurepb.StatsRequest) (*perdurepb.StatsResponse, error) {
	if err := rep.Realm.Forming(); err != nil {
		return nil, err
	}
	v := rep.Realm.View()
	if m.GetStore() != "" {
		if c, _ := v.StoreNamed(m.GetStore()); c == nil {
			_, err := rep.Finder.StoreTarget(ctx, "", m.GetStore()) // says that there is no such store, and suggests one
			if err != nil {
				return nil, fault.Of(err)
			}
		}
	}
	r := &perdurepb.StatsResponse{Server: rep.Process.Name}
	down := rep.Peers.Down()
	for _, srv := range v.Servers {
		// Only core servers are sure to be connected to each other.
		lost := down[srv.ID] && srv.Core && rep.Realm.IsCore()
		r.Servers = append(r.Servers, &perdurepb.ServerStatus{Name: srv.Name, Client: srv.Client, Up: !lost, Core: srv.Core})
	}
	var leaders []*hosted.Member
	led := map[uint64]*hosted.Member{}
	for _, h := range rep.Services.All() {
		if h.Leads() && !rep.Process.Fitness.Hangs(h.Cluster) {
			leaders, led[h.Cluster] = append(leaders, h), h
		}
	}
	ctx, cancel := context.WithTimeout(ctx, statsTime)
	defer cancel()
	surveys := surveyAll(ctx, leaders, service.Choice{
		Store: m.GetStore(), Most: int(min(m.GetDurables(), statsDurables)), Total: statsDurablesInAll / max(len(leaders), 1), Busiest: true,
		Sum: m.GetSum() && m.GetStore() == "",
	})
	for i := range v.Clusters {
		c := &v.Clusters[i]
		out := &perdurepb.ClusterStats{Name: c.Name}
		if found := surveys[led[c.ID]]; found != nil && found.leads {
			rep.addStats(out, c, led[c.ID], found)
		}
		r.Clusters = append(r.Clusters, out)
	}
	return r, nil
}

// addStats adds what the leader of a cluster knows.
func (rep *Reporter) addStats(out *perdurepb.ClusterStats, c *catalog.ClusterView, h *hosted.Member, found *survey) {
	out.Leader, out.Term, out.Stamp, out.Suspended = rep.Process.Name, found.term, found.mono, h.Suspended.Load()
	out.Origin = fmt.Sprintf("%x-%d-%d-%d-%d", rep.Process.Incarnation, c.ID, h.Epoch, found.term, found.load)
	for _, svc := range c.Present() {
		lag := found.lag(svc.ReplicaID)
		out.Services = append(out.Services, &perdurepb.ServiceLag{Name: svc.Name, Server: svc.ServerName, Entries: lag.Entries, Bytes: lag.Bytes})
	}
	for i := range found.stores {
		st := &found.stores[i]
		p := &perdurepb.StoreStats{
			Name: st.Name, Messages: st.Messages, Bytes: st.Bytes, Published: st.Published, PublishedBytes: st.PublishedBytes,
			Flow: flowProto(&st.Flow), DurableCount: st.DurableCount, Unwanted: st.Unwanted, UnwantedFromLinks: st.UnwantedFromLinks,
		}
		for j := range st.Durables {
			d := &st.Durables[j]
			p.Durables = append(p.Durables, &perdurepb.DurableStats{Name: d.Name, Type: d.Kind.String(), Flow: flowProto(&d.Flow)})
		}
		out.Stores = append(out.Stores, p)
	}
}

// lag returns the lag of a seat. A service that has no seat yet lacks all entries.
func (v *survey) lag(seat uint64) cluster.Lag {
	if lag, ok := v.Lags[seat]; ok {
		return lag
	}
	return cluster.Lag{Entries: v.Applied}
}

func flowProto(f *service.Flow) *perdurepb.Flow {
	return &perdurepb.Flow{
		Pending: f.Pending, Unacked: f.Unacked, Subscribers: f.Subscribers, OldestAge: f.OldestAge,
		Delayed: f.Delayed, OldestDueAge: f.OldestDue,
		Delivered: f.Delivered, Acknowledged: f.Acknowledged, Redelivered: f.Redelivered,
		DeadLetters: f.Dropped[store.Failed], Expired: f.Dropped[store.Expired],
	}
}
