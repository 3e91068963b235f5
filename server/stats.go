package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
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
	leads  bool
	term   uint64
	load   uint64 // the last one; a load replaces stores and durables
	mono   int64
	stores []service.StoreFlow
}

// surveyAll asks the running services at the same time, so that a stalled one does not hide the
// others. A service that does not answer before ctx ends has no entry.
func surveyAll(ctx context.Context, services []*hosted, choice service.Choice) map[*hosted]*survey {
	found := make([]*survey, len(services))
	var asking sync.WaitGroup
	for i, h := range services {
		asking.Go(func() {
			_ = h.group.Do(ctx, func(now cluster.Now) { // on an error, the entry stays nil
				v := &survey{Position: h.group.Position(), load: h.service.LastLoad(), mono: now.Mono, stores: h.service.Flows(choice, now)}
				v.term, v.leads = h.service.Leads()
				found[i] = v
			})
		})
	}
	asking.Wait()
	all := make(map[*hosted]*survey, len(services))
	for i, v := range found {
		if v != nil {
			all[services[i]] = v
		}
	}
	return all
}

// Stats implements perdurepb.AdminServer.
func (s *Server) Stats(ctx context.Context, m *perdurepb.StatsRequest) (*perdurepb.StatsResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	v := s.realm.view()
	if m.GetStore() != "" {
		if c, _ := storeNamed(v, m.GetStore()); c == nil {
			_, err := s.storeTarget(ctx, "", m.GetStore()) // says that there is no such store, and suggests one
			if err != nil {
				return nil, fault.Of(err)
			}
		}
	}
	r := &perdurepb.StatsResponse{Server: s.config.Name}
	down := s.down()
	for _, srv := range v.Servers {
		// Only core servers are sure to be connected to each other.
		lost := down[srv.ID] && srv.Core && s.realm.isCore()
		r.Servers = append(r.Servers, &perdurepb.ServerStatus{Name: srv.Name, Client: srv.Client, Up: !lost, Core: srv.Core})
	}
	var leaders []*hosted
	led := map[uint64]*hosted{}
	for _, h := range s.all() {
		if h.leads() {
			leaders, led[h.cluster] = append(leaders, h), h
		}
	}
	ctx, cancel := context.WithTimeout(ctx, statsTime)
	defer cancel()
	surveys := surveyAll(ctx, leaders, service.Choice{
		Store: m.GetStore(), Most: int(min(m.GetDurables(), statsDurables)), Total: statsDurablesInAll / max(len(leaders), 1), Busiest: true,
	})
	for i := range v.Clusters {
		c := &v.Clusters[i]
		out := &perdurepb.ClusterStats{Name: c.Name}
		if found := surveys[led[c.ID]]; found != nil && found.leads {
			s.addStats(out, c, led[c.ID], found)
		}
		r.Clusters = append(r.Clusters, out)
	}
	return r, nil
}

// addStats adds what the leader of a cluster knows.
func (s *Server) addStats(out *perdurepb.ClusterStats, c *catalog.ClusterView, h *hosted, found *survey) {
	out.Leader, out.Term, out.Stamp, out.Suspended = s.config.Name, found.term, found.mono, h.suspended.Load()
	out.Origin = fmt.Sprintf("%x-%d-%d-%d-%d", s.incarnation, c.ID, h.epoch, found.term, found.load)
	for _, svc := range c.Present() {
		lag := found.lag(svc.ReplicaID)
		out.Services = append(out.Services, &perdurepb.ServiceLag{Name: svc.Name, Server: svc.ServerName, Entries: lag.Entries, Bytes: lag.Bytes})
	}
	for i := range found.stores {
		st := &found.stores[i]
		p := &perdurepb.StoreStats{
			Name: st.Name, Messages: st.Messages, Bytes: st.Bytes, Published: st.Published, PublishedBytes: st.PublishedBytes,
			Flow: flowProto(&st.Flow), DurableCount: st.DurableCount,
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
