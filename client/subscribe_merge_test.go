package client_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// priority is a subscription of a Merged, in a world of its own. The bodies of its messages are its name.
type priority struct {
	*world
	name string
	sub  *client.Subscription
}

// add returns when the messages have arrived.
func (p priority) add(n int) {
	p.durable.add(slices.Repeat([]string{p.name}, n)...)
	synctest.Wait()
}

// withPriorities runs a test with the subscriptions H and r, which have an ack_timeout of a second.
func withPriorities(t *testing.T, f func(t *testing.T, high, rest priority)) {
	synctest.Test(t, func(t *testing.T) {
		var both []priority
		for _, name := range []string{"H", "r"} {
			w := newWorld(t)
			defer w.stop()
			w.durable.ackTimeoutMs = 1000
			c := w.connect()
			defer closeAll(t, c)
			both = append(both, priority{w, name, subscribe(t, c)})
		}
		f(t, both[0], both[1])
	})
}

// fetched acknowledges up to n messages, and returns their bodies.
func fetched(t *testing.T, m *client.Merged, n int) string {
	t.Helper()
	var bodies strings.Builder
	for _, d := range must[[]client.Delivery](t)(m.Fetch(t.Context(), n)) {
		if bodies.Write(d.Body()); d.Ack() != nil {
			t.Fatal("the subscription has ended")
		}
	}
	return bodies.String()
}

func TestMergeOrder(t *testing.T) {
	withPriorities(t, func(t *testing.T, high, rest priority) {
		m := client.Merge(high.sub, rest.sub)
		for _, step := range []struct {
			shares     []int
			high, rest int // new messages
			want       string
		}{
			{nil, 2, 4, "HHr"},
			{nil, 3, 0, "HHHrrr"},
			{[]int{3, 1}, 7, 4, "HHHrHHHrHrr"},
			{nil, 0, 5, "rrr"},    // it gets the turns that the other does not use
			{nil, 4, 0, "HHHHrr"}, // and that one has kept its turns
		} {
			if step.shares != nil {
				m.Shares(step.shares...)
			}
			rest.add(step.rest)
			high.add(step.high)
			if got := fetched(t, m, len(step.want)); got != step.want {
				t.Fatalf("got %s, want %s", got, step.want)
			}
		}
		for _, wrong := range []*client.Merged{client.Merge(), client.Merge(nil).Shares(), client.Merge(high.sub).Shares(0), client.Merge(high.sub).Shares(1, 1)} {
			if _, err := wrong.Receive(t.Context()); !errors.Is(err, client.ErrInvalidArgument) {
				t.Errorf("a wrong merge: %v", err)
			}
		}
	})
}

// One frame wakes as many workers as it has messages, at whichever subscription it arrives.
func TestMergeWakesAndDrainsWorkers(t *testing.T) {
	withPriorities(t, func(t *testing.T, high, rest priority) {
		m := client.Merge(high.sub, rest.sub)
		var begun atomic.Int32
		finish, consumed, drained := make(chan struct{}), make(chan error), make(chan error)
		go func() {
			consumed <- m.Consume(t.Context(), func(context.Context, client.Delivery) error {
				begun.Add(1)
				<-finish
				return nil
			}, client.Workers(5))
		}()
		synctest.Wait()
		rest.add(3)
		if high.add(4); begun.Load() != 5 {
			t.Errorf("%d of 5 workers have begun", begun.Load())
		}
		rest.add(1)
		go func() { drained <- m.Drain(t.Context()) }()
		synctest.Wait()
		close(finish)
		if err := errors.Join(<-drained, <-consumed); err != nil || high.durable.pending() != 2 || rest.durable.pending() != 1 {
			t.Errorf("%d and %d messages are pending: %v", high.durable.pending(), rest.durable.pending(), err)
		}
	})
}

// A message that waits behind urgent ones is extended, and later released without a failure. It comes again
// when the program has time.
func TestMergeKeepsTheAckTimeout(t *testing.T) {
	withPriorities(t, func(t *testing.T, high, rest priority) {
		m := client.Merge(high.sub, rest.sub)
		rest.add(1)
		high.add(10)
		for range 10 {
			fetched(t, m, 1)
			pass(300 * time.Millisecond)
		}
		var extended, released, failed int
		rest.with(func() {
			for _, s := range rest.settles {
				extended += len(s.Extensions)
				for _, n := range s.Nacks {
					if n.Release {
						released++
					} else {
						failed++
					}
				}
			}
		})
		if extended == 0 || released == 0 || failed > 0 {
			t.Errorf("%d extensions, %d releases, %d failures", extended, released, failed)
		}
		if got := fetched(t, m, 1); got != "r" {
			t.Errorf("got %s", got)
		}
	})
}

// The client has released the urgent message while the program hung. It must ask for it again, although the
// other subscription always has work.
func TestMergeAsksForUrgentMessagesAgain(t *testing.T) {
	withPriorities(t, func(t *testing.T, high, rest priority) {
		m := client.Merge(high.sub, rest.sub)
		high.add(300) // more than the prefetch, so that the server has no credit left
		pass(3 * time.Second)
		rest.add(10)
		first := fetched(t, m, 1)
		synctest.Wait()
		if got := first + fetched(t, m, 1); got != "rH" {
			t.Errorf("got %s", got)
		}
	})
}

func TestMergeEnds(t *testing.T) {
	withPriorities(t, func(t *testing.T, high, rest priority) {
		m := client.Merge(high.sub, rest.sub)
		consumed := make(chan error)
		go func() {
			consumed <- m.Consume(t.Context(), func(context.Context, client.Delivery) error { return nil }, client.Workers(3))
		}()
		synctest.Wait()
		rest.durable.change(func() {
			for s := range rest.durable.subs {
				s.over = refuse(perdurepb.Reason_REASON_DURABLE_DELETED, "")
			}
		})
		if err := <-consumed; !errors.Is(err, client.ErrDurableDeleted) || !strings.Contains(err.Error(), `durable "audit"`) {
			t.Errorf("Consume: %v", err)
		}
		high.add(2)
		if _, err := m.Receive(t.Context()); !errors.Is(err, client.ErrDurableDeleted) || !errors.Is(m.Err(), client.ErrDurableDeleted) {
			t.Errorf("beside a subscription with messages: %v", err)
		}

		// The other subscription is still open. One that the program closes is left out.
		c := rest.connect()
		defer closeAll(t, c)
		again := subscribe(t, c)
		m = client.Merge(again, high.sub)
		if err := again.Close(t.Context()); err != nil || fetched(t, m, 2) != "HH" {
			t.Errorf("after one has closed: %v", err)
		}
		time.AfterFunc(time.Second, func() { consumed <- high.sub.Close(t.Context()) })
		for _, err := range m.All(t.Context()) {
			t.Errorf("after both have closed: %v", err)
		}
		if err := errors.Join(<-consumed, m.Close(t.Context())); err != nil {
			t.Error(err)
		}
	})
}
