package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
)

// exchanges publishes to a delayed exchange, with and without delays. That leads to a queue whose consumer checks the times, and to a hash exchange.
// The queues behind the hash exchange must have each message once, and each key in one queue, whichever door has routed it.
var exchanges = workload{
	name:   "exchanges",
	stores: overAMQP.stores,
	start: func(r *run) checks {
		b := shardBook{r.ledger("amqp (exchanges)")}
		if err := r.await(func(ctx context.Context) error { return r.undisturbed(ctx, r.fleet.Nodes[0], declareShards) }); err != nil {
			r.violate(clientsContinue, "the delayed exchange and the hash exchange are not declared: %v", err)
		}
		r.sources("exchanges-publisher", 1, atDoors(b.publish))
		r.sinks("exchanges-consumer", 1, atDoors(b.consume))
		return checks{drained: delaysEnded, audit: b.audit}
	},
}

const (
	delayedExchange, hashExchange, punctualQueue = "later", "shards", "punctual"
	longestXDelay                                = 3 * time.Second
)

var shardQueues = []string{"shard-1", "shard-2", "shard-3"}

type shardBook struct{ messages *ledger }

func declareShards(v *visit) error {
	err := errors.Join(
		v.ExchangeDeclare(delayedExchange, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}),
		v.ExchangeDeclare(hashExchange, "x-consistent-hash", true, false, false, false, nil),
		v.ExchangeBind(hashExchange, "", delayedExchange, false, nil),
		failure(v.QueueDeclare(punctualQueue, true, false, false, false, nil)),
		v.QueueBind(punctualQueue, "", delayedExchange, false, nil))
	for i, name := range shardQueues {
		err = errors.Join(err, failure(v.QueueDeclare(name, true, false, false, false, nil)), v.QueueBind(name, fmt.Sprint(i+1), hashExchange, false, nil))
	}
	return err
}

// publish begins each body with its key, and the time at which it is due.
func (b shardBook) publish(l *life, v *visit) error {
	if err := v.Confirm(false); err != nil {
		return err
	}
	for n := 0; n < visitSteps && l.every(300*time.Millisecond); n++ {
		key, delay := fmt.Sprint("key", l.rng.IntN(12)), time.Duration(l.rng.IntN(4))*longestXDelay/3
		m := b.messages.begin(l, fmt.Sprintf("%s %d", key, time.Now().Add(delay).UnixNano()))
		answer, err := v.PublishWithDeferredConfirm(delayedExchange, key, false, false,
			amqp.Publishing{Body: m.Body, Headers: amqp.Table{"x-delay": delay.Milliseconds()}})
		if err != nil {
			return err
		}
		if stored, _ := answer.WaitContext(v.ctx); !stored {
			return fmt.Errorf("%q is not confirmed", m.Body)
		}
		_ = b.messages.end(m, 0, nil) // returns nil
		v.renew()
		l.step()
	}
	return nil
}

func (b shardBook) consume(l *life, v *visit) error {
	return v.consume(punctualQueue, 8, 3*visitSteps, func(d amqp.Delivery) error {
		b.messages.saw(0, d.Body)
		due := sentAt(string(d.Body))
		early := time.Until(due) - unsure
		l.expect(early <= 0, delayInFull, noExcuse, due.Add(-longestXDelay), "gets %q, %v early", d.Body, time.Until(due))
		l.step()
		return d.Ack(false)
	})
}

// delaysEnded returns nil if no delayed message waits. It asks in the order in which messages move.
func delaysEnded(ctx context.Context, c *client.Client) error {
	for _, prefix := range []string{deadletter.DelayedName, deadletter.Prefix + deadletter.DelayedName} {
		for d, err := range c.Admin().Durables(ctx, virtualStore, prefix) {
			if err != nil || d.Pending > 0 {
				return errors.Join(err, fmt.Errorf("delayed messages wait in %+v", d))
			}
		}
	}
	return nil
}

func (b shardBook) audit(a *audit) {
	if err := a.await(func(ctx context.Context) error { return delaysEnded(ctx, a.c) }); err != nil {
		a.violate(drains, "%v", err)
		return
	}
	found := map[string][]stored{}
	for _, queue := range shardQueues {
		d, err := durableOfQueue(a.ctx, a.c, queue)
		a.err = cmp.Or(a.err, err)
		if d.Name != "" {
			found[queue] = a.browse(virtualStore, client.OfDurable(d.Name))
		}
	}
	if a.err == nil {
		b.judge(a, found)
	}
}

func (b shardBook) judge(a *audit, found map[string][]stored) {
	has, homes := map[string]bool{}, map[string]string{}
	for queue, list := range found {
		for _, m := range list {
			b.messages.saw(0, []byte(m.body))
			key := keyOf(m.body)
			switch {
			case has[m.body]:
				a.violate(exactlyOnce, "the queues of the hash exchange have %q twice", m.body)
				return
			case homes[key] != "" && homes[key] != queue:
				a.violate(routeIsCurrent, "the hash exchange gives %s to %s and to %s", key, homes[key], queue)
				return
			}
			has[m.body], homes[key] = true, queue
		}
	}
	if text := lacking(b.messages.confirmed(a.before), func(w write) bool { return has[w.body] }); text != "" {
		a.violate(noLoss, "the queues of the hash exchange lack %s", text)
	}
}

func TestChecksOfExchanges(t *testing.T) {
	// finds confirms one message for each argument, all with one key. An argument names the queues that have its message.
	finds := func(queues ...string) func(*scene) {
		return func(s *scene) {
			found := map[string][]stored{}
			for _, names := range queues {
				m := s.g.begin(s.life, "key")
				_ = s.g.end(m, 0, nil) // returns nil
				for name := range strings.FieldsSeq(names) {
					found[name] = append(found[name], stored{body: string(m.Body)})
				}
			}
			shardBook{s.g}.judge(&audit{run: s.run, before: time.Now().Add(time.Second)}, found)
		}
	}
	playScenes(t, []script{
		{"a key stays together", "", finds("a", "a")},
		{"a key is split", routeIsCurrent, finds("a", "b")},
		{"a message arrives twice", exactlyOnce, finds("a a")},
		{"a message does not arrive", noLoss, finds("a", "")},
	})
}
