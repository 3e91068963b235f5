package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/forgateway"
)

// Only this module can use the calls of this file, because their arguments or results have internal types.

// ShareRouter is for package admin.
func (c *Client) ShareRouter(to **route.Router) { *to = c.router }

// GatewayOption is an option of Publisher, Subscribe and ChangeDurable.
type GatewayOption struct{ settings forgateway.Settings }

// ForGateway is for gateways. It replaces all settings of an earlier ForGateway.
func ForGateway(s forgateway.Settings) GatewayOption { return GatewayOption{s} }

func (o GatewayOption) applySubscribe(c *subscribeConfig) { c.gateway = o.settings }

func (o GatewayOption) applyPublisher(c *publisherConfig) {
	c.failFast, c.endsAtRefusal = o.settings.EndAtRefusal, o.settings.EndAtRefusal
}

// InspectQueue is for gateways. It sets the state of the queue that has a durable. If the leader sends none, it returns the result of [Admin.Durable] instead.
func (a *Admin) InspectQueue(ctx context.Context, store, durable string, state *forgateway.QueueState) (d *DurableInfo, err error) {
	*state, d, err = a.describeDurable(ctx, &perdurepb.ListDurablesRequest{Store: store, Name: durable, Glance: true})
	return d, err
}

// ReceiveWithState is [Subscription.ReceiveNow] for gateways. It also sets the state of the queue, if the leader has sent one during the call.
func (s *Subscription) ReceiveWithState(ctx context.Context, state *forgateway.QueueState) (d Delivery, ok bool, err error) {
	d, ok, *state, err = s.receiveNow(ctx)
	return d, ok, err
}

func queueStateOf(m *perdurepb.Glance) forgateway.QueueState {
	return forgateway.QueueState{Ready: m.Ready, Lineage: m.Lineage, Head: m.Head}
}

// Place is for gateways. It returns where a watcher with [WithNewSnapshots] is after a delivery that comes before the end of its snapshot.
func (d Delivery) Place() forgateway.Place {
	e := d.event()
	if e == nil {
		return forgateway.Place{}
	}
	return forgateway.Place{After: uint64(d.ID()), Until: e.began, History: historyOf(d.Version().Lineage, d.MapID())}
}

// AfterPlace is for gateways. It makes a watch yield the remaining present values, and then the end of the snapshot. If the watch cannot
// continue there, it begins again as with [WithNewSnapshots].
func AfterPlace(p forgateway.Place) WatchOption {
	return watchOption(func(w *watchConfig) {
		w.AfterId, w.UntilId, w.Start = p.After, p.Until, perdurepb.WatchKeysRequest_START_VERSION
		w.snapshots, w.place = true, &p
	})
}
