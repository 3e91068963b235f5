package server

import (
	"context"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// What operators see of stores and durables, and do to them.

// durablesAtOnce bounds the durables in one answer of ListDurables.
const durablesAtOnce = 1000

// storeNamed finds a store. Names of stores are unique in the realm.
func storeNamed(v *catalog.View, name string) (*catalog.ClusterView, *catalog.StoreView) {
	for i := range v.Clusters {
		c := &v.Clusters[i]
		for j := range c.Stores {
			if c.Stores[j].Name == name {
				return c, &c.Stores[j]
			}
		}
	}
	return nil, nil
}

// storeTarget finds a store whose cluster this server leads, as a majority has just confirmed. The
// cluster may be empty.
func (s *Server) storeTarget(ctx context.Context, cluster, name string) (*target, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	v := s.realm.view()
	c, _ := storeNamed(v, name)
	if c == nil || cluster != "" && cluster != c.Name {
		return nil, noStore(v, cluster, name)
	}
	t, err := s.clusterTarget(c.Name)
	if err != nil {
		return nil, err
	}
	if t.store = t.cluster.StoreByName(name); t.store == nil {
		return nil, noStore(v, cluster, name) // it was deleted a moment ago
	}
	if err := t.confirm(ctx); err != nil {
		return nil, err
	}
	if t.cluster.StateHash != "" {
		return nil, fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "cluster %s was formed again, and is loading its saved messages", t.cluster.Name)
	}
	if f := t.arriving(ctx); f != nil {
		return nil, f
	}
	return t, nil
}

func noStore(v *catalog.View, cluster, name string) *fault.Fault {
	if e, ok := v.Endpoints[name]; ok && cluster == "" {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "no store %q in the realm's revision %d; the endpoint %s leads to store %s", name, v.Revision, name, e.Store)
	}
	var names []string
	for _, c := range v.Clusters {
		for _, s := range c.Stores {
			if cluster == "" || cluster == c.Name {
				names = append(names, s.Name)
			}
		}
	}
	of := "the realm"
	if cluster != "" {
		of = "cluster " + cluster
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "%s has no store %q in revision %d%s", of, name, v.Revision, fault.Suggest(name, names))
}

// ListStores implements perdurepb.AdminServer.
func (s *Server) ListStores(ctx context.Context, m *perdurepb.ListStoresRequest) (*perdurepb.ListStoresResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	r := &perdurepb.ListStoresResponse{}
	v := s.realm.view()
	if m.GetCluster()+m.GetStore() == "" {
		for i := range v.Clusters {
			r.Clusters = append(r.Clusters, v.Clusters[i].Name)
		}
		return r, nil
	}
	var t *target
	var err error
	if m.GetStore() != "" {
		t, err = s.storeTarget(ctx, m.GetCluster(), m.GetStore())
	} else if t, err = s.clusterTarget(m.GetCluster()); err == nil {
		err = t.confirm(ctx)
	}
	if err != nil {
		return nil, fault.Of(err)
	}
	endpoints := map[string][]string{}
	for _, confined := range []bool{false, true} { // tools browse a store through its first endpoint
		for _, e := range v.Realm.Endpoints {
			if e.Confined == confined {
				endpoints[e.Store] = append(endpoints[e.Store], e.Name)
			}
		}
	}
	r.Clusters = []string{t.cluster.Name}
	err = t.do(ctx, func(svc *service.Service) {
		byID := map[uint64]*perdurepb.StoreInfo{}
		for _, st := range svc.Totals() {
			if is, _ := svc.Store(st.ID); is.Sealed() != 0 || t.store != nil && t.store.ID != st.ID {
				continue
			}
			p := &perdurepb.StoreInfo{
				Cluster: t.cluster.Name, Name: st.Name, Messages: st.Messages, Bytes: st.Bytes, Retained: st.Retained,
				FirstId: uint64(st.FirstID), LastId: uint64(st.LastID), Durables: st.Durables, Dynamic: st.Dynamic, Pending: st.Pending,
				ReadOnly: t.hosted.readOnlyStore(st.ID), Endpoints: endpoints[st.Name],
			}
			if d := t.cluster.Store(st.ID); d != nil {
				p.MessageLimit, p.ByteLimit = uint64(d.MessageLimit), uint64(d.ByteLimit)
			}
			byID[st.ID], r.Stores = p, append(r.Stores, p)
		}
		svc.Durables(0, func(d store.Durable) bool {
			if p := byID[d.Store()]; p != nil {
				p.Delayed += d.Backlog().Delayed
			}
			return true
		})
		svc.Users(func(store uint64, unacked, subscribers uint64) {
			if p := byID[store]; p != nil {
				p.Unacked, p.Subscribers = p.Unacked+unacked, p.Subscribers+subscribers
			}
		})
	})
	if err != nil {
		return nil, t.fault(err)
	}
	slices.SortFunc(r.Stores, func(a, b *perdurepb.StoreInfo) int { return strings.Compare(a.Name, b.Name) })
	return r, nil
}

// ListDurables implements perdurepb.AdminServer.
func (s *Server) ListDurables(ctx context.Context, m *perdurepb.ListDurablesRequest) (*perdurepb.ListDurablesResponse, error) {
	t, err := s.storeTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	if m.GetName() != "" {
		r := &perdurepb.ListDurablesResponse{Total: 1}
		err := t.onDurable(ctx, m.GetName(), func(svc *service.Service, d store.Durable) {
			r.Durables = append(r.Durables, t.durableDetails(svc, d))
		})
		if err != nil {
			return nil, t.fault(err)
		}
		return r, nil
	}
	var names []string
	err = t.do(ctx, func(svc *service.Service) {
		svc.Durables(t.store.ID, func(d store.Durable) bool {
			if !d.Internal() && strings.HasPrefix(d.Name(), m.GetPrefix()) {
				names = append(names, d.Name())
			}
			return true
		})
	})
	if err != nil {
		return nil, t.fault(err)
	}
	slices.Sort(names) // outside of the group's turn, because there may be many
	r := &perdurepb.ListDurablesResponse{Total: uint64(len(names))}
	from, found := slices.BinarySearch(names, m.GetAfter())
	if found {
		from++
	}
	most := durablesAtOnce
	if n := int(m.GetLimit()); n > 0 {
		most = min(n, most)
	}
	if names = names[from:]; len(names) > most {
		names = names[:most]
		r.Next = names[most-1]
	}
	err = t.do(ctx, func(svc *service.Service) {
		for _, name := range names {
			if d, ok := svc.DurableByName(t.store.ID, name); ok {
				r.Durables = append(r.Durables, t.durableInfo(svc, d))
			}
		}
	})
	if err != nil {
		return nil, t.fault(err)
	}
	return r, nil
}

// onDurable calls f in a turn of the group with a durable of the store.
func (t *target) onDurable(ctx context.Context, name string, f func(*service.Service, store.Durable)) error {
	found := false
	var names []string
	err := t.do(ctx, func(svc *service.Service) {
		d, ok := svc.DurableByName(t.store.ID, name)
		if found = ok && !d.Internal(); found {
			f(svc, d)
			return
		}
		svc.Durables(t.store.ID, func(d store.Durable) bool {
			if !d.Internal() {
				names = append(names, d.Name())
			}
			return len(names) < durablesAtOnce
		})
	})
	if err == nil && !found {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %q%s", t.store.Name, name, fault.Suggest(name, names))
	}
	return err
}

// durableInfo describes a durable, in a turn of the group.
func (t *target) durableInfo(svc *service.Service, d store.Durable) *perdurepb.DurableInfo {
	unacked, subscribers := svc.Unacked(d.ID())
	p := &perdurepb.DurableInfo{
		Cluster: t.cluster.Name, Store: t.store.Name, Name: d.Name(), Kind: perdurepb.Kind(d.Kind()), Matcher: d.Matcher(), Prefetch: uint64(t.prefetch(d)),
		Dynamic: d.Dynamic(), Template: d.Template(), Paused: d.Paused(), Pending: d.Pending().Len(), Unacked: unacked, Subscribers: subscribers,
		FirstId: uint64(d.Pending().Floor()), Matched: d.Matched(), Acked: d.Acked(), Delayed: d.Backlog().Delayed,
	}
	p.StuckKeys = stuckProto(svc.Stuck(d.ID()))
	for _, why := range store.Whys() {
		if n := d.Dropped(why); n > 0 {
			if p.Dropped == nil {
				p.Dropped = map[string]uint64{}
			}
			p.Dropped[why.String()] = n
			p.Acked -= n
		}
	}
	return p
}

// durableDetails is durableInfo with what costs more.
func (t *target) durableDetails(svc *service.Service, d store.Durable) *perdurepb.DurableInfo {
	p := t.durableInfo(svc, d)
	p.Bytes = svc.Size(d)
	if ttl := d.Rules().GetDurableTtl(); ttl > 0 && d.Dynamic() {
		unused := d.Unused(svc.Machine)
		if p.Subscribers > 0 {
			unused = 0
		}
		p.DurableTtlMs, p.ExpiresMs = uint64(ttl/1e6), uint64(max(0, ttl-unused)/1e6)
	}
	for _, sub := range svc.Subscribers(d.ID()) {
		p.Subscribed = append(p.Subscribed, &perdurepb.SubscriberInfo{Process: sub.Process, Name: sub.Name, Unacked: svc.Held(sub.ID)})
	}
	return p
}

// EnsureDurable implements perdurepb.AdminServer.
func (s *Server) EnsureDurable(ctx context.Context, m *perdurepb.SubscribeOpen) (*perdurepb.SubscribeOpened, error) {
	t, err := s.keysTarget(ctx, m.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	if err := message.ValidName(m.GetDurable()); err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "durable name: %v", err)
	}
	p := &subscribeStream{server: s, target: t}
	d, created, err := p.durable(ctx, m, m.GetDurable(), true)
	if err != nil {
		return nil, t.fault(err)
	}
	return &perdurepb.SubscribeOpened{
		DurableId: d.id, Durable: d.name, Kind: perdurepb.Kind(d.kind), Matcher: d.matcher, Created: created, Store: t.store.Name,
	}, nil
}

// DeleteDurable implements perdurepb.AdminServer.
func (s *Server) DeleteDurable(ctx context.Context, m *perdurepb.DeleteDurableRequest) (*perdurepb.DeleteDurableResponse, error) {
	t, err := s.storeTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	id, dynamic := uint64(0), false
	err = t.onDurable(ctx, m.GetDurable(), func(_ *service.Service, d store.Durable) { id, dynamic = d.ID(), d.Dynamic() })
	if err == nil && !dynamic {
		err = staticDurable(t.store.Name, m.GetDurable())
	}
	if err == nil {
		_, err = t.propose(ctx, store.AppendDeleteDurable(nil, id))
	}
	if err != nil {
		return nil, t.fault(err)
	}
	s.logger.Info("durable deleted", "cluster", t.cluster.Name, "store", t.store.Name, "durable", m.GetDurable())
	s.noteDurable(ctx, t, m.GetDurable(), "deleted")
	return &perdurepb.DeleteDurableResponse{}, nil
}

// staticDurable is the refusal to delete a durable of the definition.
func staticDurable(store, name string) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "durable %s of store %s belongs to the realm definition, so only a definition without it deletes it: perdure realm edit; "+
		"perdure durable purge deletes its messages", name, store)
}

// Purge implements perdurepb.AdminServer.
func (s *Server) Purge(ctx context.Context, m *perdurepb.PurgeRequest) (*perdurepb.PurgeResponse, error) {
	t, err := s.storeTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	purge := &statepb.Purge{Store: t.store.ID, Last: m.GetLastId()}
	if m.GetDurable() != "" {
		err = t.onDurable(ctx, m.GetDurable(), func(_ *service.Service, d store.Durable) { purge.Store, purge.Durable = 0, d.ID() })
	}
	if err == nil {
		err = s.knowsDurables(ctx, t.cluster)
	}
	var r store.Result
	if err == nil {
		r, err = t.propose(ctx, store.AppendPurge(nil, purge))
	}
	if err != nil {
		return nil, t.fault(err)
	}
	s.logger.Info("messages purged", "cluster", t.cluster.Name, "store", t.store.Name, "durable", m.GetDurable(), "last", m.GetLastId(), "messages", r.Last)
	s.notePurge(ctx, t, m.GetDurable(), r.Last)
	return &perdurepb.PurgeResponse{Messages: r.Last}, nil
}

// PauseDurable implements perdurepb.AdminServer.
func (s *Server) PauseDurable(ctx context.Context, m *perdurepb.PauseDurableRequest) (*perdurepb.PauseDurableResponse, error) {
	t, err := s.storeTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	id, paused, keyed := uint64(0), false, false
	err = t.onDurable(ctx, m.GetDurable(), func(_ *service.Service, d store.Durable) { id, paused, keyed = d.ID(), d.Paused(), d.Kind().Keyed() })
	if err == nil && keyed && m.GetPaused() {
		err = fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s keeps the newest value of each key, and cannot be paused; make its store read-only to stop changes", m.GetDurable())
	}
	if err == nil && paused != m.GetPaused() {
		if err = s.knowsDurables(ctx, t.cluster); err == nil {
			_, err = t.propose(ctx, store.AppendPause(nil, id, m.GetPaused()))
		}
	}
	if err != nil {
		return nil, t.fault(err)
	}
	s.logger.Info("durable paused or resumed", "cluster", t.cluster.Name, "store", t.store.Name, "durable", m.GetDurable(), "paused", m.GetPaused())
	s.noteDurable(ctx, t, m.GetDurable(), map[bool]string{true: "paused", false: "resumed"}[m.GetPaused()])
	return &perdurepb.PauseDurableResponse{}, nil
}

// knowsDurables returns an error if a member of the cluster does not know the extended state.
func (s *Server) knowsDurables(ctx context.Context, c *catalog.ClusterView) error {
	if why := s.lacking(ctx, featureDurables, serversOf(c), askAlways).until(); why != "" {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "nothing was changed; cluster %s can do this when %s", c.Name, why)
	}
	return nil
}

// Unsubscribe implements perdurepb.AdminServer.
func (s *Server) Unsubscribe(ctx context.Context, m *perdurepb.UnsubscribeRequest) (*perdurepb.UnsubscribeResponse, error) {
	t, err := s.keysTarget(ctx, m.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	elsewhere := fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "endpoint %s does not lead to the store of the durable", m.GetEndpoint())
	if m.GetStore() != "" && m.GetStore() != t.store.Name {
		return nil, elsewhere
	}
	id := m.GetDurableId()
	holders := m.GetHolders()[:min(len(m.GetHolders()), 1+maxClosed)]
	var gone bool // an earlier attempt has deleted it
	var refused *fault.Fault
	err = t.do(ctx, func(svc *service.Service) {
		d, ok := svc.Durable(id)
		if name := m.GetDurable(); name != "" && (t.store.MovedFrom != 0 || svc.LoadOf(t.store.ID) != 0) {
			// A load gives the durables other ids, and the client may know only an earlier one.
			if d, ok = svc.DurableByName(t.store.ID, name); ok {
				id = d.ID()
			}
		}
		others := slices.DeleteFunc(svc.Subscribers(id), func(sub *service.Subscription) bool {
			return sub.Process == m.GetProcess() && (sub.ID == m.GetSubscription() || sub.Holder != 0 && slices.Contains(holders, sub.Holder))
		})
		switch {
		case !ok:
			gone = true
		case d.Store() != t.store.ID:
			refused = elsewhere
		case !t.endpoint.Reaches(d.Name()):
			refused = t.unreached()
		case m.GetDurable() != "" && m.GetDurable() != d.Name(): // each cluster has its own ids
			refused = elsewhere
		case !d.Dynamic():
			refused = staticDurable(t.store.Name, d.Name())
		case len(others) > 0:
			refused = fault.Newf(perdurepb.Reason_REASON_ALREADY_SUBSCRIBED, "durable %s is not deleted, because client %q subscribes to it too", d.Name(), others[0].Name)
		}
	})
	if err == nil && refused != nil {
		return nil, refused
	}
	if err == nil && !gone {
		_, err = t.propose(ctx, store.AppendDeleteDurable(nil, id))
		if f := fault.Of(err); err != nil && f.Reason == perdurepb.Reason_REASON_NO_SUCH_DURABLE {
			err = nil
		}
	}
	if err != nil {
		return nil, t.fault(err)
	}
	return &perdurepb.UnsubscribeResponse{}, nil
}
