//go:build integration

package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// timedStore is a store with a subscriber and a publisher. Its servers have the clock of the test.
type timedStore struct {
	*testing.T
	ctx context.Context
	c   *client.Client
	sub *client.Subscription
	p   *client.Publisher
}

func newTimedStore(t *testing.T, servers *perduretest.Cluster, opts ...client.PublisherOption) *timedStore {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	s := &timedStore{T: t, ctx: ctx, c: servers.Connect(t)}
	var err error
	s.sub, err = s.c.Subscribe(ctx, "default", client.Durable("timed"), client.Shared())
	s.ok(err)
	s.p, err = s.c.Publisher(ctx, "default", opts...)
	s.ok(err)
	return s
}

func (s *timedStore) ok(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// next receives and acknowledges a message.
func (s *timedStore) next() (message.ID, *message.Message) {
	s.Helper()
	d, err := s.sub.Receive(s.ctx)
	s.ok(err)
	m, err := d.Message()
	s.ok(err)
	s.ok(d.Ack())
	return d.ID(), &m
}

// On every path, a delay counts from a time after the call.
func TestDelaysAreInFull(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDelaysAreInFull)
}

func testDelaysAreInFull(t *testing.T) {
	s := newTimedStore(t, startServers(t, 1), client.WithCompression(message.CompressZstd))
	lock, err := s.c.Lock(s.ctx, "default", "delays")
	s.ok(err)
	const delay = 20 * time.Millisecond
	plain := &message.Message{Body: make([]byte, 2000)}
	delayed := &message.Message{Body: make([]byte, 2000), DeliverAfter: delay, TTL: time.Hour}
	var last message.ID
	early := s.c.Tx().Publish("default", plain, delayed)
	for _, way := range []struct {
		name     string
		messages int
		publish  func() error
	}{
		{"Publish", 1, func() error { _, err := s.p.Publish(s.ctx, delayed); return err }},
		{"PublishAsync", 3, func() error {
			for _, m := range []*message.Message{plain, delayed, plain} {
				s.p.PublishAsync(s.ctx, m)
			}
			return s.p.Flush(s.ctx)
		}},
		{"PublishBatch", 2, func() error { _, err := s.p.PublishBatch(s.ctx, []*message.Message{plain, delayed}); return err }},
		{"PublishIfLast", 1, func() error { _, err := s.p.PublishIfLast(s.ctx, last, delayed); return err }},
		{"PublishFenced", 2, func() error { _, err := s.p.PublishFenced(s.ctx, lock.Fence(), plain, delayed); return err }},
		{"Commit", 2, func() error { _, err := early.Commit(s.ctx); return err }},
		{"Commit of several batches", 3, func() error {
			large := &message.Message{Body: make([]byte, message.MaxBatchSize-1000)}
			_, err := s.c.Tx().Publish("default", large, delayed, large).Commit(s.ctx)
			return err
		}},
	} {
		began, timed := time.Now(), 0
		s.ok(way.publish())
		for range way.messages {
			id, m := s.next()
			if last = max(last, id); m.DeliverAt.IsZero() {
				continue
			}
			if timed++; m.DeliverAt.Before(began.Add(delay)) {
				t.Errorf("%s: the delay is %v, want %v", way.name, m.DeliverAt.Sub(began), delay)
			}
		}
		if timed != 1 {
			t.Errorf("%s: %d messages have a delivery time, want 1", way.name, timed)
		}
	}
	for _, bad := range []*message.Message{{DeliverAfter: -1}, {DeliverAfter: 1, DeliverAt: time.Now()}} {
		_, alone := s.p.Publish(s.ctx, bad)
		_, together := s.c.Tx().Publish("default", bad).Commit(s.ctx)
		if !errors.Is(alone, client.ErrInvalidArgument) || !errors.Is(together, client.ErrInvalidArgument) {
			t.Errorf("%+v: %v, and in a transaction %v", bad, alone, together)
		}
	}
}

// A publisher also gets the time from a store that confirms nothing.
func TestDelayWithoutConfirmation(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDelayWithoutConfirmation)
}

func testDelayWithoutConfirmation(t *testing.T) {
	s := newTimedStore(t, startServers(t, 1, perduretest.Realm(`realm: test
clusters: [{name: main, durability: async, services: [{name: m1, server: s1}], stores: [{name: default, publisher_mode: noconfirm}]}]
endpoints: [{name: default, store: default, templates: [ftl.shared.template]}]
`)))
	const delay = 20 * time.Millisecond
	for range 2 {
		began := time.Now()
		r, err := s.p.Publish(s.ctx, &message.Message{DeliverAfter: delay})
		s.ok(err)
		if _, m := s.next(); r.Confirmed || m.DeliverAt.Before(began.Add(delay)) {
			t.Errorf("the delay is %v, want %v; receipt %+v", m.DeliverAt.Sub(began), delay, r)
		}
	}
}

// The next leader recognises batches with delays that were stored, and times the others.
func TestDelaysSurviveTheLeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDelaysSurviveTheLeader)
}

func testDelaysSurviveTheLeader(t *testing.T) {
	servers := startServers(t, 3)
	s := newTimedStore(t, servers)
	const messages, delay = 400, 20 * time.Millisecond
	leader := servers.Leader()
	var began []time.Time
	var futures []client.Future
	for i := range messages {
		if i == messages/2 {
			_, err := futures[messages/4].Wait(s.ctx)
			s.ok(err)
			servers.Kill(leader)
		}
		began = append(began, time.Now())
		futures = append(futures, s.p.PublishAsync(s.ctx, &message.Message{Body: make([]byte, 8000), DeliverAfter: delay}))
	}
	for i, f := range futures {
		if r, err := f.Wait(s.ctx); err != nil || r.ID != message.ID(i+1) {
			t.Fatalf("message %d: %+v, %v", i+1, r, err)
		}
	}
	for seen := map[message.ID]bool{}; len(seen) < messages; {
		id, m := s.next()
		if seen[id] = true; m.DeliverAt.Before(began[id-1].Add(delay)) {
			t.Fatalf("the delay of message %v is %v, want %v", id, m.DeliverAt.Sub(began[id-1]), delay)
		}
	}
}

// All reports tell messages that wait for their time from those that are due.
func TestReportsCountDelayedMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReportsCountDelayedMessages)
}

func testReportsCountDelayedMessages(t *testing.T) {
	s := newTimedStore(t, startServers(t, 1))
	_, err := s.p.PublishBatch(s.ctx, []*message.Message{{DeliverAfter: time.Hour}, {DeliverAt: time.Now().Add(time.Hour)}})
	s.ok(err)
	a := admin.New(s.c)
	d, err := a.Durable(s.ctx, "default", "timed")
	if err != nil || d.Pending != 2 || d.Delayed != 2 {
		t.Errorf("the durable: %+v, %v", d, err)
	}
	store, err := a.Store(s.ctx, "default")
	if err != nil || store.Pending == 0 || store.Delayed != store.Pending {
		t.Errorf("the store: %+v, %v", store, err)
	}
	status, err := a.Status(s.ctx)
	s.ok(err)
	if d := status.Clusters[0].Stores[0].Durables[0]; d.Delayed != 2 {
		t.Errorf("the status: %+v", d)
	}
	flow := func() client.Flow {
		stats, err := a.Stats(s.ctx, client.StatsRequest{})
		s.ok(err)
		return stats.Clusters[0].Stores[0].Flow
	}
	if f := flow(); f.Delayed != f.Pending || f.OldestDueAge != 0 || f.OldestAge == 0 {
		t.Errorf("while nothing is due: %+v", f)
	}
	_, err = s.p.Publish(s.ctx, &message.Message{})
	s.ok(err)
	if f := flow(); f.Delayed >= f.Pending || f.OldestDueAge == 0 || f.OldestDueAge >= f.OldestAge {
		t.Errorf("while a message is due: %+v", f)
	}
}
