package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/hook"
)

// Package unstable gives these functions to gateways, and describes them.
func init() {
	hook.With = withGatewaySettings
	hook.EndAtRefusal = endAtRefusal
	hook.ReceiveNow = (*Subscription).receiveNow
	hook.InspectQueue = (*Admin).inspectQueue
	hook.PlaceOf = Delivery.place
	hook.AfterPlace = afterPlace
}

func withGatewaySettings(s hook.Settings) SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.gateway = s })
}

func endAtRefusal() PublisherOption {
	return publisherOption(func(c *publisherConfig) { c.failFast, c.endsAtRefusal = true, true })
}

func (a *Admin) inspectQueue(ctx context.Context, store, durable string) (hook.QueueState, *DurableInfo, error) {
	return a.describeDurable(ctx, &perdurepb.ListDurablesRequest{Store: store, Name: durable, Glance: true})
}

func queueStateOf(m *perdurepb.Glance) hook.QueueState {
	return hook.QueueState{Ready: m.Ready, Lineage: m.Lineage, Head: m.Head}
}
