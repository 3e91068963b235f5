package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/bench/limit/ratio"
)

// A few clients cannot be spread evenly, and a client at the leader is much faster than one at a follower.
//
// So a run of a pattern has a round for each server, and all clients move on by one server in each round.
// For example, a lone publisher spends a third of the time at the leader.
type round struct {
	driver  amqpDriver
	load    load
	meter   *meter
	queue   string
	ctx     context.Context // ends with the round
	fail    context.CancelCauseFunc
	began   time.Time
	ahead   chan struct{} // has an element for each message that is published and not received
	untimed bool          // the publisher records the times, and count does not
	running sync.WaitGroup
}

// runPattern returns the figures of all rounds together.
func (d amqpDriver) runPattern(ctx context.Context, l load) (f ratio.Figures, err error) {
	rounds := len(d.servers)
	l.warm, l.time = l.warm/time.Duration(rounds), l.time/time.Duration(rounds)
	var m meter // it keeps the times, so the last round has the quantiles of all
	var rate, cpu, written float64
	for i := range rounds {
		if f, err = d.runRound(ctx, l, &m, i); err != nil {
			return nil, err
		}
		share := f[ratio.MsgsPerSecond] / float64(rounds)
		rate += share
		cpu += share * f[ratio.CPU]
		written += share * f[ratio.Written]
	}
	f[ratio.MsgsPerSecond], f[ratio.MBPerSecond] = rate, rate*float64(l.Size)/1e6
	f[ratio.CPU], f[ratio.Written] = cpu/rate, written/rate
	return f, nil
}

// runRound measures one round, on a queue of its own.
func (d amqpDriver) runRound(ctx context.Context, l load, m *meter, number int) (ratio.Figures, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	admin, err := d.channel(ctx, 0)
	if err != nil {
		return nil, err
	}
	d.dialled = new(atomic.Int64)
	d.dialled.Store(int64(number))
	r := &round{driver: d, load: l, meter: m, queue: rand.Text(), began: time.Now()}
	if err := declareQuorum(admin, r.queue); err != nil {
		return nil, err
	}
	f, err := r.measure(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := admin.QueueDelete(r.queue, false, false, false); err != nil {
		return nil, fmt.Errorf("delete a queue: %w", err)
	}
	return f, nil
}

// measure starts the clients, measures them, and waits until they have ended.
func (r *round) measure(ctx context.Context) (ratio.Figures, error) {
	defer r.running.Wait()
	r.ctx, r.fail = context.WithCancelCause(ctx)
	defer r.fail(nil)
	if err := r.load.pattern(r); err != nil {
		return nil, err
	}
	return r.meter.measureWith(r.ctx, r.load, r.driver.usage)
}

// channel connects to the next server until the round ends.
func (r *round) channel() (*amqp.Channel, error) { return r.driver.channel(r.ctx, 0) }

// repeat runs a step again and again until the round ends. An error ends it.
func (r *round) repeat(step func() error) {
	r.running.Go(func() {
		for r.ctx.Err() == nil {
			if err := step(); err != nil {
				r.fail(err)
			}
		}
	})
}

// randomBytes has the content of all bodies.
var randomBytes = sync.OnceValue(func() []byte {
	b := make([]byte, 1<<20)
	_, _ = rand.Read(b) // it never fails
	return b
})

// newBody returns the memory for the messages of one client.
func (r *round) newBody() []byte { return slices.Clone(randomBytes()[:r.load.Size]) }

// publish waits until the consumer is near enough, and sends a message that begins with the time.
func (r *round) publish(ch *amqp.Channel, body []byte) error {
	select {
	case r.ahead <- struct{}{}:
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
	binary.BigEndian.PutUint64(body, uint64(time.Since(r.began)))
	return ch.Publish("", r.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
}

// count records a message that has arrived.
func (r *round) count(body []byte, took time.Duration) error {
	if len(body) != r.load.Size {
		return fmt.Errorf("a body has %d bytes instead of %d", len(body), r.load.Size)
	}
	if !r.untimed {
		r.meter.time(took)
	}
	r.meter.messages.Add(1)
	return nil
}

// work starts a consumer that handles and acknowledges each message.
func (r *round) work(prefetch int, handle func(*amqp.Channel, amqp.Delivery) error) error {
	ch, err := r.channel()
	if err != nil {
		return err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(r.queue, "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	r.repeat(func() error {
		m, open := <-deliveries
		if !open {
			return errChannelEnded
		}
		if err := handle(ch, m); err != nil {
			return err
		}
		return m.Ack(false)
	})
	return nil
}

// consume starts the consumer that counts the messages of publish. The publisher may be so many messages ahead.
func (r *round) consume(prefetch, ahead int) error {
	r.ahead = make(chan struct{}, ahead)
	return r.work(prefetch, func(_ *amqp.Channel, m amqp.Delivery) error {
		select {
		case <-r.ahead:
		default:
			return fmt.Errorf("queue %s has delivered more messages than it got", r.queue)
		}
		var sent [8]byte
		copy(sent[:], m.Body)
		return r.count(m.Body, time.Since(r.began)-time.Duration(binary.BigEndian.Uint64(sent[:])))
	})
}
