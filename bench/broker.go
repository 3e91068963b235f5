package bench

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// Broker is a system with work queues, numbered from 0. The scenario everyday puts the same
// load on any of them. One goroutine calls the methods. Each call opens a connection, which
// the broker closes when ctx ends.
type Broker interface {
	// Publisher returns a function that publishes a message and waits for its confirmation.
	// The function does not keep the body. With Load.OneClient, several goroutines call it.
	Publisher(ctx context.Context, queue int) (publish func(body []byte) error, err error)
	// Worker subscribes to a queue, and holds at most prefetch messages. work calls handle
	// for one message after the other and acknowledges each, until ctx ends or an error occurs.
	Worker(ctx context.Context, queue, prefetch int, handle func(body []byte)) (work func() error, err error)
}

// ownBroker is Perdure as a Broker. A queue is the default durable of an endpoint. The run
// closes the clients.
type ownBroker struct {
	r                   *run
	publishers, workers int

	first   sync.Once
	receipt client.Receipt // of the first message
}

func (b *ownBroker) Publisher(ctx context.Context, queue int) (func([]byte) error, error) {
	b.publishers++
	c, err := b.r.connect(fmt.Sprintf("bench-publisher-%d", b.publishers))
	if err != nil {
		return nil, err
	}
	pub, err := c.Publisher(ctx, numbered(b.r.load.Endpoint, queue))
	if err != nil {
		return nil, err
	}
	if n := b.r.load.Together; n > 0 {
		return b.batches(ctx, pub, n), nil
	}
	return func(body []byte) error {
		receipt, err := pub.Publish(ctx, &message.Message{Body: body})
		if err == nil {
			b.first.Do(func() { b.receipt = receipt })
		}
		return err
	}, nil
}

// batches returns a function that publishes a body n times, in one batch.
func (b *ownBroker) batches(ctx context.Context, pub *client.Publisher, n int) func([]byte) error {
	m := &message.Message{}
	batch := slices.Repeat([]*message.Message{m}, n)
	return func(body []byte) error {
		m.Body = body
		receipts, err := pub.PublishBatch(ctx, batch)
		if err == nil {
			b.first.Do(func() { b.receipt = receipts[0] })
		}
		return err
	}
}

func (b *ownBroker) Worker(ctx context.Context, queue, prefetch int, handle func([]byte)) (func() error, error) {
	b.workers++
	c, err := b.r.connect(fmt.Sprintf("bench-worker-%d", b.workers))
	if err != nil {
		return nil, err
	}
	s, err := c.Subscribe(b.r.ctx, numbered(b.r.load.Endpoint, queue), client.Prefetch(prefetch))
	if err != nil {
		return nil, err
	}
	return func() error {
		return s.Consume(ctx, func(_ context.Context, d client.Delivery) error {
			handle(d.Body())
			return nil
		})
	}, nil
}
