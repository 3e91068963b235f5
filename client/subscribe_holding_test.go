//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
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

const holdingRealm = `realm: shop
clusters:
  - name: main
    suspend_grace: 10ms
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - name: orders
        durables:
          - {name: one, type: standard}
          - {name: many, type: shared}
          - {name: keyed, type: shared, key_order: true}
          - {name: once, type: shared, max_deliveries: 1, dead_letter: failed}
          - {name: hasty, type: shared, ack_timeout: 200ms}
      - {name: failed}
endpoints:
  - {name: orders, store: orders}
`

type holdingRig struct {
	room
	cluster *perduretest.Cluster
	p       *client.Publisher
}

func startHolding(t *testing.T) holdingRig {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	cluster := startServers(t, 3, perduretest.Realm(holdingRealm))
	r := holdingRig{room: room{t, ctx, cluster.Connect(t)}, cluster: cluster}
	var err error
	r.p, err = r.c.Publisher(ctx, "orders")
	r.check(err)
	return r
}

func (r holdingRig) publish(key string) message.ID {
	r.t.Helper()
	receipt, err := r.p.Publish(r.ctx, &message.Message{Key: key})
	r.check(err)
	return receipt.ID
}

func (r holdingRig) subscribe(durable string, opts ...client.SubscribeOption) *client.Subscription {
	r.t.Helper()
	s, err := r.c.Subscribe(r.ctx, "orders", append(opts, client.Durable(durable))...)
	r.check(err)
	return s
}

// next returns the next delivery, which must be that of id, without a failure.
func (r holdingRig) next(s *client.Subscription, id message.ID) client.Delivery {
	r.t.Helper()
	d, err := s.Receive(r.ctx)
	if r.check(err); d.ID() != id || d.FailedDeliveries() != 0 {
		r.t.Fatalf("durable %s delivers %v after %d failures, want %v", s.Durable(), d.ID(), d.FailedDeliveries(), id)
	}
	return d
}

// Each event would bring the held messages again, before the one that is published after it.
func TestMessagesStayWithTheirProgram(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMessagesStayWithTheirProgram)
}

func testMessagesStayWithTheirProgram(t *testing.T) {
	r := startHolding(t)
	held := map[string]client.Delivery{}
	others := map[string]*client.Subscription{}
	first := r.publish("a")
	for _, durable := range []string{"one", "many", "keyed", "once"} {
		s := r.subscribe(durable, client.Prefetch(map[bool]int{true: 9, false: 1}[durable == "one"]))
		if held[durable], others[durable] = r.next(s, first), s; durable != "one" {
			others[durable] = r.subscribe(durable)
		}
	}
	waiting := r.publish("a")
	for durable, s := range others {
		if durable != "keyed" {
			r.check(r.next(s, waiting).AckSync(r.ctx))
		}
	}
	events := []func(){
		func() {
			leader := r.cluster.Leader()
			r.cluster.Kill(leader)
			r.cluster.Restart(leader)
		},
		func() {
			_, err := admin.New(r.c).SuspendCluster(r.ctx, "main")
			r.check(err)
			r.check(admin.New(r.c).ResumeCluster(r.ctx, "main"))
		},
		func() {
			for _, s := range []string{"s1", "s2", "s3"} {
				r.cluster.Kill(s)
			}
			for _, s := range []string{"s1", "s2", "s3"} {
				r.cluster.Restart(s)
			}
		},
	}
	for i, event := range events {
		event()
		id := r.publish(fmt.Sprint(i))
		for _, s := range others {
			r.check(r.next(s, id).AckSync(r.ctx))
		}
	}
	r.check(held["many"].Extend(time.Minute))
	r.check(held["many"].Nack())
	for _, durable := range []string{"one", "keyed", "once"} {
		r.check(held[durable].AckSync(r.ctx))
	}
	r.await(func(s *client.Status) bool {
		at := slices.IndexFunc(s.Clusters[0].Stores, func(s client.StoreStatus) bool { return s.Name == "orders" })
		return !slices.ContainsFunc(s.Clusters[0].Stores[at].Durables, func(d client.DurableStatus) bool {
			return d.Name == "keyed" && (d.Pending != 1 || d.Unacked != 1) || d.Name == "once" && d.Pending != 0
		})
	})
}

func TestCommitRefusesAMessageTwice(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCommitRefusesAMessageTwice)
}

func testCommitRefusesAMessageTwice(t *testing.T) {
	r := startHolding(t)
	id, s := r.publish(""), r.subscribe("hasty")
	d, err := s.Receive(r.ctx)
	r.check(err)
	again, err := s.Receive(r.ctx) // its ack_timeout has ended the first delivery
	if r.check(err); again.ID() != id || again.FailedDeliveries() <= d.FailedDeliveries() {
		t.Fatalf("%v after %d failures", again.ID(), again.FailedDeliveries())
	}
	if _, err := r.c.Tx().Publish("orders", text("a"), text("a")).Ack(d, again).Commit(r.ctx); !errors.Is(err, client.ErrConflict) {
		t.Errorf("commit: %v", err)
	}
	if err := d.Extend(time.Minute); !errors.Is(err, client.ErrNotOwner) {
		t.Errorf("extension of an ended delivery: %v", err)
	}
}

func TestConsumeFailsOnlyWhatFailed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testConsumeFailsOnlyWhatFailed)
}

func testConsumeFailsOnlyWhatFailed(t *testing.T) {
	r := startHolding(t)
	id := r.publish("")
	r.publish("") // only prefetched
	s := r.subscribe("once")
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	if err := s.Consume(ctx, func(ctx context.Context, _ client.Delivery) error { cancel(); return ctx.Err() }); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	r.check(s.Close(r.ctx))

	s = r.subscribe("once")
	d := r.next(s, id)
	if d.DeliveryCount() == 0 {
		t.Error("a handler had begun with the message, and its count is 0")
	}
	r.check(d.AckSync(r.ctx))
	done := make(chan error, 1)
	go func() {
		done <- s.Consume(r.ctx, func(context.Context, client.Delivery) error { return errors.New("card declined") })
	}()
	for found := false; !found; {
		for l, err := range r.c.Admin().DeadLetters(r.ctx, "failed", client.Letters{}) {
			if r.check(err); l.OriginID != id+1 || l.Reason != message.ReasonDeliveries || l.Error != "card declined" {
				t.Fatalf("%+v", l)
			}
			found = true
		}
	}
	r.check(errors.Join(s.Drain(r.ctx), <-done))
}

// The next leader must not wait for a closed subscription, although the log lacks its end.
func TestNewLeaderAwaitsNoClosedSubscription(t *testing.T) {
	t.Parallel()
	for name, closes := range map[string]func(r holdingRig, s *client.Subscription, leader string){
		"the leader has answered": func(r holdingRig, s *client.Subscription, leader string) {
			r.cluster.Partition(leader)
			r.check(s.Close(r.ctx))
			r.cluster.Kill(leader)
		},
		"many others have closed since": func(r holdingRig, s *client.Subscription, leader string) {
			r.cluster.Kill(leader)
			brief, cancel := context.WithTimeout(r.ctx, 10*time.Millisecond)
			defer cancel()
			_ = s.Close(brief) // no server answers
			for range 100 {
				r.check(r.subscribe("one").Close(r.ctx))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				r := startHolding(t)
				r.cluster.Apply(strings.Replace(holdingRealm, "suspend_grace: 10ms", "client_timeout: 5m", 1)) // longer than the test may wait
				s, id := r.subscribe("many"), r.publish("a")
				r.next(s, id)
				closes(r, s, r.cluster.Leader())
				r.next(r.subscribe("many"), id)
			})
		})
	}
}
