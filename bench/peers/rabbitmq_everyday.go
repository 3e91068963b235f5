package main

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/bench/limit/child"
	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ratio"
)

var errRabbitEnded = errors.New("the node has closed the channel")

// everyday puts an everyday load on new quorum queues of three members.
func (c *rabbitCluster) everyday(ctx context.Context, l load) (f ratio.Figures, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var admins []*amqp.Channel // by node
	for i := range c.nodes {
		ch, err := c.channel(ctx, i)
		if err != nil {
			return nil, err
		}
		admins = append(admins, ch)
	}
	// The node of the declaring client leads a queue.
	quorum := amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3, "x-queue-leader-locator": "client-local"}
	for i := range l.everyday.Queues {
		if _, err := admins[i%len(admins)].QueueDeclare(rabbitQueue(i), true, false, false, false, quorum); err != nil {
			return nil, fmt.Errorf("declare a queue: %w", err)
		}
	}
	if f, err = everyday.Run(ctx, l.everydayLoad(), c, child.PIDs(c.nodes)); err != nil {
		return nil, err
	}
	for i := range l.everyday.Queues {
		if _, err := admins[i%len(admins)].QueueDelete(rabbitQueue(i), false, false, false); err != nil {
			return nil, fmt.Errorf("delete a queue: %w", err)
		}
	}
	return f, nil
}

func rabbitQueue(i int) string { return fmt.Sprint("q", i) }

// channel returns a channel to the node that leads a queue. Its connection ends with ctx.
func (c *rabbitCluster) channel(ctx context.Context, queue int) (*amqp.Channel, error) {
	conn, err := c.dial(queue % len(c.nodes))
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return conn.Channel()
}

// Publisher implements bench.Broker.
func (c *rabbitCluster) Publisher(ctx context.Context, queue int) (func([]byte) error, error) {
	ch, err := c.channel(ctx, queue)
	if err != nil {
		return nil, err
	}
	if err := ch.Confirm(false); err != nil {
		return nil, err
	}
	name, confirmations := rabbitQueue(queue), ch.NotifyPublish(make(chan amqp.Confirmation, 1))
	return func(body []byte) error {
		if err := ch.Publish("", name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}); err != nil {
			return err
		}
		switch confirmation, open := <-confirmations; {
		case !open:
			return errRabbitEnded
		case !confirmation.Ack:
			return errors.New("a message is refused")
		}
		return nil
	}, nil
}

// Worker implements bench.Broker.
func (c *rabbitCluster) Worker(ctx context.Context, queue, prefetch int, handle func([]byte)) (func() error, error) {
	ch, err := c.channel(ctx, queue)
	if err != nil {
		return nil, err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(rabbitQueue(queue), "", false, false, false, false, nil)
	if err != nil {
		return nil, fmt.Errorf("consume: %w", err)
	}
	return func() error {
		for d := range deliveries {
			handle(d.Body)
			if err := d.Ack(false); err != nil {
				return fmt.Errorf("acknowledge: %w", err)
			}
		}
		return errRabbitEnded
	}, nil
}
