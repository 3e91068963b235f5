//go:build integration && disks

package greedy

import (
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	perdure "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/message"
)

// backlog is one way to fill the memory of servers.
type backlog struct {
	name, durability string
	durable, store   string // the type of the durable forgotten; the name of the large store
	caps             []int  // MiB

	fill  func(*backlogRun) error // adds about 1 MiB to the memory
	drain func(r *backlogRun, messages int)
	purge func(*backlogRun)
}

var equalCaps = []int{300, 300, 300}

// backlogs has the cheapest case first.
var backlogs = []backlog{
	{"half", "memory", "shared", "backlog", []int{512, 512, 256}, fillBodies, drainByTransactions, purgeStore},
	{"memory", "memory", "shared", "backlog", equalCaps, fillBodies, drainByTransactions, purgeStore},
	{"queue", "memory", "shared", "amqp", equalCaps, fillQueue, drainQueue, purgeQueue},
	{"exchange", "memory", "shared", "amqp", equalCaps, fillExchange, drainExchange, purgeExchange},
	{"map", "sync", "map", "backlog", equalCaps, fillKeys, deleteKeys, purgeStore},
	{"delays", "sync", "shared", "backlog", equalCaps, fillDelays, drainByTransactions, purgeStore},
	{"plain", "sync", "shared", "backlog", equalCaps, fillPlain, drainByTransactions, purgeStore},
}

var backlogBody = make([]byte, 16<<10)

// commit commits some transactions at once. add adds the message with a number to one of them.
func (r *backlogRun) commit(transactions, messages int, add func(tx *perdure.Tx, n int)) error {
	first := r.sent
	r.sent += transactions * messages
	return atOnce(transactions, func(i int) error {
		tx := r.client.Tx().NoWait()
		for n := range messages {
			add(tx, first+i*messages+n)
		}
		_, err := tx.Commit(r.ctx)
		return err
	})
}

func fillBodies(r *backlogRun) error {
	return r.commit(8, 8, func(tx *perdure.Tx, _ int) { tx.Publish("backlog", &message.Message{Body: backlogBody}) })
}

// fillPlain gives each message its own batch, as slow publishers do. The messages of one batch would share their memory.
func fillPlain(r *backlogRun) error {
	return r.commit(64, 250, func(tx *perdure.Tx, _ int) { tx.PublishAlone("backlog", &message.Message{}) })
}

func fillDelays(r *backlogRun) error {
	return r.commit(25, 2000, func(tx *perdure.Tx, n int) {
		delay := time.Hour + time.Duration(n)*time.Second
		tx.Publish("backlog", &message.Message{DeliverAfter: delay, TTL: 2 * delay})
	})
}

// keyNumbered returns a key of 36 bytes. Neighbours in a map share little of it.
func keyNumbered(n int) string { return fmt.Sprintf("key-%016x%016x", uint64(n)*0x9e3779b97f4a7c15, n) }

func fillKeys(r *backlogRun) error {
	return r.commit(8, 1000, func(tx *perdure.Tx, n int) { tx.Publish("backlog", &message.Message{Key: keyNumbered(n)}) })
}

func deleteKeys(r *backlogRun, keys int) {
	m, err := r.client.Map(r.ctx, "backlog", "forgotten")
	r.check(err)
	for n := 0; n < keys; {
		tx := r.client.Tx().NoWait()
		for end := n + 1000; n < end; n++ {
			tx.Delete(m, keyNumbered(n))
		}
		_, err := tx.Commit(r.ctx)
		r.check(err)
	}
}

// drainByTransactions publishes a result for each message that it acknowledges. It browses, because subscribers get no delayed messages.
func drainByTransactions(r *backlogRun, messages int) {
	tx, done := r.client.Tx().NoWait(), 0
	for m, err := range r.client.Browse(r.ctx, "backlog", perdure.OfDurable("forgotten")) {
		r.check(err)
		tx.AckStored(m).Publish("results", &message.Message{})
		done++
		if done%4000 == 0 || done == messages {
			_, err := tx.Commit(r.ctx)
			r.check(err)
			tx = r.client.Tx().NoWait()
		}
		if done == messages {
			return
		}
	}
}

func purgeStore(r *backlogRun) {
	_, err := admin.New(r.client).PurgeStore(r.ctx, "backlog", 0)
	r.check(err)
}

// overAMQP calls do with a new connection, and its channel. The queue jobs exists by then.
func (r *backlogRun) overAMQP(do func(*amqp.Connection, *amqp.Channel) error) error {
	conn, err := amqp.Dial(r.Nodes[1].AMQPURL())
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }() // a blocked connection may not answer
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if _, err := ch.QueueDeclare("jobs", true, false, false, false, nil); err != nil {
		return err
	}
	return do(conn, ch)
}

// publishOverAMQP returns the reason of connection.blocked as its error, if that names the store. A stalled machine blocks too.
func (r *backlogRun) publishOverAMQP(exchange, key string, messages int) error {
	return r.overAMQP(func(conn *amqp.Connection, ch *amqp.Channel) error {
		blocked, confirmed := conn.NotifyBlocked(make(chan amqp.Blocking, 64)), ch.NotifyPublish(make(chan amqp.Confirmation, messages))
		r.check(ch.Confirm(false))
		m := amqp.Publishing{Body: backlogBody, DeliveryMode: amqp.Persistent}
		if exchange == delayedExchange {
			m.Headers = amqp.Table{"x-delay": 86_400_000}
			if err := ch.ExchangeDeclare(exchange, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}); err != nil {
				return err
			}
		}
		for range messages {
			r.check(ch.Publish(exchange, key, false, false, m))
		}
		for messages > 0 {
			select {
			case <-time.After(20 * time.Second):
				return r.ctx.Err() // the door gives its reason only once, so the caller needs a new connection
			case b := <-blocked:
				if r.refused(b.Reason) {
					return errors.New(b.Reason)
				}
			case c := <-confirmed:
				if !c.Ack {
					return errors.New("the door has not confirmed a message")
				}
				messages--
			}
		}
		return nil
	})
}

func fillQueue(r *backlogRun) error { return r.publishOverAMQP("", "jobs", 64) }

const delayedExchange = "later"

func fillExchange(r *backlogRun) error { return r.publishOverAMQP(delayedExchange, "", 64) }

// drainExchange deletes the oldest messages, because none becomes due.
func drainExchange(r *backlogRun, messages int) {
	var last message.ID
	for m, err := range r.client.Browse(r.ctx, "amqp", perdure.OfDurable(deadletter.DelayedName), perdure.Limit(messages)) {
		r.check(err)
		last = m.ID()
	}
	_, err := admin.New(r.client).PurgeDurable(r.ctx, "amqp", deadletter.DelayedName, last)
	r.check(err)
}

func purgeExchange(r *backlogRun) {
	_, err := admin.New(r.client).PurgeDurable(r.ctx, "amqp", deadletter.DelayedName, 0)
	r.check(err)
}

// drainQueue has no prefetch, so the door sends as much as it may.
func drainQueue(r *backlogRun, messages int) {
	r.check(r.overAMQP(func(_ *amqp.Connection, ch *amqp.Channel) error {
		deliveries, err := ch.ConsumeWithContext(r.ctx, "jobs", "", false, false, false, false, nil)
		for ; err == nil && messages > 0; messages-- {
			err = (<-deliveries).Ack(false)
		}
		return err
	}))
}

func purgeQueue(r *backlogRun) {
	r.check(r.overAMQP(func(_ *amqp.Connection, ch *amqp.Channel) error {
		_, err := ch.QueuePurge("jobs", false)
		return err
	}))
}
