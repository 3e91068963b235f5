//go:build integration

package client_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// waiting returns how many messages of a durable wait for a subscriber now.
func (r steerRig) waiting(name string) int64 {
	r.t.Helper()
	d, err := r.c.Admin().Durable(r.ctx, name, name)
	r.check(err)
	return int64(d.Pending - d.Unacked - d.Leaving - d.Failed)
}

func (r steerRig) wantWaiting(name string, want int64) {
	r.t.Helper()
	if got := r.waiting(name); got != want {
		r.t.Fatalf("%d messages of %s wait, want %d", got, name, want)
	}
}

// killLeader kills the leader of the cluster main, and does not wait for the next one.
func (r steerRig) killLeader() {
	r.t.Helper()
	status, err := r.c.Admin().Status(r.ctx)
	r.check(err)
	for _, c := range status.Clusters {
		if c.Name == "main" {
			r.cluster.Kill(c.Leader)
		}
	}
}

func TestFlushOfSettlements(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("a", 6)
		s, other := r.open("a", client.NoPrefetch()), r.open("a", client.NoPrefetch())
		var got []client.Delivery
		for id := range message.ID(6) {
			got = append(got, r.now(s, id+1))
		}
		began := time.Now()
		if r.check(s.Flush(r.ctx)); time.Since(began) != 0 {
			r.t.Error("Flush waits, although nothing is settled")
		}
		r.check(errors.Join(got[0].Ack(), got[1].Nack(), got[2].Reject(""), got[3].Release(), s.Flush(r.ctx)))
		r.wantWaiting("a", 2)
		r.now(other, 2)
		r.now(other, 4)

		r.killLeader()
		r.check(errors.Join(got[4].Ack(), got[5].Nack()))
		ctx, cancel := context.WithTimeout(r.ctx, time.Millisecond)
		defer cancel()
		if err := s.Flush(ctx); !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			r.t.Fatalf("without a leader: %v", err)
		}
		r.check(s.Flush(r.ctx))
		r.reconnected(other)
		r.check(other.SetPrefetch(r.ctx, 0))
		r.now(other, 6)
		r.check(errors.Join(s.Close(r.ctx), s.Flush(r.ctx)))
	})
}

// Flush waits only for the settlements before it.
func TestFlushBesideFurtherSettlements(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("a", 500)
		s := r.open("a", client.Prefetch(500))
		got, done := r.gets(s, 500), make(chan struct{})
		go func() {
			defer close(done)
			for _, d := range got {
				_ = d.Ack() // the last check sees a failure
				pass(time.Millisecond)
			}
		}()
		pass(20 * time.Millisecond)
		r.check(s.Flush(r.ctx))
		if n := r.info("a").Pending; n == 0 {
			r.t.Error("Flush has waited for all acknowledgements")
		}
		<-done
		r.wantUnacked("a", 0)
	})
}

func TestNackKeepsThePosition(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("a", 3)
		s := r.open("a", client.Prefetch(1))
		for range 3 {
			d, err := s.Receive(r.ctx)
			if r.check(err); d.ID() != 1 {
				r.t.Fatalf("message %v has passed", d.ID())
			}
			r.check(d.Nack())
		}
	})
}

func TestAbandon(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("a", 6)
		r.fill("b", 1)
		kept, busy := r.gets(r.open("b"), 1)[0], r.open("a", client.NoPrefetch())
		r.now(busy, 1)
		for round := range 4 {
			s := r.open("a", client.Prefetch(3))
			got := r.gets(s, 3)
			if round == 3 {
				r.ack(got[0])
				r.killLeader()
			}
			r.check(s.Abandon(r.ctx))
			if err := got[1].Ack(); !errors.Is(err, client.ErrClosed) {
				r.t.Fatalf("Ack after Abandon: %v", err)
			}
			if round < 3 {
				r.wantWaiting("a", 5)
			}
		}
		r.reconnected(busy)
		r.check(busy.SetPrefetch(r.ctx, 0))
		for id := message.ID(3); id <= 4; id++ {
			if d := r.now(busy, id); d.DeliveryCount() < 4 || d.FailedDeliveries() != 0 {
				r.t.Errorf("message %v had %d deliveries, and %d have failed", id, d.DeliveryCount(), d.FailedDeliveries())
			}
		}
		r.check(kept.AckSync(r.ctx))
	})
}

func TestAbandonWithoutAnAnswer(t *testing.T) {
	steerTest(t, func(r steerRig) {
		r.fill("a", 1)
		s := r.open("a")
		r.gets(s, 1)
		r.killLeader()
		ctx, cancel := context.WithTimeout(r.ctx, 10*time.Millisecond)
		defer cancel()
		if err := s.Abandon(ctx); !errors.Is(err, client.ErrOutcomeUnknown) {
			r.t.Fatal(err)
		}
		r.gets(r.open("a"), 1)
	})
}

func TestAbandonMarksNoOtherLevel(t *testing.T) {
	steerTest(t, func(r steerRig) {
		ms := []*message.Message{{}, {}, {}}
		ms[1].SetInt("priority", 5)
		ms[2].SetInt("priority", 5)
		r.send("ranked", ms...)
		s := r.open("ranked", client.NoPrefetch())
		r.now(s, 2)
		r.now(s, 3)
		r.check(s.Abandon(r.ctx))
		s = r.open("ranked", client.NoPrefetch())
		if a, b, c := r.now(s, 2).DeliveryCount(), r.now(s, 3).DeliveryCount(), r.now(s, 1).DeliveryCount(); a != 1 || b != 1 || c != 0 {
			r.t.Errorf("delivery counts %d, %d and %d", a, b, c)
		}
	})
}

func TestShed(t *testing.T) {
	steerTest(t, func(r steerRig) {
		sizes := []int{100, 3000, 9000, 100, 3900, 9000} // some need most of the credit, and some more than all
		s := r.open("a", client.Prefetch(2*len(sizes)), client.PrefetchBytes(4096))
		var held []client.Delivery
		var bodies []weak.Pointer[byte]
		for round := range 2 {
			for _, size := range sizes {
				r.send("a", &message.Message{Body: make([]byte, size)})
			}
			began := time.Now()
			for _, size := range sizes {
				d, err := s.Receive(r.ctx)
				if r.check(err); len(d.Body()) != size {
					r.t.Fatalf("a body of %d bytes, want %d", len(d.Body()), size)
				}
				held, bodies = append(held, d), append(bodies, weak.Make(&d.Body()[0]))
				d.Shed()
				d.Shed()
			}
			if took := time.Since(began); took > 100*time.Millisecond {
				r.t.Errorf("the messages took %v", took)
			}
			if round == 0 {
				r.failover(s)
			}
		}
		runtime.GC()
		for i, body := range bodies[:len(bodies)-1] {
			if body.Value() != nil {
				r.t.Errorf("the client keeps the body of message %d", i+1)
			}
		}
		for range 3 {
			r.send("a", &message.Message{Body: make([]byte, 3000)})
		}
		r.gets(s, 0) // the prefetch is full
		_, err := r.c.Tx().Ack(held[0], held[len(held)-1]).Commit(r.ctx)
		r.check(err)
		r.check(s.AckAll(r.ctx, held[1:len(held)-1]))
		r.gets(s, 1) // the settlements have not returned the bytes again
	})
}

func TestSubscribersTakeTurns(t *testing.T) {
	steerTest(t, func(r steerRig) {
		subs := []*client.Subscription{r.open("a"), r.open("a"), r.open("a")}
		pass(50 * time.Millisecond)
		r.fill("a", 9)
		for range 3 {
			r.fill("a", 1)
		}
		for i, s := range subs {
			for k, d := range r.gets(s, 4) {
				if want := message.ID(1 + i + 3*k); d.ID() != want {
					r.t.Errorf("subscriber %d gets %v, want %v", i+1, d.ID(), want)
				}
			}
		}
	})
}

func TestExpiredMessagesDoNotWait(t *testing.T) {
	steerTest(t, func(r steerRig) {
		letters, s := r.open("failed"), r.open("brief", client.NoPrefetch())
		for range 5 { // at several places within the grain of longer times
			r.send("brief", &message.Message{TTL: 30 * time.Millisecond})
			pass(55 * time.Millisecond)
			r.wantWaiting("brief", 0)
			r.gets(letters, 1)
		}
		r.fill("brief", 3)
		held := r.now(s, 6)
		pass(time.Second + 25*time.Millisecond)
		r.wantWaiting("brief", 0)
		r.now(s, 0)
		r.gets(letters, 2)

		// The held message delays no other letter, and becomes one as soon as it is given back.
		for _, give := range []func(){
			func() { r.send("brief", &message.Message{TTL: time.Millisecond}) },
			func() { r.check(held.Nack()) },
		} {
			for range 4 {
				pass(33 * time.Millisecond)
			}
			give()
			ctx, cancel := context.WithTimeout(r.ctx, 35*time.Millisecond)
			_, err := letters.Receive(ctx)
			cancel()
			r.check(err)
		}
	})
}
