//go:build clients && linux

package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/integration/harness"
)

// The driver of the AMQP door is a program for RabbitMQ. Each order has its own connection, whose heartbeat is half of the order's lease.

// subjectsExchange routes the messages of AMQP's own queues by their subjects.
const subjectsExchange = "amq.topic"

// dialAMQP connects to the first server that accepts it, and passes each new token on.
func dialAMQP(ctx context.Context, addresses []string, tokenFile string, heartbeat time.Duration) (*amqp.Connection, error) {
	for try := 0; ; try++ {
		token, err := os.ReadFile(tokenFile)
		if err != nil {
			return nil, err
		}
		login := &amqp.PlainAuth{Username: "worker", Password: string(token)}
		c, err := amqp.DialConfig("amqp://"+addresses[try%len(addresses)], amqp.Config{SASL: []amqp.Authentication{login}, Heartbeat: heartbeat})
		if err == nil {
			go renewSecret(c, tokenFile, login.Password)
			return c, nil
		} else if ctx.Err() != nil {
			return nil, err
		}
		harness.Pause(300 * time.Millisecond)
	}
}

func renewSecret(c *amqp.Connection, tokenFile, last string) {
	for tick := time.Tick(time.Second); !c.IsClosed(); <-tick {
		if token, err := os.ReadFile(tokenFile); err == nil && string(token) != last {
			last = string(token)
			_ = c.UpdateSecret(last, "renewed") // a refusal closes the connection
		}
	}
}

// dial prefers the last server, because the fault leaderDies kills the first one.
func (d *driver) dial(o order) (*amqp.Connection, error) {
	addresses := strings.Split(os.Getenv(amqpVariable), ",")
	slices.Reverse(addresses)
	return dialAMQP(d.stopped, addresses, os.Getenv(tokenVariable), time.Duration(cmp.Or(o.Lease, forever))*time.Millisecond/2)
}

func (o order) queue(durable string) string {
	if o.Queue {
		return durable
	}
	return "perdure:" + jobsEndpoint + "/" + durable
}

// consumeOverAMQP connects again when its socket fails. It ends if the server closes a channel or the connection with an error.
func (d *driver) consumeOverAMQP(o order) {
	workers := map[string]chan struct{}{} // handlers outlive their connection
	for _, durable := range o.Consume {
		workers[durable] = make(chan struct{}, o.Workers)
	}
	d.run(o.Consume[0], func() error {
		for d.stopped.Err() == nil {
			err := d.session(o, workers)
			if e, ok := errors.AsType[*amqp.Error](err); err != nil && (!ok || e.Server) {
				return err
			}
		}
		return nil
	})
}

// session consumes until its connection ends, or the driver has stopped and finished its messages.
// Each durable has its own channel, unless the durables share a limit.
func (d *driver) session(o order, workers map[string]chan struct{}) error {
	c, err := d.dial(o)
	if err != nil {
		return err
	}
	defer c.Close()
	ended := make(chan error, len(o.Consume))
	var ch *amqp.Channel
	for _, durable := range o.Consume {
		if ch == nil || o.Limit == 0 {
			if ch, err = c.Channel(); err == nil {
				err = ch.Qos(cmp.Or(o.Limit, o.Prefetch, o.Workers), 0, o.Limit > 0)
			}
			if err != nil {
				return err
			}
		}
		if o.Limit > 0 {
			d.pools.Store(durable, ch)
		}
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		deliveries, err := ch.ConsumeWithContext(d.stopped, o.queue(durable), "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		go func(ch *amqp.Channel) {
			switch handlers := d.dispatch(ch, durable, deliveries, workers[durable]); {
			case ch.IsClosed():
				ended <- cmp.Or(<-closed, amqp.ErrClosed)
			case d.stopped.Err() == nil:
				ended <- errors.New("the server has cancelled the consumer")
			default:
				handlers.Wait()
				ended <- nil
			}
		}(ch)
	}
	for range o.Consume {
		if err := <-ended; err != nil {
			return err
		}
	}
	return nil
}

// dispatch starts a handler for each delivery, until the consumer ends. It returns the handlers, which may still run.
func (d *driver) dispatch(ch *amqp.Channel, durable string, deliveries <-chan amqp.Delivery, workers chan struct{}) *sync.WaitGroup {
	var handlers sync.WaitGroup
	for m := range deliveries {
		workers <- struct{}{}
		handlers.Go(func() {
			if !ch.IsClosed() {
				_ = d.settleOverAMQP(durable, m) // the ledger shows the effect of a closed channel
			}
			<-workers
		})
	}
	return &handlers
}

func (d *driver) settleOverAMQP(durable string, m amqp.Delivery) error {
	failed, _ := m.Headers["x-delivery-count"].(int64)
	rejected := false
	err := d.handle(context.Background(), event{Durable: durable, Text: string(m.Body), Failed: int(failed)}, func(verb string, _ time.Duration) error {
		rejected = verb == doReject // AMQP has no extension
		return nil
	})
	if err != nil || rejected {
		return m.Reject(!rejected)
	}
	return m.Ack(false)
}

func (d *driver) callOverAMQP(o order) error {
	if o.Call == callLimit {
		ch, _ := d.pools.Load(o.Durable)
		return ch.(*amqp.Channel).Qos(o.Limit, 0, true)
	}
	c, err := d.dial(o)
	if err != nil {
		return err
	}
	defer c.Close()
	ch, err := c.Channel()
	switch {
	case err != nil:
	case o.Call == callCreate:
		_, err = ch.QueueDeclare(o.Durable, true, false, false, false, o.Rules.arguments())
	case o.Call == callPublish && o.Queue:
		err = publishConfirmed(ch, "", o.Durable, amqp.Publishing{Body: []byte(o.Body)})
	case o.Call == callPublish:
		err = publishConfirmed(ch, "perdure:"+jobsEndpoint, "", amqp.Publishing{Body: []byte(o.Body), Headers: amqp.Table{"to": o.Durable}})
	}
	for i := 0; i < len(o.Subjects) && err == nil; i++ {
		err = ch.QueueBind(o.Durable, o.Subjects[i], subjectsExchange, false, nil)
	}
	return err
}

// arguments returns the rules as those of a queue. DeadLetter names a queue. r may be nil.
func (r *rules) arguments() amqp.Table {
	args := amqp.Table{}
	if r == nil {
		return args
	}
	if r.MaxDeliveries > 0 {
		args["x-queue-type"], args["x-delivery-limit"] = "quorum", r.MaxDeliveries-1
	}
	if r.DeadLetter != "" {
		args["x-dead-letter-exchange"], args["x-dead-letter-routing-key"] = "", r.DeadLetter
	}
	if r.Priorities > 0 {
		args["x-max-priority"] = r.Priorities - 1
	}
	if r.MessageLimit > 0 {
		args["x-max-length"], args["x-overflow"] = r.MessageLimit, "reject-publish"
	}
	return args
}

// publishConfirmed publishes a message, and waits for its confirmation.
func publishConfirmed(ch *amqp.Channel, exchange, key string, m amqp.Publishing) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirmation, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	switch {
	case err != nil || confirmation.Wait():
		return err
	case ch.IsClosed():
		return amqp.ErrClosed
	}
	return fmt.Errorf("basic.nack for %s", m.Body)
}
