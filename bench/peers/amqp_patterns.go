package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A pattern is a way in which programs use AMQP. It starts the clients of a round.
type pattern func(*round) error

const (
	usualPrefetch = 100
	usualAhead    = 1000
	// mostGets is a rate of basic.get that no server reaches. The backlog lasts for a round at that rate, and for spareGets more.
	mostGets  = 20_000
	spareGets = 5000
)

// publisherAndConsumer starts the consumer, and returns a channel for the publisher.
func (r *round) publisherAndConsumer(prefetch, ahead int) (*amqp.Channel, error) {
	ch, err := r.channel()
	if err != nil {
		return nil, err
	}
	return ch, r.consume(prefetch, ahead)
}

// lone has a publisher that waits for each confirmation, and records that time.
func lone(r *round) error {
	r.untimed = true
	return confirmed(1, usualPrefetch, usualAhead)(r)
}

// confirmed has a publisher that leaves at most so many messages unconfirmed.
func confirmed(window, prefetch, ahead int) pattern {
	return func(r *round) error {
		ch, err := r.publisherAndConsumer(prefetch, ahead)
		if err != nil {
			return err
		}
		if err := ch.Confirm(false); err != nil {
			return err
		}
		body, sent, confirmations := r.newBody(), 0, ch.NotifyPublish(make(chan amqp.Confirmation, window))
		r.repeat(func() error {
			sent++
			began := time.Now()
			if err := r.publish(ch, body); err != nil || sent < window {
				return err
			}
			err := awaitConfirmation(confirmations)
			if r.untimed {
				r.meter.time(time.Since(began))
			}
			return err
		})
		return nil
	}
}

// transactions commits each publish.
func transactions(r *round) error {
	ch, err := r.publisherAndConsumer(usualPrefetch, usualAhead)
	if err != nil {
		return err
	}
	if err := ch.Tx(); err != nil {
		return err
	}
	body := r.newBody()
	r.repeat(func() error { return errors.Join(r.publish(ch, body), ch.TxCommit()) })
	return nil
}

// declarations declares the queue before each publish, and has no confirms.
func declarations(r *round) error {
	ch, err := r.publisherAndConsumer(usualPrefetch, usualAhead)
	if err != nil {
		return err
	}
	body := r.newBody()
	r.repeat(func() error { return errors.Join(declareQuorum(ch, r.queue), r.publish(ch, body)) })
	return nil
}

// connections is declarations with a connection for each message.
func connections(r *round) error {
	if err := r.consume(usualPrefetch, usualAhead); err != nil {
		return err
	}
	body := r.newBody()
	r.repeat(func() error {
		conn, err := dialAMQP(r.driver.nextAddress(0))
		if err != nil {
			return fmt.Errorf("connect: %w", err)
		}
		stop := context.AfterFunc(r.ctx, func() { _ = conn.Close() })
		defer stop()
		ch, err := conn.Channel()
		if err == nil {
			err = errors.Join(declareQuorum(ch, r.queue), r.publish(ch, body), ch.Close())
		}
		return errors.Join(err, conn.Close())
	})
	return nil
}

// gets takes a backlog with basic.get and basic.ack.
func gets(r *round) error {
	ch, err := r.channel()
	if err != nil {
		return err
	}
	if err := r.fill(ch, spareGets+int(mostGets*(r.load.warm+r.load.time).Seconds())); err != nil {
		return fmt.Errorf("fill the queue: %w", err)
	}
	r.repeat(func() error {
		began := time.Now()
		m, ok, err := ch.Get(r.queue, false)
		if err != nil {
			return err
		}
		if !ok {
			return errors.New("the queue is empty before the end of the round")
		}
		return errors.Join(r.count(m.Body, time.Since(began)), m.Ack(false))
	})
	return nil
}

// fill publishes n messages, and waits until all are confirmed.
func (r *round) fill(ch *amqp.Channel, n int) error {
	r.ahead = make(chan struct{}, n)
	body, confirmations := r.newBody(), ch.NotifyPublish(make(chan amqp.Confirmation, n))
	err := ch.Confirm(false)
	for i := 0; i < n && err == nil; i++ {
		err = r.publish(ch, body)
	}
	for i := 0; i < n && err == nil; i++ {
		err = awaitConfirmation(confirmations)
	}
	return err
}

// calls has callers that wait for each reply, and one worker that replies. start starts a caller.
func calls(callers int, start func(*round, *amqp.Channel) error) pattern {
	return func(r *round) error {
		for range callers {
			ch, err := r.channel()
			if err != nil {
				return err
			}
			if err := start(r, ch); err != nil {
				return err
			}
		}
		return r.work(usualPrefetch, func(ch *amqp.Channel, m amqp.Delivery) error {
			return ch.Publish("", m.ReplyTo, false, false, amqp.Publishing{Body: m.Body})
		})
	}
}

// directCaller uses direct reply-to.
func directCaller(r *round, ch *amqp.Channel) error {
	const replyTo = "amq.rabbitmq.reply-to"
	replies, err := ch.Consume(replyTo, "", true, false, false, false, nil)
	if err != nil {
		return err
	}
	r.repeat(func() error { return r.call(ch, replyTo, replies, time.Now()) })
	return nil
}

// temporaryCaller has a queue for each reply, which ends with its consumer.
func temporaryCaller(r *round, ch *amqp.Channel) error {
	r.repeat(func() error {
		began := time.Now()
		q, err := ch.QueueDeclare("", false, true, true, false, nil)
		if err != nil {
			return err
		}
		replies, err := ch.Consume(q.Name, "reply", true, false, false, false, nil)
		if err != nil {
			return err
		}
		return errors.Join(r.call(ch, q.Name, replies, began), ch.Cancel("reply", false))
	})
	return nil
}

// call sends a request, and counts its reply.
func (r *round) call(ch *amqp.Channel, replyTo string, replies <-chan amqp.Delivery, began time.Time) error {
	if err := ch.Publish("", r.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, ReplyTo: replyTo, Body: r.newBody()}); err != nil {
		return err
	}
	m, open := <-replies
	if !open {
		return errChannelEnded
	}
	return r.count(m.Body, time.Since(began))
}
