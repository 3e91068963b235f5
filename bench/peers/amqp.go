package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

var errChannelEnded = errors.New("the server has closed the channel")

// amqpDriver puts loads on servers of AMQP 0-9-1. RabbitMQ and Perdure's door get the same methods from it.
type amqpDriver struct {
	leaders []string // the addresses of the servers that lead the queues, in turns
	usage   func() (bench.Usage, error)
}

// dialAMQP connects as the user that every new server accepts.
func dialAMQP(address string) (*amqp.Connection, error) {
	return amqp.Dial("amqp://guest:guest@" + address + "/")
}

// run puts an everyday load or a lone publisher on new quorum queues of three members.
func (d amqpDriver) run(ctx context.Context, l load) (f ratio.Figures, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var admins []*amqp.Channel // by leader
	for i := range d.leaders {
		ch, err := d.channel(ctx, i)
		if err != nil {
			return nil, err
		}
		admins = append(admins, ch)
	}
	queues, put := 1, d.publishAlone
	if l.everyday != nil {
		queues, put = l.everyday.Queues, d.everyday
	}
	// In RabbitMQ, the node of the declaring client leads a queue.
	quorum := amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3, "x-queue-leader-locator": "client-local"}
	for i := range queues {
		if _, err := admins[i%len(admins)].QueueDeclare(amqpQueue(i), true, false, false, false, quorum); err != nil {
			return nil, fmt.Errorf("declare a queue: %w", err)
		}
	}
	if f, err = put(ctx, l); err != nil {
		return nil, err
	}
	for i := range queues {
		kept, err := admins[i%len(admins)].QueueDelete(amqpQueue(i), false, false, false)
		if err != nil {
			return nil, fmt.Errorf("delete a queue: %w", err)
		}
		if l.everyday == nil && kept == 0 {
			return nil, errors.New("the queue is empty: nothing was stored")
		}
	}
	return f, nil
}

func (d amqpDriver) everyday(ctx context.Context, l load) (ratio.Figures, error) {
	b := l.everydayLoad()
	b.Broker, b.Usage = d, d.usage
	return everyday.Figures(bench.Run(ctx, b))
}

// publishAlone has one publisher that waits for each confirmation. The queue keeps the messages.
func (d amqpDriver) publishAlone(ctx context.Context, l load) (ratio.Figures, error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	publish, err := d.Publisher(ctx, 0)
	if err != nil {
		return nil, err
	}
	var m meter
	running.Go(func() {
		body := make([]byte, l.Size)
		_, _ = rand.Read(body) // it never fails
		for ctx.Err() == nil {
			began := time.Now()
			if err := publish(body); err != nil {
				fail(fmt.Errorf("publish: %w", err))
				return
			}
			m.time(time.Since(began))
			m.messages.Add(1)
		}
	})
	return m.measureWith(ctx, l, d.usage)
}

func amqpQueue(i int) string { return fmt.Sprint("q", i) }

// channel returns a channel to the server that leads a queue. Its connection ends with ctx.
func (d amqpDriver) channel(ctx context.Context, queue int) (*amqp.Channel, error) {
	conn, err := dialAMQP(d.leaders[queue%len(d.leaders)])
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return conn.Channel()
}

// Publisher implements bench.Broker.
func (d amqpDriver) Publisher(ctx context.Context, queue int) (func([]byte) error, error) {
	ch, err := d.channel(ctx, queue)
	if err != nil {
		return nil, err
	}
	if err := ch.Confirm(false); err != nil {
		return nil, err
	}
	name, confirmations := amqpQueue(queue), ch.NotifyPublish(make(chan amqp.Confirmation, 1))
	return func(body []byte) error {
		if err := ch.Publish("", name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}); err != nil {
			return err
		}
		switch confirmation, open := <-confirmations; {
		case !open:
			return errChannelEnded
		case !confirmation.Ack:
			return errors.New("a message is refused")
		}
		return nil
	}, nil
}

// Worker implements bench.Broker.
func (d amqpDriver) Worker(ctx context.Context, queue, prefetch int, handle func([]byte)) (func() error, error) {
	ch, err := d.channel(ctx, queue)
	if err != nil {
		return nil, err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(amqpQueue(queue), "", false, false, false, false, nil)
	if err != nil {
		return nil, fmt.Errorf("consume: %w", err)
	}
	return func() error {
		for m := range deliveries {
			handle(m.Body)
			if err := m.Ack(false); err != nil {
				return fmt.Errorf("acknowledge: %w", err)
			}
		}
		return errChannelEnded
	}, nil
}
