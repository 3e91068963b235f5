//go:build integration

package client_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const steerRealm = `realm: shop
clusters:
  - name: main
    suspend_grace: 10ms
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - {name: a, retention: {time: 1h}, durables: [{name: a, type: shared}]}
      - {name: b, durables: [{name: b, type: shared}]}
      - {name: line, durables: [{name: line, type: standard}]}
      - {name: ranked, durables: [{name: ranked, type: shared, priorities: 8}]}
      - {name: keyed, durables: [{name: keyed, type: shared, key_order: true}]}
      - {name: owned, durables: [{name: owned, type: shared, redelivery: group}]}
      - {name: hasty, durables: [{name: hasty, type: shared, ack_timeout: 1s}]}
      - {name: brief, durables: [{name: brief, type: shared, message_ttl: 1s, dead_letter: failed, dead_letter_expired: true}]}
      - {name: values, durables: [{name: values, type: last-value, key: k}]}
      - {name: failed, durables: [{name: failed, type: shared}]}
  - name: other
    services: [{name: o1, server: s1}]
    stores:
      - {name: far, durables: [{name: far, type: shared}]}
endpoints:
  - {name: a, store: a}
  - {name: b, store: b}
  - {name: line, store: line}
  - {name: ranked, store: ranked}
  - {name: keyed, store: keyed}
  - {name: owned, store: owned}
  - {name: hasty, store: hasty}
  - {name: brief, store: brief}
  - {name: values, store: values}
  - {name: failed, store: failed}
  - {name: far, store: far}
`

// steerRig has three servers. Each endpoint has a store and a durable of its name.
type steerRig struct {
	room
	cluster *perduretest.Cluster
}

func steerTest(t *testing.T, test func(r steerRig)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		t.Cleanup(cancel)
		cluster := startServers(t, 3, perduretest.Realm(steerRealm))
		test(steerRig{room{t, ctx, cluster.Connect(t)}, cluster})
	})
}

func (r steerRig) send(to string, ms ...*message.Message) {
	r.t.Helper()
	p, err := r.c.Publisher(r.ctx, to)
	r.check(err)
	_, err = p.PublishBatch(r.ctx, ms)
	r.check(err)
	r.check(p.Close(r.ctx))
}

func (r steerRig) fill(to string, n int) {
	r.t.Helper()
	ms := make([]*message.Message, n)
	for i := range ms {
		ms[i] = new(message.Message)
	}
	r.send(to, ms...)
}

func (r steerRig) open(name string, opts ...client.SubscribeOption) *client.Subscription {
	r.t.Helper()
	s, err := r.c.Subscribe(r.ctx, name, append(opts, client.Durable(name))...)
	r.check(err)
	return s
}

func (r steerRig) pool(limit int) *client.Pool {
	r.t.Helper()
	p, err := r.c.NewPool(limit)
	r.check(err)
	return p
}

type receiver interface {
	Receive(context.Context) (client.Delivery, error)
}

// gets receives n messages that have never failed, and checks that no further one comes.
func (r steerRig) gets(from receiver, n int) (got []client.Delivery) {
	r.t.Helper()
	for range n {
		ctx, cancel := context.WithTimeout(r.ctx, 20*time.Second)
		d, err := from.Receive(ctx)
		if cancel(); err != nil || d.FailedDeliveries() != 0 {
			r.t.Fatalf("message %d of %d has failed %d times: %v", len(got)+1, n, d.FailedDeliveries(), err)
		}
		got = append(got, d)
	}
	ctx, cancel := context.WithTimeout(r.ctx, 100*time.Millisecond)
	defer cancel()
	if d, err := from.Receive(ctx); !errors.Is(err, context.DeadlineExceeded) {
		r.t.Fatalf("after %d messages comes %v of %q: %v", n, d.ID(), d.Durable(), err)
	}
	return got
}

func (r steerRig) ack(list ...client.Delivery) {
	r.t.Helper()
	for _, d := range list {
		r.check(d.Ack())
	}
}

func (r steerRig) info(name string) *client.DurableInfo {
	r.t.Helper()
	pass(50 * time.Millisecond)
	d, err := r.c.Admin().Durable(r.ctx, name, name)
	r.check(err)
	return d
}

func (r steerRig) wantUnacked(name string, want uint64) {
	r.t.Helper()
	if got := r.info(name).Unacked; got != want {
		r.t.Fatalf("the subscribers of %s hold %d messages, want %d", name, got, want)
	}
}

// failover kills the leader of the cluster main, and waits until the subscriptions have found the next one.
func (r steerRig) failover(subs ...*client.Subscription) {
	r.t.Helper()
	status, err := r.c.Admin().Status(r.ctx)
	r.check(err)
	leader := status.Clusters[slices.IndexFunc(status.Clusters, func(c client.ClusterStatus) bool { return c.Name == "main" })].Leader
	r.cluster.Kill(leader)
	pass(3 * time.Second)
	r.cluster.Restart(leader)
	r.reconnected(subs...)
}

func (r steerRig) reconnected(subs ...*client.Subscription) {
	r.t.Helper()
	for _, s := range subs {
		for ; !s.Active(); pass(100 * time.Millisecond) {
			r.check(errors.Join(s.Err(), r.ctx.Err()))
		}
	}
}

// now calls ReceiveNow, and checks the id of its message; 0 stands for none.
func (r steerRig) now(s *client.Subscription, want message.ID) client.Delivery {
	r.t.Helper()
	d, ok, err := s.ReceiveNow(r.ctx)
	if r.check(err); ok != (want != 0) || d.ID() != want {
		r.t.Fatalf("ReceiveNow gives %v, %t; want %v", d.ID(), ok, want)
	}
	return d
}

func TestPrefetchFallsAndRises(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("a", 20)
		s := r.open("a", client.Prefetch(10))
		first, err := s.Fetch(r.ctx, 2)
		r.check(err)
		r.check(s.SetPrefetch(r.ctx, 3))
		r.wantUnacked("a", 3)
		held := append(first, r.gets(s, 1)...)

		r.check(s.SetPrefetch(r.ctx, 2))
		r.ack(held[0])
		r.gets(s, 0)
		r.failover(s)
		r.gets(s, 0)
		r.wantUnacked("a", 2)
		r.ack(held[1])
		held = append(held[2:], r.gets(s, 1)...)

		r.check(s.SetPrefetch(r.ctx, 0))
		r.ack(held...)
		r.failover(s)
		r.gets(s, 0)
		r.check(s.SetPrefetch(r.ctx, 4))
		r.gets(s, 4)
		r.gets(r.open("a"), 12)
	})
}

func TestFallingPrefetchKeepsTheOrder(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("line", 200)
		s := r.open("line", client.Prefetch(50))
		for want := message.ID(1); want <= 200; want++ {
			r.check(s.SetPrefetch(r.ctx, 1+int(want*7%23)))
			d, err := s.Receive(r.ctx)
			if r.check(err); d.ID() != want || d.DeliveryCount() != 0 {
				r.t.Fatalf("message %v comes with a count of %d, want %v", d.ID(), d.DeliveryCount(), want)
			}
			r.ack(d)
		}
	})
}

// A later message of a standard durable may be on its way, and would overtake a released one.
func TestPoolReleasesNoMessageOfAStandardDurable(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("line", 5)
		pool := r.pool(3)
		s := r.open("line", client.InPool(pool))
		r.wantUnacked("line", 3)
		r.check(pool.SetLimit(r.ctx, 1))
		r.wantUnacked("line", 3)
		held := r.gets(s, 3)
		r.ack(held[:2]...)
		r.gets(s, 0)
		r.ack(held[2])
		r.gets(s, 1)
	})
}

// The limit that a subscriber has set while it waited holds when its turn comes.
func TestPrefetchOfASubscriberThatWaits(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("owned", 20)
		var groups []*client.Group
		for range 2 {
			g, err := r.c.Group(r.ctx, "owned", "workers")
			r.check(err)
			groups = append(groups, g)
		}
		pool := r.pool(4)
		active, waiting := r.open("owned", client.InGroup(groups[0])), r.open("owned", client.InGroup(groups[1]), client.InPool(pool))
		r.check(active.SetPrefetch(r.ctx, 0))
		r.wantUnacked("owned", 0)
		r.now(active, 1)
		r.check(waiting.SetPrefetch(r.ctx, 2))
		r.now(waiting, 0)
		r.check(active.Close(r.ctx))
		r.check(groups[0].Leave(r.ctx))
		r.reconnected(waiting)
		r.wantUnacked("owned", 2)
		r.check(waiting.SetPrefetch(r.ctx, 9))
		r.wantUnacked("owned", 4)
	})
}

func TestDeposedStandbyKeepsItsPrefetch(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("line", 20)
		standby := r.open("line", client.Standby(), client.Prefetch(3))
		held := r.gets(standby, 3)
		other, err := r.cluster.Connect(r.t).Subscribe(r.ctx, "line", client.Durable("line"))
		r.check(err)
		pass(5 * time.Second)
		r.check(standby.SetPrefetch(r.ctx, 2))
		r.ack(held...)
		pass(time.Second)
		r.check(other.Close(r.ctx))
		r.reconnected(standby)
		r.wantUnacked("line", 2)
	})
}

func TestPoolLeavesTheRestToOthers(t *testing.T) {
	steerTest(t, func(r steerRig) {
		pool := r.pool(3)
		a, b := r.open("a", client.InPool(pool)), r.open("b", client.InPool(pool), client.Prefetch(2))
		both := client.Merge(a, b)
		r.fill("a", 20)
		held := r.gets(both, 3)
		other := r.open("a")
		r.ack(r.gets(other, 17)...)
		r.check(other.Close(r.ctx))

		r.fill("b", 20)
		r.gets(both, 0)
		r.ack(held...)
		held = r.gets(both, 2) // its own prefetch
		r.fill("a", 20)
		held = append(held, r.gets(both, 1)...)

		turns := map[string]int{}
		for range 12 {
			r.ack(held[0])
			held = append(held[1:], r.gets(both, 1)...)
			turns[held[2].Durable()]++
		}
		if turns["a"] < 4 || turns["b"] < 4 {
			r.t.Errorf("the durables had these turns: %v", turns)
		}

		r.check(pool.SetLimit(r.ctx, 9))
		if n := r.info("a").Unacked + r.info("b").Unacked; n != 9 {
			r.t.Errorf("they hold %d messages", n)
		}
		r.check(pool.SetLimit(r.ctx, 0))
		r.ack(held...)
		r.gets(both, 0)
		r.wantUnacked("a", 0)
		r.wantUnacked("b", 0)
	})
}

func TestPoolHoldsThroughFaults(t *testing.T) {
	steerTest(t, func(r steerRig) {
		pool := r.pool(3)
		a, b := r.open("a", client.InPool(pool)), r.open("b", client.InPool(pool))
		both := client.Merge(a, b)
		r.fill("a", 3)
		held := r.gets(both, 3)
		r.fill("b", 20)
		faults := []func(){
			func() { r.failover(a, b) },
			func() {
				for _, s := range []string{"s1", "s2", "s3"} {
					r.cluster.Kill(s)
				}
				for _, s := range []string{"s1", "s2", "s3"} {
					r.cluster.Restart(s)
				}
				r.fill("failed", 1)
			},
			func() { // this ends the stream of a, and no other
				_, err := r.c.Admin().RewindDurable(r.ctx, "a", "a", client.FromID(1))
				r.check(err)
			},
		}
		for _, fault := range faults {
			fault()
			pass(time.Second)
			r.reconnected(a, b)
			r.gets(both, 0)
			r.ack(held[0])
			held = append(held[1:], r.gets(both, 1)...)
			r.check(a.SetPrefetch(r.ctx, 0))
		}
	})
}

func TestPoolGetsItsRoomBack(t *testing.T) {
	steerTest(t, func(r steerRig) {
		pool := r.pool(4)
		r.fill("a", 20)
		a := r.open("a", client.InPool(pool))
		held := r.gets(a, 4)
		r.fill("b", 40)
		b := r.open("b", client.InPool(pool))

		// The program still has what a purge has removed.
		_, err := admin.New(r.c).PurgeDurable(r.ctx, "a", "a", held[2].ID())
		r.check(err)
		r.gets(b, 0)

		r.check(a.SetPrefetch(r.ctx, 0))
		_, err = r.c.Tx().Ack(held[3]).Commit(r.ctx)
		r.check(err)
		r.wantUnacked("b", 1)

		r.check(a.Close(r.ctx))
		r.wantUnacked("b", 4)

		// A drain frees the room of prefetched messages at once, and that of the others one by one.
		held, err = b.Fetch(r.ctx, 2)
		r.check(err)
		r.fill("line", 20)
		line := r.open("line", client.InPool(pool))
		drained := make(chan error)
		go func() { drained <- b.Drain(r.ctx) }()
		r.gets(line, 4-len(held))
		for _, d := range held {
			r.ack(d)
			r.gets(line, 1)
		}
		r.check(<-drained)
		r.gets(r.open("b"), 40-len(held))
	})
}

func TestPoolWhoseStoresMove(t *testing.T) {
	steerTest(t, func(r steerRig) {
		pool := r.pool(3)
		a, b := r.open("a", client.InPool(pool)), r.open("b", client.InPool(pool))
		both := client.Merge(a, b)
		r.fill("a", 20)
		held := r.gets(both, 3)
		r.fill("b", 20)
		inMemory := func(stores ...string) {
			definition := steerRealm
			for _, name := range stores {
				definition = strings.Replace(definition, "      - {name: "+name+", ", "      - {name: "+name+", durability: memory, ", 1)
			}
			_, err := admin.New(r.c).SuspendCluster(r.ctx, "main")
			r.check(err)
			r.cluster.Apply(definition)
			r.check(admin.New(r.c).ResumeCluster(r.ctx, "main"))
		}
		inMemory("a", "b")
		pass(40 * time.Second)
		r.gets(both, 0)
		r.ack(held[0])
		r.gets(both, 1)

		inMemory("a")
		pass(time.Minute)
		if errors.Is(a.Err(), client.ErrInvalidArgument) == errors.Is(b.Err(), client.ErrInvalidArgument) {
			r.t.Errorf("after the move of b, it has the error %v, and a has %v", b.Err(), a.Err())
		}
	})
}

func TestPoolAndAckTimeout(t *testing.T) {
	steerTest(t, func(r steerRig) {
		pool := r.pool(3)
		r.fill("hasty", 20)
		hasty := r.open("hasty", client.InPool(pool))
		late, err := hasty.Receive(r.ctx)
		r.check(err)
		r.fill("a", 20)
		a := r.open("a", client.InPool(pool))
		pass(3 * time.Second)
		r.gets(a, 2) // the program takes no more from hasty, and still has one
		r.wantUnacked("hasty", 0)
		r.ack(late)
		r.gets(a, 1)
	})
}

func TestReceiveNow(t *testing.T) {
	steerTest(t, func(r steerRig) {
		s := r.open("ranked", client.NoPrefetch(), client.InPool(r.pool(0)))
		r.now(s, 0)
		var ms []*message.Message
		for _, level := range []int64{1, 7, 0, 4} {
			ms = append(ms, new(message.Message))
			ms[len(ms)-1].SetInt("priority", level)
		}
		r.send("ranked", ms...)
		r.wantUnacked("ranked", 0)
		r.check(r.now(s, 2).Nack())
		urgent := r.now(s, 2)
		r.now(s, 4)
		r.failover()
		r.now(s, 1)
		r.now(s, 3)
		r.now(s, 0)
		r.wantUnacked("ranked", 4)
		r.check(urgent.AckSync(r.ctx))

		keyed := r.open("keyed", client.NoPrefetch())
		r.send("keyed", &message.Message{Key: "x"}, &message.Message{Key: "x"})
		first := r.now(keyed, 1)
		r.now(keyed, 0)
		r.ack(first)
		r.now(keyed, 2)
	})
}

func TestReceiveNowHidesNoMessage(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("a", 9)
		s := r.open("a", client.NoPrefetch())
		ctx, cancel := context.WithTimeout(r.ctx, time.Microsecond)
		defer cancel()
		if _, _, err := s.ReceiveNow(ctx); !errors.Is(err, context.DeadlineExceeded) {
			r.t.Fatal(err)
		}
		r.wantUnacked("a", 0)

		found := make(chan bool)
		for range 12 {
			go func() {
				_, ok, err := s.ReceiveNow(r.ctx)
				if err != nil {
					r.t.Error(err)
				}
				found <- ok
			}()
		}
		n := 0
		for range 12 {
			if <-found {
				n++
			}
		}
		if n != 9 {
			r.t.Errorf("12 callers get %d of 9 messages", n)
		}
	})
}

func TestLimitsThatAreRefused(t *testing.T) {
	steerTest(t, func(r steerRig) {
		pool := r.pool(1)
		a, values := r.open("a", client.InPool(pool)), r.open("values")
		foreign, err := r.cluster.Connect(r.t).NewPool(1)
		r.check(err)
		subscribe := func(name string, opts ...client.SubscribeOption) error {
			_, err := r.c.Subscribe(r.ctx, name, append(opts, client.Durable(name))...)
			return err
		}
		_, negative := r.c.NewPool(-1)
		for i, err := range []error{
			negative, pool.SetLimit(r.ctx, -1), a.SetPrefetch(r.ctx, -1), subscribe("far", client.InPool(pool)), subscribe("b", client.InPool(nil)),
			subscribe("b", client.InPool(foreign)), subscribe("b", client.NoPrefetch(), client.Prefetch(1)),
		} {
			if !errors.Is(err, client.ErrInvalidArgument) {
				r.t.Errorf("call %d: %v", i, err)
			}
		}
		for i, err := range []error{values.SetPrefetch(r.ctx, 1), subscribe("values", client.InPool(pool))} {
			if !errors.Is(err, client.ErrKindMismatch) {
				r.t.Errorf("call %d for keys: %v", i, err)
			}
		}
		r.fill("a", 2)
		r.gets(a, 1)
		r.check(a.Close(r.ctx))
		if err := a.SetPrefetch(r.ctx, 1); !errors.Is(err, client.ErrClosed) {
			r.t.Errorf("after Close: %v", err)
		}
		r.check(subscribe("far", client.InPool(pool)))
	})
}

// wantExpiredLetters checks that n messages of brief become dead letters soon, without a failed delivery.
func (r steerRig) wantExpiredLetters(n uint64) {
	r.t.Helper()
	pass(2 * time.Second)
	if d := r.info("brief"); d.Unacked != 0 || d.Pending != 0 || r.info("failed").Pending != n {
		r.t.Fatalf("%d messages are held, %d are pending, and %d are letters", d.Unacked, d.Pending, r.info("failed").Pending)
	}
}

func TestSubscriptionReleasesExpiredMessages(t *testing.T) {
	steerTest(t, func(r steerRig) {
		s := r.open("brief")
		r.fill("brief", 3)
		pass(2 * time.Second)
		r.wantUnacked("brief", 3)
		r.gets(s, 0)
		r.wantExpiredLetters(3)
	})
}

// The messages expire between the leader's choice and the arrival of its answer.
func TestTakeReleasesExpiredMessages(t *testing.T) {
	steerTest(t, func(r steerRig) {
		taken := make(chan error)
		go func() {
			got, err := r.c.Take(r.ctx, "brief", "brief", client.TakeOptions{Max: 9, Wait: time.Second, Lease: time.Hour})
			if len(got) > 0 {
				r.t.Errorf("the program gets %d messages", len(got))
			}
			taken <- err
		}()
		pass(100 * time.Millisecond)
		r.send("brief", &message.Message{TTL: time.Millisecond}, &message.Message{TTL: time.Millisecond})
		r.check(<-taken)
		r.wantExpiredLetters(2)
	})
}
