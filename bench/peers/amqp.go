package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

var errChannelEnded = errors.New("the server has closed the channel")

// amqpDriver puts loads on servers of AMQP 0-9-1. RabbitMQ and Perdure's door get the same methods from it.
type amqpDriver struct {
	leaders []string // the addresses of the servers that lead the queues, in turns
	servers []string // those of all servers
	usage   func() (bench.Usage, error)
	dialled *atomic.Int64 // counts the connections if they go to all servers in turns; nil if they go to the leader
}

// dialAMQP connects as the user that every new server accepts.
func dialAMQP(address string) (*amqp.Connection, error) {
	return amqp.Dial("amqp://guest:guest@" + address + "/")
}

// run puts a load on new quorum queues of three members.
func (d amqpDriver) run(ctx context.Context, l load) (f ratio.Figures, err error) {
	if l.pattern != nil {
		return d.runPattern(ctx, l)
	}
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
	queues := l.everyday.Queues
	for i := range queues {
		if err := declareQuorum(admins[i%len(admins)], amqpQueue(i)); err != nil {
			return nil, err
		}
	}
	if f, err = d.everyday(ctx, l); err != nil {
		return nil, err
	}
	for i := range queues {
		if _, err := admins[i%len(admins)].QueueDelete(amqpQueue(i), false, false, false); err != nil {
			return nil, fmt.Errorf("delete a queue: %w", err)
		}
	}
	return f, nil
}

func (d amqpDriver) everyday(ctx context.Context, l load) (ratio.Figures, error) {
	if l.amqp {
		d.dialled = new(atomic.Int64)
	}
	b := l.everydayLoad()
	b.Broker, b.Usage = d, d.usage
	return everyday.Figures(bench.Run(ctx, b))
}

func amqpQueue(i int) string { return fmt.Sprint("q", i) }

// declareQuorum declares a quorum queue. In RabbitMQ, the node of the first declaring client leads it.
func declareQuorum(ch *amqp.Channel, name string) error {
	quorum := amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3, "x-queue-leader-locator": "client-local"}
	if _, err := ch.QueueDeclare(name, true, false, false, false, quorum); err != nil {
		return fmt.Errorf("declare a queue: %w", err)
	}
	return nil
}

// nextAddress returns the server for a further client of a queue.
func (d amqpDriver) nextAddress(queue int) string {
	if d.dialled == nil {
		return d.leaders[queue%len(d.leaders)]
	}
	return d.servers[int(d.dialled.Add(1))%len(d.servers)]
}

// channel returns a channel for a further client of a queue. Its connection ends with ctx.
func (d amqpDriver) channel(ctx context.Context, queue int) (*amqp.Channel, error) {
	conn, err := dialAMQP(d.nextAddress(queue))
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
		return awaitConfirmation(confirmations)
	}, nil
}

func awaitConfirmation(confirmations <-chan amqp.Confirmation) error {
	switch confirmation, open := <-confirmations; {
	case !open:
		return errChannelEnded
	case !confirmation.Ack:
		return errors.New("a message is refused")
	}
	return nil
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
