package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
)

// overAMQP has clients of RabbitMQ's Go library at the doors of all servers. They never publish a message again.
//
// The exchange routes gives each message to the queues all and plain. Its bindings to the queue flips change at one door, while
// publishes go through others. Consumers of plain acknowledge and requeue. Workers reject a job, or move it to the queues left and
// right in a transaction. Other jobs expire. So each job waits, is in both queues, or is a dead letter, exactly once.
// Temporary queues leave nothing behind, and if-empty deletes no message. workload_amqp_book_test.go has the checks.
var overAMQP = workload{
	name:   "amqp",
	stores: []store{{name: virtualStore, virtual: true}, {name: topologyStore, virtual: true}, {name: lettersStore, virtual: true}},
	start: func(r *run) checks {
		b := newDoorBook(r)
		if err := r.await(func(ctx context.Context) error { return r.undisturbed(ctx, r.fleet.Nodes[0], declareAll) }); err != nil {
			r.violate(clientsContinue, "the exchange and the queues are not declared: %v", err)
		}
		for i := range 2 {
			r.sources(fmt.Sprint("amqp-binder", i+1), 1, atDoors(b.flip))
			r.sinks(fmt.Sprint("amqp-consumer", i+1), 1, atDoors(b.consume))
			r.sinks(fmt.Sprint("amqp-worker", i+1), 1, atDoors(b.work))
		}
		r.sources("amqp-rebinder", 1, atDoors(b.rebind))
		r.sources("amqp-publisher", 1, atDoors(b.publish))
		r.sources("amqp-pairs", 1, atDoors(b.publishPairs))
		r.sources("amqp-guest", 1, atDoors(b.useTemporary))
		r.sources("amqp-deleter", 1, atDoors(deleteIfEmpty))
		r.sources("amqp-overfiller", 1, atDoors(overfill))
		r.sources("amqp-crowd", 1, atDoors(wakeCrowd))
		r.sources("amqp-requeuer", 1, atDoors(requeueForEver))
		return checks{drained: b.drained, audit: b.audit, final: b.final}
	},
}

const (
	virtualStore  = "amqp" // of the messages of the virtual host /
	lettersStore  = "amqp-letters"
	topologyStore = "amqp-topology"
	routes        = "routes"
	temporaryName = "temporary" // begins the names of such queues, and the keys of their bindings
	// visitSteps is about how much an actor does at one door.
	visitSteps = 30
)

var lastingQueues = []string{"all", "plain", "flips", "work", "short", "left", "right", "dead"}

// followStores gives each virtual host the cluster and the class that a fault has given to its stores.
func followStores(def *realm.Realm) {
	for i := range def.VirtualHosts {
		v := &def.VirtualHosts[i]
		messages, _, _ := v.Stores()
		c, s := def.Store(messages)
		v.Cluster, v.Durability = c.Name, s.Durability
	}
}

func declareAll(v *visit) error {
	args := map[string]amqp.Table{
		"work":  {"x-dead-letter-exchange": "amq.fanout"},
		"short": {"x-dead-letter-exchange": "amq.fanout", "x-message-ttl": 300},
	}
	err := v.ExchangeDeclare(routes, "topic", true, false, false, false, nil)
	for _, name := range lastingQueues {
		err = errors.Join(err, failure(v.QueueDeclare(name, true, false, false, false, args[name])))
	}
	return errors.Join(err, v.QueueBind("all", "#", routes, false, nil), v.QueueBind("plain", "#", routes, false, nil),
		v.QueueBind("dead", "", "amq.fanout", false, nil))
}

// flip adds and removes a binding at another door. Right after each answer, it publishes through v. The door of v may be cut off.
// Each life has a key of its own, because a change without an answer may still happen at any time.
func (b *doorBook) flip(l *life, v *visit) (err error) {
	if err := v.Confirm(false); err != nil {
		return err
	}
	other := workingDoor(l, v)
	if other == nil {
		return v.ctx.Err()
	}
	defer func() { err = other.leave(err) }()
	for n, last := 0, 2+l.rng.IntN(visitSteps); n < last; n++ {
		bound := n%2 == 0
		err := b.setBinding(other, l.name, bound)
		if other.renew(); err == nil {
			err = v.confirm(b.confirmedAt(v), b.routed(l, l.name))
		}
		if err == nil && !bound {
			l.step()
		}
		if err != nil || !l.every(500*time.Millisecond) {
			return err
		}
	}
	return nil
}

// workingDoor connects to another door that reaches its leader. It returns nil if the life ends first.
func workingDoor(l *life, not *visit) *visit {
	for sleep(not.ctx, beats(1)) {
		n := pick(l.rng, l.others(not.server))
		not.renew()
		v, err := l.visit(l.ctx, n, l.stretch(doorPatience/2), l.wire.dial)
		if err != nil {
			continue
		}
		if v.ExchangeDeclarePassive("amq.topic", "topic", true, false, false, false, nil) == nil {
			v.patience = not.patience
			v.renew()
			not.renew()
			return v
		}
		v.hangUp()
	}
	return nil
}

// publish publishes bursts: a job of each kind, and messages with the keys of present and earlier binders.
func (b *doorBook) publish(l *life, v *visit) error {
	err := v.Confirm(false)
	for n := 0; err == nil && n < visitSteps && l.every(500*time.Millisecond); n++ {
		posts := []post{b.job(l, "work", "move"), b.job(l, "work", "rejected"), b.job(l, "short", "expired")}
		for _, among := range []int{2, 1 << 30} {
			posts = append(posts, b.routed(l, b.recentKey(l.rng, among)))
		}
		if err = v.confirm(b.confirmedAt(v), posts...); err == nil {
			l.step()
		}
	}
	return err
}

// publishPairs publishes to two queues in transactions that have no acknowledgement.
func (b *doorBook) publishPairs(l *life, v *visit) error {
	err := v.Tx()
	for n := 0; err == nil && n < visitSteps && l.every(700*time.Millisecond); n++ {
		p := b.job(l, "", "pair")
		if err = commitPair(l, v, p.body, func() error { return nil }); err == nil {
			b.confirmedAt(v)(p)
			l.step()
		}
	}
	return err
}

// commitPair commits a body for left and right, and a settlement. Sometimes it first rolls back the same with a body that no ledger has.
func commitPair(l *life, v *visit, body string, settle func() error) error {
	try := func(body string, end func() error) error {
		err := errors.Join(failure(v.send(post{"", "left", body})), settle(), failure(v.send(post{"", "right", body})))
		if err != nil {
			return err
		}
		defer v.renew()
		return end()
	}
	if l.rng.IntN(5) == 0 {
		if err := try("rolled back: "+body, v.TxRollback); err != nil {
			return err
		}
	}
	return try(body, v.TxCommit)
}

func (b *doorBook) work(l *life, v *visit) error {
	if err := v.Tx(); err != nil {
		return err
	}
	return v.consume("work", 4, 2*visitSteps, func(d amqp.Delivery) (err error) {
		b.jobs.saw(0, d.Body)
		if requeue := l.rng.IntN(8) == 0; requeue || firstWord(string(d.Body)) == "rejected" {
			if err = d.Reject(requeue); err == nil {
				err = v.TxCommit()
			}
		} else {
			err = commitPair(l, v, string(d.Body), func() error { return d.Ack(false) })
		}
		if err == nil {
			l.step()
		}
		return err
	})
}

func (b *doorBook) consume(l *life, v *visit) error {
	return v.consume("plain", 8, 3*visitSteps, func(d amqp.Delivery) error {
		b.messages.saw(0, d.Body)
		if l.step(); l.rng.IntN(6) == 0 {
			return d.Nack(false, true)
		}
		b.acked.with(func(acked map[string]bool) { acked[string(d.Body)] = true })
		return d.Ack(false)
	})
}

// useTemporary sends a message through a queue that is exclusive, deletes itself, or expires. It often leaves without a word.
func (b *doorBook) useTemporary(l *life, v *visit) error {
	name, kind := temporaryName+"-"+l.name+"-", l.rng.IntN(3)
	args := []amqp.Table{nil, nil, {"x-expires": 2000}}[kind]
	unusedUntil := func(end time.Time) {
		if kind == 1 {
			b.unused.with(func(unused map[string]time.Time) { unused[name] = end })
		}
	}
	unusedUntil(time.Time{})
	if _, err := v.QueueDeclare(name, false, kind == 1, kind == 0, false, args); err != nil {
		return err
	}
	deliveries, err := v.Consume(name, "", true, false, false, false, nil)
	if err != nil {
		return err
	}
	unusedUntil(time.Now())
	if err := v.QueueBind(name, name, "amq.direct", false, nil); err != nil {
		return err
	}
	if _, err := v.send(post{"amq.direct", name, name}); err != nil {
		return err
	}
	if d, ok := <-deliveries; !ok {
		return errors.New("the consumer of a temporary queue has ended")
	} else if string(d.Body) != name {
		l.violate(notInvented, "queue %s delivers %q", name, d.Body)
	}
	l.step()
	l.count("amqp temporary queues")
	if l.every(2 * time.Second); l.rng.IntN(2) == 0 {
		v.hangUp()
	}
	return nil
}

// deleteIfEmpty deletes a queue at another door while it publishes to the queue through v. Either the deletion fails, or the message returns.
func deleteIfEmpty(l *life, v *visit) error {
	name, returns := "racing-"+l.name, v.NotifyReturn(make(chan amqp.Return, 1))
	other := workingDoor(l, v)
	if other == nil {
		return v.ctx.Err()
	}
	defer other.hangUp()
	if err := errors.Join(v.Confirm(false), failure(v.QueueDeclare(name, true, false, false, false, nil))); err != nil {
		return err
	}
	deletion := make(chan error, 1)
	go func() { deletion <- failure(other.QueueDelete(name, false, true, false)) }()
	sleep(v.ctx, time.Duration(l.rng.Int64N(int64(20*time.Millisecond))))
	answer, err := v.PublishWithDeferredConfirm("", name, true, false, amqp.Publishing{Body: []byte(name)})
	if err != nil {
		return err
	}
	confirmed, _ := answer.WaitContext(v.ctx)
	switch deleted := <-deletion == nil; {
	case confirmed && deleted && len(returns) == 0:
		l.violate(noLoss, "if-empty has deleted queue %s with a confirmed message", name)
	case confirmed:
		l.count(fmt.Sprint("amqp if-empty has won: ", deleted))
		l.step()
	}
	v.renew()
	err = failure(v.QueueDelete(name, false, false, false))
	l.every(2 * time.Second)
	return err
}

// drained returns nil if the consumers have finished.
func (b *doorBook) drained(ctx context.Context, c *client.Client) error {
	return failure(b.rests(ctx, c, time.Now(), "plain", "work", "short"))
}

// rests returns the names of the queues' durables if some queues are empty, no dead letter is on its way, and all temporary queues have gone.
func (b *doorBook) rests(ctx context.Context, c *client.Client, asOf time.Time, empty ...string) (durables map[string]string, err error) {
	durables = map[string]string{}
	for d, err := range c.Admin().Durables(ctx, virtualStore, "") {
		if err != nil {
			return nil, err
		}
		queue, id := queuename.Split(d.Name)
		if id == "" {
			queue = d.Name
		}
		if b.mustGo(d.Name, asOf) || durables[queue] != "" || d.Failed+d.Leaving > 0 || d.Pending > 0 && slices.Contains(empty, queue) {
			return nil, fmt.Errorf("the virtual host has the durable %+v", d)
		}
		durables[queue] = d.Name
	}
	if d, err := c.Admin().Durable(ctx, lettersStore, realm.LettersDurable); err != nil || d.Pending > 0 {
		return nil, errors.Join(err, fmt.Errorf("the dead letters are %+v", d))
	}
	entries, err := c.Map(ctx, topologyStore, realm.TopologyDurable, client.MustExist())
	if err != nil {
		return nil, err
	}
	for d, err := range entries.Watch(ctx) {
		if err != nil {
			return nil, err
		}
		if d.EndOfSnapshot() {
			break
		}
		if b.mustGo(string(d.Body()), asOf) {
			return nil, fmt.Errorf("the topology still has %s: %q", d.Key(), d.Body())
		}
	}
	return durables, nil
}

// mustGo reports whether a text names a temporary queue. A queue with auto-delete may stay if it has never had a consumer.
// A backup may have the queue without the consumer that came after asOf.
func (b *doorBook) mustGo(text string, asOf time.Time) (must bool) {
	b.unused.with(func(unused map[string]time.Time) {
		must = strings.Contains(text, temporaryName)
		for name, end := range unused {
			stays := end.IsZero() || end.After(asOf)
			must = must && (!stays || !strings.Contains(text, name))
		}
	})
	return must
}
