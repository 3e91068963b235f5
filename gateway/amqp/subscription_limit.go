package amqp

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/idle"
	"github.com/perdure/perdure/server/meter"
)

// A server that is short of memory refuses messages, but that does not help if consumers take the memory. Yet only consumers drain a backlog.
//
// So the gateway counts its subscriptions, and the client that each consuming connection has. It refuses a further subscription only while memory is short,
// and while they take a quarter of the limit. Even then, a queue with ready messages gets its first consumer.
//
// For example, a server has 1 GiB. Its gateway always takes 4,681 consumers on few connections, or 2,184 with a connection each.
// It takes further ones until the server's data reaches 512 MiB.
type subscriptionLimit struct {
	open    atomic.Int64 // with those that are opening
	clients atomic.Int64 // of connections
	held    atomic.Int64 // deliveries that wait for their settlement; see awaitRoomToHold
	holders atomic.Int64 // connections that have some of them
	short   func() (short bool, limit uint64)
	ramp    idle.Ramp // on which they return after a failure

	mu       sync.Mutex
	durables map[string]int // the subscriptions for each name that stands for a durable
}

// count adds a subscription, or takes it away. It returns the number of all, and of those for the same name of a durable.
func (all *subscriptionLimit) count(s *subscription, n int) (open int64, same int) {
	open = all.open.Add(int64(n))
	if s.queue != nil {
		return open, 0
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.durables == nil {
		all.durables = map[string]int{}
	}
	same = all.durables[s.name] + n
	all.durables[s.name] = same
	if same == 0 {
		delete(all.durables, s.name)
	}
	return open, same
}

const (
	// subscriptionBytes is what a subscription takes that holds messages, or whose stream this server relays. One that rests at the leader takes
	// half of that, but may stop resting at any time. BenchmarkIdleConsumers measures it.
	subscriptionBytes = 56 << 10
	// clientBytes is what a connection with a client of its own takes beside its subscriptions.
	clientBytes = 64 << 10
	// connectionBytes is what any idle connection takes.
	connectionBytes = 25 << 10
	// heldBytes is what a delivery takes until it is settled, here and at a leader on the same server, if it was published alone.
	heldBytes = 1000
	// heldShare divides the server's memory limit into the budget of such deliveries.
	heldShare = 8
	// heldPause is the time between two looks of a consumer that waits for that budget.
	heldPause = 20 * time.Millisecond
	// subscriptionsShare divides the server's memory limit into the part that subscriptions may always have.
	subscriptionsShare = 4
)

// admitConnection applies the rule for subscriptions to connections, which have a share of their own. So a worker can connect unless
// idle connections themselves take the memory. The management API is exempt, because operators use it.
func (c *connection) admitConnection() error {
	g := c.gateway
	short, limit := g.subscriptions.short()
	if !short || c.isDirect() {
		return nil
	}
	others := uint64(len(g.openConnections()))
	if others*connectionBytes < limit/subscriptionsShare {
		return nil
	}
	return wire.Errorf(wire.ResourceError, "server %s is short of memory, and its %d connections take about %d of %d MiB; "+
		"close some, connect to another server, or restart this one with more memory", g.server.Name(), others, others*connectionBytes>>20, limit>>20)
}

// admitSubscription counts a subscription before it opens. The gateway knows nothing about the messages of a durable, so each one gets its first consumer.
func (ch *channel) admitSubscription(s *subscription) error {
	all := &ch.conn.gateway.subscriptions
	open, same := all.count(s, 1)
	short, limit := all.short()
	bytes := open*subscriptionBytes + all.clients.Load()*clientBytes
	if !short || uint64(bytes) <= limit/subscriptionsShare || same == 1 || s.queue != nil && ch.drainsAlone(s.queue) {
		return nil
	}
	all.count(s, -1)
	return wire.Errorf(wire.PreconditionFailed, "server %s is short of memory, and its %d consumers take about %d of %d MiB; "+
		"cancel some, connect to another server, or restart this one with more memory", ch.conn.gateway.server.Name(), open-1, bytes>>20, limit>>20)
}

// drainsAlone reports whether a backlog may depend on a new subscription.
func (ch *channel) drainsAlone(q *topology.Queue) bool {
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

// nextWindow returns the window of an admitted subscription. Later ones get less, because a leader on another server fills each window at once.
func (c *connection) nextWindow() int {
	_, room := c.gateway.server.Meter().Bytes(meter.Delivers)
	if c.gateway.subscriptions.open.Load() <= room/roomPerWide {
		return wideConsumerBytes
	}
	return max(consumerBytes>>(c.subscriptions.Load()/64), 8<<10)
}

// subscriptionEnded follows the end of a subscription.
func (c *connection) subscriptionEnded(s *subscription) {
	c.subscriptions.Add(-1)
	c.windows.Add(-int64(s.window))
	c.gateway.subscriptions.count(s, -1)
}

// countHeld adds to the deliveries that the connection holds, or subtracts from them.
func (c *connection) countHeld(n int64) {
	all := &c.gateway.subscriptions
	all.held.Add(n)
	switch now := c.held.Add(n); {
	case n > 0 && now == n:
		all.holders.Add(1)
	case n < 0 && now == 0:
		all.holders.Add(-1)
	}
}

// awaitRoomToHold returns when a subscription may pass on more messages, or when ctx has ended.
//
// A consumer without a prefetch would hold 65,536 messages, and a few of them would fill a small server. So held deliveries have a budget.
// While it is used up, a consumer waits if it holds more than its part of its connection's share. The connections that hold
// something have equal shares. So each worker gets messages, and the shares shrink as more workers take some.
//
// For example, the budget of a server with 256 MiB is 33,554 deliveries. If two consumers hold them all, eight more get about 3,355 each.
func (ch *channel) awaitRoomToHold(ctx context.Context, s *subscription) {
	for ctx.Err() == nil && ch.holdsTooMuch(s) {
		select {
		case <-time.After(heldPause):
		case <-ctx.Done():
		}
	}
}

func (ch *channel) holdsTooMuch(s *subscription) bool {
	all := &ch.conn.gateway.subscriptions
	_, limit := all.short()
	budget := int64(limit / heldShare / heldBytes)
	if limit == 0 || all.held.Load() < budget {
		return false
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return int64(s.refs-1) > budget/max(1, all.holders.Load()*ch.conn.subscriptions.Load())
}
