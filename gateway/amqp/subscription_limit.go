package amqp

import (
	"sync/atomic"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/rest"
)

// A server that is short of memory refuses messages, but that does not help if consumers take the memory. Yet only consumers drain a backlog.
//
// So the gateway counts its subscriptions. It refuses a further one only while memory is short, and while they take a quarter of the limit.
// Even then, a queue with ready messages gets its first consumer.
//
// For example, a server has 1 GiB. Its gateway always takes 4,681 consumers, and further ones until the server's data reaches 512 MiB.
type subscriptionLimit struct {
	open  atomic.Int64 // with those that are opening
	short func() (short bool, limit uint64)
	ramp  rest.Ramp // on which they return after a failure
}

const (
	// subscriptionBytes is what a subscription takes that holds messages, or whose stream this server relays. One that rests at the leader takes
	// half of that, but may stop resting at any time. BenchmarkIdleConsumers measures it.
	subscriptionBytes = 56 << 10
	// subscriptionsShare divides the server's memory limit into the part that subscriptions may always have.
	subscriptionsShare = 4
)

// admitSubscription counts a subscription before it opens. q is nil for a name that stands for a durable.
func (ch *channel) admitSubscription(q *topology.Queue) error {
	all := &ch.conn.gateway.subscriptions
	open := all.open.Add(1)
	short, limit := all.short()
	if !short || uint64(open)*subscriptionBytes <= limit/subscriptionsShare || ch.drainsAlone(q) {
		return nil
	}
	all.open.Add(-1)
	return wire.Errorf(wire.PreconditionFailed, "server %s is short of memory, and its %d consumers take about %d of %d MiB; "+
		"cancel some, connect to another server, or give this one more memory", ch.conn.gateway.server.Name(), open-1, (open-1)*subscriptionBytes>>20, limit>>20)
}

// drainsAlone reports whether a backlog may depend on a new subscription. The gateway knows nothing about a durable, so each connection may have one.
func (ch *channel) drainsAlone(q *topology.Queue) bool {
	if q == nil {
		return ch.conn.subscriptions.Load() == 0
	}
	first := true
	ch.host.View(func(t *topology.Topology) {
		if c := t.FirstConsumer(q.ID); c != nil { // a new consumer has its entry already
			first = c.Owner == ch.conn.owner() && c.Channel == int64(ch.number)
		}
	})
	if !first || ch.hasSubscription(q) {
		return false
	}
	ready, err := ch.host.Count(q)
	return err == nil && ready > 0
}

// hasSubscription reports whether the channel has a subscription for a queue.
func (ch *channel) hasSubscription(q *topology.Queue) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for s := range ch.mu.subscriptions {
		if s.queue != nil && s.queue.ID == q.ID {
			return true
		}
	}
	return false
}

// subscriptionEnded follows the end of a subscription.
func (c *connection) subscriptionEnded() {
	c.subscriptions.Add(-1)
	c.gateway.subscriptions.open.Add(-1)
}
