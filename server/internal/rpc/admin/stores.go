package admin

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// durablesAtOnce bounds the durables in one answer of ListDurables.
const durablesAtOnce = 1000

// ListStores implements perdurepb.AdminServer.
func (adm *Admin) ListStores(ctx context.Context, m *perdurepb.ListStoresRequest) (*perdurepb.ListStoresResponse, error) {
	if err := adm.Realm.Forming(); err != nil {
		return nil, err
	}
	r := &perdurepb.ListStoresResponse{}
	v := adm.Realm.View()
	if m.GetCluster()+m.GetStore() == "" {
		for i := range v.Clusters {
			r.Clusters = append(r.Clusters, v.Clusters[i].Name)
		}
		return r, nil
	}
	var t *route.Target
	var err error
	if m.GetStore() != "" {
		t, err = adm.Finder.StoreTarget(ctx, m.GetCluster(), m.GetStore())
	} else if t, err = adm.Finder.ClusterTarget(m.GetCluster()); err == nil {
		err = t.Confirm(ctx)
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
	r.Clusters = []string{t.Cluster.Name}
	err = t.Do(ctx, func(svc *service.Core) {
		byID := map[uint64]*perdurepb.StoreInfo{}
		for _, st := range svc.Totals() {
			if is, _ := svc.Store(st.ID); is.Sealed() != 0 || t.Store != nil && t.Store.ID != st.ID {
				continue
			}
			p := &perdurepb.StoreInfo{
				Cluster: t.Cluster.Name, Name: st.Name, Messages: st.Messages, Bytes: st.Bytes, Retained: st.Retained,
				FirstId: uint64(st.FirstID), LastId: uint64(st.LastID), Durables: st.Durables, Dynamic: st.Dynamic, Pending: st.Pending,
				ReadOnly: t.Service.ReadOnlyStore(st.ID), Endpoints: endpoints[st.Name],
			}
			is, _ := svc.Store(st.ID)
			p.Unwanted, p.Evicted = svc.Unwanted(is, ""), svc.Evicted(is)
			p.SpareMessages, p.SpareBytes = svc.Spare(is)
			if t.Store != nil {
				p.PinnedBytes, p.Distinct = svc.PinnedBy(is), svc.Distinct(st.ID, st.LastID)
			}
			if d := t.Cluster.Store(st.ID); d != nil {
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
		return nil, t.Fault(err)
	}
	slices.SortFunc(r.Stores, func(a, b *perdurepb.StoreInfo) int { return strings.Compare(a.Name, b.Name) })
	return r, nil
}

// ListDurables implements perdurepb.AdminServer.
func (adm *Admin) ListDurables(ctx context.Context, m *perdurepb.ListDurablesRequest) (*perdurepb.ListDurablesResponse, error) {
	t, err := adm.Finder.StoreTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	if m.GetName() != "" {
		r := &perdurepb.ListDurablesResponse{Total: 1}
		err := onDurableAt(ctx, t, m.GetName(), func(svc *service.Core, d store.Durable, now cluster.Now) {
			if m.GetGlance() {
				r.Glance = adm.Virtual.QueueState(t, svc, d.ID())
			}
			if r.Glance == nil {
				r.Durables = append(r.Durables, durableDetails(ctx, t, svc, d, now))
			}
		})
		if err != nil {
			return nil, t.Fault(err)
		}
		return r, nil
	}
	var names []string
	err = t.Do(ctx, func(svc *service.Core) {
		svc.Durables(t.Store.ID, func(d store.Durable) bool {
			if !d.Internal() && strings.HasPrefix(d.Name(), m.GetPrefix()) {
				names = append(names, d.Name())
			}
			return true
		})
	})
	if err != nil {
		return nil, t.Fault(err)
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
	err = t.DoAt(ctx, func(svc *service.Core, now cluster.Now) {
		for _, name := range names {
			if d, ok := svc.DurableByName(t.Store.ID, name); ok {
				r.Durables = append(r.Durables, durableInfo(ctx, t, svc, d, now))
			}
		}
	})
	if err != nil {
		return nil, t.Fault(err)
	}
	return r, nil
}

// onDurable calls f in a turn of the group with a durable of the store.
func onDurable(ctx context.Context, t *route.Target, name string, f func(*service.Core, store.Durable)) error {
	return onDurableAt(ctx, t, name, func(svc *service.Core, d store.Durable, _ cluster.Now) { f(svc, d) })
}

// onDurableAt is onDurable for a function that needs the time of the turn.
func onDurableAt(ctx context.Context, t *route.Target, name string, f func(*service.Core, store.Durable, cluster.Now)) error {
	found := false
	var names []string
	err := t.DoAt(ctx, func(svc *service.Core, now cluster.Now) {
		d, ok := svc.DurableByName(t.Store.ID, name)
		if found = ok && !d.Internal(); found {
			f(svc, d, now)
			return
		}
		svc.Durables(t.Store.ID, func(d store.Durable) bool {
			if !d.Internal() {
				names = append(names, d.Name())
			}
			return len(names) < durablesAtOnce
		})
	})
	if err == nil && !found {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %q%s", t.Store.Name, name, fault.Suggest(name, names))
	}
	return err
}

// durableInfo describes a durable, in a turn of the group.
func durableInfo(ctx context.Context, t *route.Target, svc *service.Core, d store.Durable, now cluster.Now) *perdurepb.DurableInfo {
	unacked, subscribers := svc.Unacked(d.ID())
	p := t.Describe(svc, d)
	p.Cluster, p.Unacked, p.Subscribers = t.Cluster.Name, unacked, subscribers
	st, _ := svc.Store(d.Store()) // a durable has one
	flow := svc.FlowOf(st, d, now)
	p.FirstId, p.Matched, p.Acked, p.Delayed = uint64(d.Pending().Floor()), d.Matched(), d.Acked(), flow.Delayed
	p.OldestDueAge = flow.OldestDue
	stuck := svc.Stuck(d.ID())
	p.StuckKeys = translate.Stuck(stuck)
	if stuck.Keys > 0 && guard.MayRead(ctx, t.Store.Name, d.Name()) {
		p.StuckKeys.Key = stuck.Key
	}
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
func durableDetails(ctx context.Context, t *route.Target, svc *service.Core, d store.Durable, now cluster.Now) *perdurepb.DurableInfo {
	p := durableInfo(ctx, t, svc, d, now)
	p.Bytes, p.Suspects = svc.Size(d), svc.Suspects(d.ID())
	if ttl := d.Rules().GetDurableTtl(); ttl > 0 && d.Dynamic() {
		unused := d.Unused(svc.Machine)
		if p.Subscribers > 0 {
			unused = 0
		}
		p.DurableTtlMs, p.ExpiresMs = uint64(ttl/1e6), uint64(max(0, ttl-unused)/1e6)
	}
	for _, sub := range svc.Subscribers(d.ID()) {
		p.Subscribed = append(p.Subscribed, &perdurepb.SubscriberInfo{
			Process: sub.Process, Name: sub.Name, Unacked: svc.Held(sub.ID),
			LastDispatchedId: uint64(sub.Dispatched), LastSentId: uint64(sub.Sent()), LastAckedId: uint64(sub.Acked),
		})
	}
	p.Subscribed = append(p.Subscribed, workerInfos(svc.Workers(d.ID()))...)
	return p
}

// DeleteDurable implements perdurepb.AdminServer.
func (adm *Admin) DeleteDurable(ctx context.Context, m *perdurepb.DeleteDurableRequest) (*perdurepb.DeleteDurableResponse, error) {
	t, err := adm.Finder.StoreTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	return adm.deleteDurable(ctx, t, m.GetDurable(), func(id uint64) []byte { return store.AppendDeleteDurable(nil, id) })
}

// DeleteIdleDurable implements perdurepb.AdminServer.
func (adm *Admin) DeleteIdleDurable(ctx context.Context, m *perdurepb.DeleteIdleDurableRequest) (*perdurepb.DeleteDurableResponse, error) {
	t, err := adm.Finder.StoreTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	return adm.deleteDurable(ctx, t, m.GetDurable(), func(id uint64) []byte { return store.AppendDeleteIdle(nil, id, m.GetMatched()) })
}

func (adm *Admin) deleteDurable(ctx context.Context, t *route.Target, name string, command func(id uint64) []byte) (*perdurepb.DeleteDurableResponse, error) {
	id, dynamic := uint64(0), false
	err := onDurable(ctx, t, name, func(_ *service.Core, d store.Durable) { id, dynamic = d.ID(), d.Dynamic() })
	if err == nil && !dynamic {
		err = fault.StaticDurable(t.Store.Name, name)
	}
	if err == nil {
		_, err = t.Propose(ctx, command(id))
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	adm.Process.Logger.Log(ctx, levelOf(ctx), "durable deleted",
		"cluster", t.Cluster.Name, "store", t.Store.Name, "durable", name, "user", guard.CallerOf(ctx).Name)
	adm.noteDurable(ctx, t, name, "deleted")
	return &perdurepb.DeleteDurableResponse{}, nil
}

// PauseDurable implements perdurepb.AdminServer.
func (adm *Admin) PauseDurable(ctx context.Context, m *perdurepb.PauseDurableRequest) (*perdurepb.PauseDurableResponse, error) {
	t, err := adm.Finder.StoreTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	id, paused, keyed := uint64(0), false, false
	err = onDurable(ctx, t, m.GetDurable(), func(_ *service.Core, d store.Durable) { id, paused, keyed = d.ID(), d.Paused(), d.Kind().Keyed() })
	if err == nil && keyed && m.GetPaused() {
		err = fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s keeps the newest value of each key, and cannot be paused; make its store read-only to stop changes", m.GetDurable())
	}
	if err == nil && paused != m.GetPaused() {
		_, err = t.Propose(ctx, store.AppendPause(nil, id, m.GetPaused()))
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	adm.Process.Logger.Info("durable paused or resumed", "cluster", t.Cluster.Name, "store", t.Store.Name, "durable", m.GetDurable(), "paused", m.GetPaused())
	adm.noteDurable(ctx, t, m.GetDurable(), map[bool]string{true: "paused", false: "resumed"}[m.GetPaused()])
	return &perdurepb.PauseDurableResponse{}, nil
}

// RewindDurable implements perdurepb.AdminServer.
func (adm *Admin) RewindDurable(ctx context.Context, m *perdurepb.RewindDurableRequest) (*perdurepb.RewindDurableResponse, error) {
	t, err := adm.Finder.StoreTarget(ctx, m.GetCluster(), m.GetStore())
	if err != nil {
		return nil, fault.Of(err)
	}
	if m.GetFrom() == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "say from which message durable %s is rewound: an id or a time", m.GetDurable())
	}
	var id uint64
	err = onDurable(ctx, t, m.GetDurable(), func(_ *service.Core, d store.Durable) { id = d.ID() })
	var start *statepb.Start
	if err == nil {
		start, err = t.CheckStart(ctx, m.GetFrom())
	}
	var r store.Result
	if err == nil {
		r, err = t.Propose(ctx, store.AppendRewind(nil, id, start))
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	r.First = retainedFrom(ctx, t, r.First)
	adm.Process.Logger.Info("durable rewound", "cluster", t.Cluster.Name, "store", t.Store.Name, "durable", m.GetDurable(), "from", r.First.String())
	adm.noteDurable(ctx, t, m.GetDurable(), "rewound")
	return &perdurepb.RewindDurableResponse{FromId: uint64(r.First)}, nil
}

// retainedFrom returns the first retained message at or above an id. It returns the highest id if the
// store retains no such message, and the id itself if the group does not answer.
func retainedFrom(ctx context.Context, t *route.Target, from message.ID) message.ID {
	first := ^message.ID(0)
	if err := t.Do(ctx, func(svc *service.Core) {
		if all, ok := svc.Durable(store.RetainedBy(t.Store.ID)); ok {
			if id, _, ok := all.Pending().NextRun(from); ok {
				first = id
			}
		}
	}); err != nil {
		return from
	}
	return first
}

// routine reports whether a gateway makes a call. The gateway knows the real user, and makes the event itself.
func routine(ctx context.Context) bool { return guard.CallerOf(ctx).Method == access.Keeper }

func levelOf(ctx context.Context) slog.Level {
	if routine(ctx) {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// noteDurable makes an event of what an operator did with a durable.
func (adm *Admin) noteDurable(ctx context.Context, t *route.Target, durable, done string) {
	if routine(ctx) {
		return
	}
	adm.Process.Events.Add(eventlog.DurableChanged, t.Cluster.Name, "durable %s of store %s is %s%s", durable, t.Store.Name, done, guard.By(ctx))
}

// notePurge logs a purge up to an id, and makes an event of it. durable is empty for a whole store.
func (adm *Admin) notePurge(ctx context.Context, t *route.Target, durable string, last, messages uint64) {
	adm.Process.Logger.Log(ctx, levelOf(ctx), "messages purged",
		"cluster", t.Cluster.Name, "store", t.Store.Name, "durable", durable, "last", last, "messages", messages, "user", guard.CallerOf(ctx).Name)
	if routine(ctx) {
		return
	}
	from := "store " + t.Store.Name
	if durable != "" {
		from = "durable " + durable + " of " + from
	}
	adm.Process.Events.Add(eventlog.Purged, t.Cluster.Name, "purged %s from %s%s", usertext.Count(messages, "message"), from, guard.By(ctx))
}
