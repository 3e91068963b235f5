package amqp

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/internal/idle"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// subscription is how a channel receives from one queue. It stays open while the channel holds its messages, even after its consumer was cancelled.
type subscription struct {
	*client.Subscription
	queue       *topology.Queue // nil if its name stands for a durable
	name        string          // only if it stands for a durable
	endpoint    string
	window      int  // in bytes; see consumerBytes
	outsidePool bool // it should be in the channel's pool, but its store is in another cluster

	// The lock of the channel guards these.
	refs      int // held messages, and one for its consumer or for basic.get
	unflushed bool
	used      time.Time // by basic.get
	renewed   time.Time // when basic.get has last counted as a use of the queue
}

// deletedIn reports whether the subscription belongs to a queue that a topology no longer has.
func (s *subscription) deletedIn(t *topology.Topology) bool {
	return s.queue != nil && !t.Alive(s.queue.ID)
}

// locate returns a subscription that is not open yet, and the name of its durable. q is nil for a name that stands for a durable.
func (ch *channel) locate(name string, q *topology.Queue) (s *subscription, durable string, err error) {
	if q != nil {
		return &subscription{queue: q, endpoint: ch.conn.vhost.Messages}, q.DurableName(), nil
	}
	endpoint, durable, _ := strings.Cut(strings.TrimPrefix(name, topology.NativePrefix), "/")
	if endpoint == "" || durable == "" {
		return nil, "", wire.Errorf(wire.NotFound, "no queue '%s' in vhost '%s': a name for a durable has the form %sENDPOINT/DURABLE",
			name, ch.conn.vhost.Name, topology.NativePrefix)
	}
	if endpoint == ch.conn.vhost.Messages { // the server trusts the gateway there, and this name would lead to exclusive queues
		return nil, "", wire.Errorf(wire.AccessRefused, "'%s' stands for a part of vhost '%s' itself; use the name of the queue", name, ch.conn.vhost.Name)
	}
	return &subscription{name: name, endpoint: endpoint}, durable, ch.conn.checkNativeEndpoint(endpoint)
}

// subscribe opens a subscription with one reference. pooled makes it count for the limit of the channel. alarm is that of its consumer, or nil.
func (ch *channel) subscribe(name string, q *topology.Queue, prefetch int, pooled bool, alarm *idle.Alarm) (*subscription, error) {
	s, durable, err := ch.locate(name, q)
	if err != nil {
		return nil, err
	}
	ch.mu.Lock()
	open, limit := len(ch.mu.subscriptions), ch.mu.globalPrefetch
	ch.mu.Unlock()
	if open >= maxSubscriptions || ch.conn.subscriptions.Load() >= maxConnectionSubscriptions {
		return nil, wire.Errorf(wire.PreconditionFailed, "a channel may have %d consumers, and a connection %d; "+
			"a queue counts too while the channel gets or holds its messages", maxSubscriptions, maxConnectionSubscriptions)
	}
	err = ch.admitSubscription(s) // first, so that a refused consumer costs no client
	if err != nil {
		return nil, err
	}
	c, err := ch.conn.ownClient()
	if err == nil && pooled && ch.pool == nil {
		ch.pool, err = c.NewPool(poolLimit(limit))
	}
	if err != nil {
		ch.conn.gateway.subscriptions.count(s, -1)
		return nil, err
	}
	s.window = ch.conn.nextWindow()
	ctx := ch.conn.vhost.ctx
	settings := client.ForGateway(forgateway.Settings{Ramp: &ch.conn.gateway.subscriptions.ramp, Alarm: alarm, Recycle: true})
	try := func(kind ...client.SubscribeOption) (err error) {
		options := append(kind, settings, client.Durable(durable), client.MustExist(), client.PrefetchBytes(s.window), client.NoPrefetch())
		if prefetch > 0 {
			options[len(options)-1] = client.Prefetch(prefetch)
		}
		if q != nil && q.SingleActive {
			options = append(options, client.KeepOrder())
		}
		if pooled {
			s.Subscription, err = c.Subscribe(ctx, s.endpoint, append(options, client.InPool(ch.pool))...)
		}
		if s.outsidePool = pooled && limit == 0 && errors.Is(err, client.ErrInvalidArgument); s.outsidePool || !pooled {
			s.Subscription, err = c.Subscribe(ctx, s.endpoint, options...)
		}
		return err
	}
	if err = try(client.Shared()); q == nil && errors.Is(err, client.ErrKindMismatch) {
		err = try(client.Standard(), client.Standby())
	}
	if q != nil && errors.Is(err, client.ErrNoSuchDurable) {
		ch.host.RecheckDurables()
	}
	if err != nil {
		ch.conn.gateway.subscriptions.count(s, -1)
		return nil, err
	}
	ch.conn.subscriptions.Add(1)
	ch.conn.windows.Add(int64(s.window))
	ch.mu.Lock()
	defer ch.mu.Unlock()
	s.refs, ch.mu.subscriptions[s] = 1, struct{}{}
	return s, nil
}

func poolLimit(limit int) int {
	if limit == 0 {
		return math.MaxInt32
	}
	return limit
}

// describeNative checks that the durable exists for which the name of a queue stands. It has counts only for a user who may read them.
func (ch *channel) describeNative(ok *wire.Method) error {
	s, err := ch.subscribe(ok.Queue, nil, 0, false, nil)
	if err != nil {
		return err
	}
	if d := ch.describe(s); d != nil {
		ok.Messages, ok.Consumers = count(vhost.Ready(d)), count(max(d.Subscribers, 1)-1)
	}
	ch.mu.Lock()
	ch.unref(s)
	ch.mu.Unlock()
	ch.flush()
	return nil
}

// describe returns the durable of a subscription as its user sees it, or nil.
func (ch *channel) describe(s *subscription) *client.DurableInfo {
	c, err := ch.conn.ownClient()
	if err != nil || ch.conn.gateway.server.Permit(ch.conn.user(), realm.MayReadRealm, "") != nil {
		return nil
	}
	d, _ := c.Admin().Durable(ch.conn.vhost.ctx, s.Store(), s.Durable()) // the counts are only a courtesy
	return d
}

// unref takes one reference from a subscription, and closes it after the last one. The caller holds the lock.
func (ch *channel) unref(s *subscription) {
	s.refs--
	if s.refs == 0 {
		delete(ch.mu.subscriptions, s)
		ch.markUnflushed(s)
		ch.conn.working.Go(func() {
			_ = s.Drain(ch.conn.vhost.ctx) // after a failure, its messages come again
			ch.conn.subscriptionEnded(s)
		})
	}
}

// markUnflushed notes that a subscription has a new settlement, or is closing. The caller holds the lock.
func (ch *channel) markUnflushed(s *subscription) {
	if !s.unflushed {
		if len(ch.mu.unflushed) >= 2*maxSubscriptions {
			ch.mu.unflushed = slices.DeleteFunc(ch.mu.unflushed, func(s *subscription) bool { return s.refs == 0 })
		}
		s.unflushed, ch.mu.unflushed = true, append(ch.mu.unflushed, s)
	}
}

// flush waits until the channel's settlements have taken effect, and the subscriptions without references have closed.
// Until then, such a subscription would keep the next subscriber of a standard durable waiting.
func (ch *channel) flush() {
	_ = ch.flushOrFail() // after a failure, the messages come again
}

// flushOrFail is flush. It returns an error if a queue still has its messages, and may have missed a settlement.
func (ch *channel) flushOrFail() error {
	ch.mu.Lock()
	var waits []func()
	failures := make([]error, len(ch.mu.unflushed))
	for i, s := range ch.mu.unflushed {
		s.unflushed = false
		closes := s.refs == 0
		waits = append(waits, func() {
			if closes && s.Drain(ch.conn.vhost.ctx) == nil {
				return
			}
			err := s.Flush(ch.conn.vhost.ctx) // unlike Drain, it fails only if a settlement lacks its confirmation
			if err != nil && s.queue != nil && !isAny(err, client.ErrDurableDeleted, client.ErrNoSuchDurable, client.ErrEpochChanged) {
				failures[i] = fmt.Errorf("%w: %w", errAcksUnknown, err)
			}
		})
	}
	ch.mu.unflushed, ch.mu.acked = nil, false
	ch.mu.Unlock()
	each(waits, func(wait func()) { wait() })
	return cmp.Or(failures...)
}

// each calls do for all items at once, and waits.
func each[T any](items []T, do func(T)) {
	var all sync.WaitGroup
	for i, item := range items {
		if i == len(items)-1 {
			do(item)
		} else {
			all.Go(func() { do(item) })
		}
	}
	all.Wait()
}

// closeSubscriptions ends all subscriptions of a channel that has ended, and gives back the messages that it held.
//
// If only the channel ends, each delivery has failed, as in RabbitMQ. With the connection, the program may have died of one of them.
// The gateway then reports a crash: only a message that was held alone has failed.
// No delivery fails if the server itself stops or has blocked the connection, but the next one is marked as a repeat.
func (ch *channel) closeSubscriptions(deliveries []unacked) {
	ch.conn.countHeld(-int64(len(deliveries)))
	crashed := map[*subscription]bool{}
	for _, d := range deliveries {
		switch { // after a failure, the message comes again too
		case d.instant:
			_ = d.Reject(message.ReasonExpired)
		case ch.conn.closedByServer(), ch.conn.blocked.Load():
			_ = d.Interrupt()
		case !ch.conn.finishing.Load() && ch.conn.ctx.Err() == nil:
			_ = d.Nack()
		default:
			crashed[d.sub] = true
		}
	}
	ch.mu.Lock()
	subscriptions := slices.Collect(maps.Keys(ch.mu.subscriptions))
	clear(ch.mu.subscriptions)
	clear(ch.mu.getters)
	ch.mu.Unlock()
	each(subscriptions, func(s *subscription) {
		if crashed[s] {
			_ = s.Abandon(ch.conn.vhost.ctx) // as above
		} else {
			_ = s.Drain(ch.conn.vhost.ctx)
		}
		ch.conn.subscriptionEnded(s)
	})
}
