package vhosts

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

// mostReads is how often the server looks up entries again that change before it has read them.
const mostReads = 50

// durableInfo is a durable in the store of messages, with what the topology says of it.
type durableInfo struct {
	queue   topology.Queue // without an entry, it has only the Name and the ID that the name of the durable gives
	durable string
	rules   realm.Rules
	pending uint64
	stored  store.Value // the entry; its ID is 0 without one
	awaited bool        // it has no entry, but its gateway may be about to write one
}

// listed reports whether the topology has the durable's queue, also one that is gone.
func (d *durableInfo) listed() bool {
	return d.stored.ID != 0 && d.queue.DurableName() == d.durable
}

// topologyIn returns the map of the topology, in a turn of the group.
func (h *host) topologyIn(m *store.Machine) (store.Durable, bool) {
	st, ok := m.StoreByName(h.topology)
	if !ok || st.Sealed() != 0 {
		return store.Durable{}, false
	}
	return m.DurableByName(st.ID(), realm.TopologyDurable)
}

// valueOf returns where the value of a key is. Its ID is 0 if the map lacks the key.
func valueOf(entries store.Durable, key string) store.Value {
	if v, ok := entries.Value([]byte(key)); ok && !v.Deleted {
		return v
	}
	return store.Value{}
}

// headOf is valueOf for the head, under either of its keys.
func headOf(entries store.Durable) store.Value {
	if v := valueOf(entries, topology.RaisedHeadKey); v.ID != 0 {
		return v
	}
	return valueOf(entries, topology.HeadKey)
}

// describe describes the durables that choose returns in a turn of the group. t has the store of messages.
func (h *host) describe(ctx context.Context, t *route.Target, choose func(*service.Core) []store.Durable) ([]durableInfo, error) {
	if st := t.Cluster.StoreByName(h.topology); st != nil {
		if _, f := t.Neighbour(ctx, st.ID); f != nil {
			return nil, f
		}
	}
	for range mostReads {
		var found []durableInfo
		var here bool
		if err := t.Do(ctx, func(svc *service.Core) {
			var entries store.Durable
			if entries, here = h.topologyIn(svc.Machine); here {
				for _, d := range choose(svc) {
					found = append(found, describeOne(d, t.Rules(svc, d), entries))
				}
			}
		}); err != nil {
			return nil, t.Fault(err)
		}
		if !here {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have store %s yet, or not any more; try again", t.Cluster.Name, h.topology)
		}
		err := readEntries(t, found)
		if err == nil {
			return found, nil
		}
		if !errors.Is(err, cluster.ErrCollected) {
			return nil, t.Fault(err)
		}
	}
	return nil, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the queues of virtual host %s change faster than the server can read them; try again", h.name)
}

func describeOne(d store.Durable, rules realm.Rules, entries store.Durable) durableInfo {
	out := durableInfo{durable: d.Name(), rules: rules, pending: d.Pending().Len()}
	out.queue.Name, out.queue.ID = queuename.Split(d.Name())
	if out.queue.ID != "" {
		gateway := queuename.GatewayOf(out.queue.ID)
		out.stored = valueOf(entries, topology.QueuePrefix+out.queue.ID)
		out.awaited = out.stored.ID == 0 && d.Matched() == 0 && valueOf(entries, topology.GatewayPrefix+gateway).ID != 0
	}
	return out
}

// readEntries may wait for the disk, so it runs outside of a turn.
func readEntries(t *route.Target, list []durableInfo) error {
	r := stored.Reader{Log: t.Service.Group.Log()}
	for i := range list {
		if d := &list[i]; d.stored.ID != 0 {
			m, err := r.Message(d.stored.Batch, d.stored.ID)
			if err != nil {
				return err
			}
			d.queue = *topology.DecodeQueue(d.queue.ID, string(m.Body))
		}
	}
	return nil
}

// find describes the durable with a name or, without one, the durable of the queue with that name. It returns nil if neither exists.
func (h *host) find(ctx context.Context, t *route.Target, name string) (*durableInfo, error) {
	ofQueue := queuename.Of(name)
	found, err := h.describe(ctx, t, func(svc *service.Core) (list []store.Durable) {
		if d, ok := svc.DurableByName(t.Store.ID, name); ok {
			return append(list, d)
		}
		svc.Durables(t.Store.ID, func(d store.Durable) bool {
			if ofQueue(d.Name()) {
				list = append(list, d)
			}
			return true
		})
		return list
	})
	for i := range found {
		switch d := &found[i]; {
		case d.durable == name, d.listed() && !d.queue.Gone && d.queue.Name == name:
			return d, nil
		case d.stored.ID == 0 && d.pending > 0:
			err = fault.Newf(perdurepb.Reason_REASON_DURABLE_DELETED,
				"virtual host %s has lost queue %q, and durable %s still has its messages; declare the queue again, and see perdure doctor", h.name, name, d.durable)
		}
	}
	return nil, err
}
