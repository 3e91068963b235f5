package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// creating is how many queues are created at once.
const creating = 10

// natsQueue is a work queue: a stream, its durable, and the server that leads the durable.
type natsQueue struct {
	*natsStream
	durableURL string
}

// natsBroker puts an everyday load on NATS with the calls of its library, as a program would.
type natsBroker []natsQueue

// everyday puts an everyday load on new queues.
func (c *natsCluster) everyday(ctx context.Context, l load) (f ratio.Figures, err error) {
	b := make(natsBroker, l.everyday.Queues)
	defer func() {
		err = errors.Join(err, b.each(func(_ int, q *natsQueue) error {
			if q.natsStream == nil {
				return nil
			}
			return q.remove()
		}))
	}()
	err = b.each(func(i int, q *natsQueue) (err error) {
		if q.natsStream, err = c.newStream(ctx, fmt.Sprint("Q", i), streamOptions{queue: true}); err == nil {
			_, q.durableURL, err = q.durable(ctx, "")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return everyday.Run(ctx, l.everydayLoad(), b, c.pids())
}

// each calls do for all queues, for several at once.
func (b natsBroker) each(do func(int, *natsQueue) error) error {
	errs := make([]error, creating)
	var all sync.WaitGroup
	for first := range errs {
		all.Go(func() {
			for i := first; i < len(b) && errs[first] == nil; i += creating {
				errs[first] = do(i, &b[i])
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// connectUntil returns a client whose connection ends with ctx.
func (c *natsCluster) connectUntil(ctx context.Context, url string) (jetstream.JetStream, error) {
	conn, err := nats.Connect(url, c.options...)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	context.AfterFunc(ctx, conn.Close)
	return jetstream.New(conn)
}

func (b natsBroker) Publisher(ctx context.Context, queue int) (func([]byte) error, error) {
	js, err := b[queue].cluster.connectUntil(ctx, b[queue].url)
	if err != nil {
		return nil, err
	}
	subject := b[queue].name + ".0"
	return func(body []byte) error {
		_, err := js.Publish(ctx, subject, body)
		return err
	}, nil
}

func (b natsBroker) Worker(ctx context.Context, queue, prefetch int, handle func([]byte)) (func() error, error) {
	js, err := b[queue].cluster.connectUntil(ctx, b[queue].durableURL)
	if err != nil {
		return nil, err
	}
	c, err := js.Consumer(ctx, b[queue].name, durableName)
	if err != nil {
		return nil, fmt.Errorf("find the durable: %w", err)
	}
	return func() error {
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		pull, err := c.Consume(func(m jetstream.Msg) {
			handle(m.Data())
			if err := m.Ack(); err != nil {
				fail(fmt.Errorf("acknowledge: %w", err))
			}
		}, jetstream.PullMaxMessages(prefetch))
		if err != nil {
			return fmt.Errorf("consume: %w", err)
		}
		defer pull.Stop()
		<-ctx.Done()
		return context.Cause(ctx)
	}, nil
}
