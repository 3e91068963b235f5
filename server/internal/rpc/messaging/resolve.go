package messaging

import (
	"context"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
)

// Resolve implements perdurepb.MessagesServer.
func (msg *Messaging) Resolve(ctx context.Context, m *perdurepb.ResolveRequest) (*perdurepb.ResolveResponse, error) {
	t, err := msg.Finder.ResolveFor(guard.CallerOf(ctx), m.GetEndpoint())
	if err != nil {
		return nil, fault.Of(err)
	}
	v := msg.Realm.View()
	r := &perdurepb.ResolveResponse{
		EndpointId: t.Endpoint.ID, StoreId: t.Store.ID, Store: t.Store.Name, ClusterId: t.Cluster.ID, Cluster: t.Cluster.Name,
		RealmRevision: v.Revision, Leader: msg.Finder.Leader(t.Cluster), Durability: translate.Durability(t.Cluster.Durability),
		MaxMessageSize: uint64(t.Store.MaxMessageSize), Noconfirm: t.Noconfirm(), Compression: uint32(t.Store.Compression),
		HeartbeatMs: uint64(t.Cluster.Tuning.ClientHeartbeat.Milliseconds()), TimeoutMs: uint64(t.Cluster.Tuning.ClientTimeout.Milliseconds()),
		State: msg.stateOf(t),
	}
	if r.Promotion = v.Promotions.Number(); msg.Realm.Sited() {
		r.RealmId, _, _ = strings.Cut(msg.Realm.Standing(), " ")
	}
	for _, svc := range t.Cluster.Present() {
		if srv, ok := v.ServerByID(svc.ServerID); ok && srv.Client != "" {
			r.Candidates = append(r.Candidates, &perdurepb.Leader{Server: srv.Name, Address: srv.Client, Region: srv.Region})
		}
	}
	return r, nil
}

// stateOf returns what the leader of a store's cluster knows of it, or nil if this server
// does not lead the cluster. Clients that report events ask for it.
func (msg *Messaging) stateOf(t *route.Target) *perdurepb.StoreState {
	h := msg.Services.LeaderHere(t.Cluster.ID)
	if h == nil {
		return nil
	}
	_, term := h.Group.Leader()
	state := &perdurepb.StoreState{Term: term, Epoch: uint32(t.Cluster.Epoch), Suspended: h.Suspended.Load()}
	if b := t.Cluster.Began; b != nil && b.Lossless && b.Informed != 0 {
		state.LosslessEpochs = uint32(t.Cluster.Epoch - b.FromEpoch)
	} else if len(t.Cluster.LosslessSeats) > 0 {
		state.LosslessEpochs = 1
	}
	if r := h.FindReadOnly(t.Store.ID); r != nil {
		state.ReadOnly, state.ReadOnlyWhy = true, r.Why
	}
	return state
}
