package unstable

import (
	"context"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/hook"
)

// Settings are the options that only a gateway may choose.
type Settings = hook.Settings

// QueueState is the count of a queue, and the revision of its topology at the same moment.
type QueueState = hook.QueueState

// Place is where a watcher of a map is within the present values.
type Place = hook.Place

var (
	placeOf      = hook.PlaceOf.(func(client.Delivery) Place)
	afterPlace   = hook.AfterPlace.(func(Place) client.WatchOption)
	with         = hook.With.(func(Settings) client.SubscribeOption)
	endAtRefusal = hook.EndAtRefusal.(func() client.PublisherOption)
	receiveNow   = hook.ReceiveNow.(func(*client.Subscription, context.Context) (client.Delivery, bool, QueueState, error))
	inspectQueue = hook.InspectQueue.(func(*client.Admin, context.Context, string, string) (QueueState, *client.DurableInfo, error))
)

// With returns an option for Subscribe or ChangeDurable. It replaces all settings of an earlier With.
func With(s Settings) client.SubscribeOption { return with(s) }

// EndAtRefusal returns an option for a publisher that never waits for room. The store's first refusal ends it, so no later message
// passes the refused one. These messages get the same error.
func EndAtRefusal() client.PublisherOption { return endAtRefusal() }

// ReceiveNow is [client.Subscription.ReceiveNow]. It also returns the state of the queue, if the leader has sent one during the call.
func ReceiveNow(ctx context.Context, s *client.Subscription) (d client.Delivery, ok bool, state QueueState, err error) {
	return receiveNow(s, ctx)
}

// InspectQueue returns the state of the queue that has a durable. If the leader sends none, it returns the result of [client.Admin.Durable] instead.
func InspectQueue(ctx context.Context, a *client.Admin, store, durable string) (QueueState, *client.DurableInfo, error) {
	return inspectQueue(a, ctx, store, durable)
}

// PlaceOf returns where a watcher with [client.WithNewSnapshots] is after a delivery that comes before the end of its snapshot.
func PlaceOf(d client.Delivery) Place { return placeOf(d) }

// AfterPlace makes a watch yield the remaining present values, and then the end of the snapshot. If the watch cannot
// continue there, it begins again as with [client.WithNewSnapshots].
func AfterPlace(p Place) client.WatchOption { return afterPlace(p) }
