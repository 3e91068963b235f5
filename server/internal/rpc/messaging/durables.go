package messaging

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// EnsureDurable implements perdurepb.AdminServer.
func (msg *Messaging) EnsureDurable(ctx context.Context, m *perdurepb.SubscribeOpen) (*perdurepb.SubscribeOpened, error) {
	t, err := msg.Finder.FreshTarget(ctx, m.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	if err := message.ValidName(m.GetDurable()); err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "durable name: %v", err)
	}
	p := &subscribeStream{messaging: msg, target: t}
	d, created, err := p.durable(ctx, m, m.GetDurable(), true)
	if err != nil {
		return nil, t.Fault(err)
	}
	return &perdurepb.SubscribeOpened{
		DurableId: d.id, Durable: d.name, Kind: perdurepb.Kind(d.kind), Matcher: d.matcher, Created: created, Store: t.Store.Name,
		Warnings: t.Warnings(guard.CallerOf(ctx), m.GetMatcher(), d.matcher), Rules: translate.RulesText(&d.rules),
	}, nil
}

// Unsubscribe implements perdurepb.AdminServer.
func (msg *Messaging) Unsubscribe(ctx context.Context, m *perdurepb.UnsubscribeRequest) (*perdurepb.UnsubscribeResponse, error) {
	t, err := msg.Finder.FreshTarget(ctx, m.GetEndpoint(), 0)
	if err != nil {
		return nil, fault.Of(err)
	}
	return unsubscribe(ctx, t, m)
}

// unsubscribe deletes a dynamic durable of a target, unless another subscription or a lease uses it.
func unsubscribe(ctx context.Context, t *route.Target, m *perdurepb.UnsubscribeRequest) (*perdurepb.UnsubscribeResponse, error) {
	elsewhere := fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "endpoint %s does not lead to the store of the durable", m.GetEndpoint())
	if m.GetStore() != "" && m.GetStore() != t.Store.Name {
		return nil, elsewhere
	}
	id := m.GetDurableId()
	holders := m.GetHolders()[:min(len(m.GetHolders()), 1+streaming.MaxClosed)]
	var gone bool // an earlier attempt has deleted it
	var refused *fault.Fault
	err := t.Do(ctx, func(svc *service.Core) {
		d, ok := svc.Durable(id)
		if name := m.GetDurable(); name != "" && (t.Store.MovedFrom != 0 || svc.LoadOf(t.Store.ID) != 0) {
			// A load gives the durables other ids, and the client may know only an earlier one.
			if d, ok = svc.DurableByName(t.Store.ID, name); ok {
				id = d.ID()
			}
		}
		others := slices.DeleteFunc(svc.Subscribers(id), func(sub *service.Subscription) bool {
			return sub.Process == m.GetProcess() && (sub.ID == m.GetSubscription() || sub.Holder != 0 && slices.Contains(holders, sub.Holder))
		})
		switch {
		case !ok:
			gone = true
		case d.Store() != t.Store.ID:
			refused = elsewhere
		case !t.Endpoint.Reaches(d.Name()):
			refused = unreached(t)
		case m.GetDurable() != "" && m.GetDurable() != d.Name(): // each cluster has its own ids
			refused = elsewhere
		case !d.Dynamic():
			refused = fault.StaticDurable(t.Store.Name, d.Name())
		case len(others) > 0:
			refused = fault.Newf(perdurepb.Reason_REASON_ALREADY_SUBSCRIBED, "durable %s is not deleted, because client %q subscribes to it too", d.Name(), others[0].Name)
		case leased(svc, d):
			refused = fault.Newf(perdurepb.Reason_REASON_ALREADY_SUBSCRIBED, "durable %s is not deleted, because a worker has leased some of its messages; "+
				"settle them, wait until the leases end, or use perdure durable delete", d.Name())
		}
	})
	if err == nil && refused != nil {
		return nil, refused
	}
	if err == nil && !gone {
		_, err = t.Propose(ctx, store.AppendDeleteDurable(nil, id))
		if f := fault.Of(err); err != nil && f.Reason == perdurepb.Reason_REASON_NO_SUCH_DURABLE {
			err = nil
		}
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	return &perdurepb.UnsubscribeResponse{}, nil
}

// leased reports whether a worker without a stream holds messages of a durable.
func leased(svc *service.Core, d store.Durable) (found bool) {
	svc.Machine.Leases(d, 0, ^message.ID(0), func(x store.Lease) { found = found || store.IsLease(x.ID) && x.For > 0 })
	return found
}

// unreached is the refusal for a durable that a request names by its id, and that the endpoint does
// not reach. It does not tell the name.
func unreached(t *route.Target) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "endpoint %q does not reach that durable; its key durables in the realm definition must list it", t.Endpoint.Name)
}
