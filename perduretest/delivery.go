package perduretest

import (
	"context"
	"errors"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// deliveryDurable is the durable from which [Cluster.Delivery] receives.
const deliveryDurable = "perduretest"

// Delivery turns a message into a real delivery, for the test of a handler. The handler can read it, settle it, and
// acknowledge it in a transaction of any client of the cluster.
//
// Delivery publishes the message to the endpoint, so its other durables get it too. It receives the message from a durable
// of its own, or from the endpoint's default durable if the endpoint has no template. One goroutine may call it at a time.
func (c *Cluster) Delivery(endpoint string, m *message.Message) client.Delivery {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	d, err := c.deliver(ctx, endpoint, m)
	if err != nil {
		c.t.Fatalf("perduretest: make a delivery at endpoint %s: %v", endpoint, err)
	}
	return d
}

func (c *Cluster) deliver(ctx context.Context, endpoint string, m *message.Message) (client.Delivery, error) {
	s, err := c.subscription(ctx, endpoint)
	if err != nil {
		return client.Delivery{}, err
	}
	receipt, err := c.admin.Publish(ctx, endpoint, m)
	for err == nil {
		var d client.Delivery
		d, err = s.Receive(ctx)
		if err == nil && d.ID() == receipt.ID {
			return d, nil
		}
	}
	return client.Delivery{}, err
}

// subscription returns the subscription of an endpoint for deliveries. It holds the messages that it passes over.
func (c *Cluster) subscription(ctx context.Context, endpoint string) (*client.Subscription, error) {
	if s := c.subscriptions[endpoint]; s != nil && s.Err() == nil {
		return s, nil
	}
	all, own := client.Prefetch(1<<16), client.Durable(deliveryDurable)
	s, err := c.admin.Subscribe(ctx, endpoint, all, own)
	if errors.Is(err, client.ErrNoTemplate) {
		s, err = c.admin.Subscribe(ctx, endpoint, all, own, client.Shared())
	}
	if errors.Is(err, client.ErrNoTemplate) {
		s, err = c.admin.Subscribe(ctx, endpoint, all)
	}
	c.subscriptions[endpoint] = s
	return s, err
}
