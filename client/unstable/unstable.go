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

var (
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
