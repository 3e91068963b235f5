package service

import (
	"strings"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// takeAs is take for a client.
func (x *taker) takeAs(client, n uint64, want ...message.ID) uint64 {
	x.r.t.Helper()
	x.r.next++
	k := Take{Lease: 1<<63 | x.r.next, Client: client, Credit: dispatch.Credit{Messages: n, Bytes: 1 << 20}, For: 2e9}
	x.r.s.Call(x.Taker, Call{Takes: []Take{k}, Hurry: []uint64{k.Lease}}, x.r.now())
	x.r.settle()
	x.got(k.Lease).wantIDs(x.r.t, want...)
	return k.Lease
}

// Message 2 crashes each worker that gets it. Only that message becomes a dead letter.
func TestLostWorkerFailsOnlyTheCause(t *testing.T) {
	for name, first := range map[string]func(*taker){
		"one lease": func(x *taker) { x.takeAs(0, 3, 1, 2, 3) },
		"a lease for each": func(x *taker) {
			x.takeAs(7, 1, 1)
			x.r.pass(300e6)
			x.takeAs(7, 1, 2)
			x.r.pass(300e6)
			x.takeAs(7, 1, 3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.limit(2, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters})
			r.publish(4)
			x := r.taker(delays)
			for range 2 {
				first(x)
				r.passBy(2200 * time.Millisecond)
			}
			if failed, _ := r.s.Failed(delays); failed != 0 {
				t.Fatalf("%d messages have failed", failed)
			}
			lease := x.takeAs(8, 9, 1)
			x.takeAs(8, 9) // nothing beside a suspect
			x.settle(receipts(verbAck, lease, 1, 1))
			x.takeAs(8, 9, 2)
			r.passBy(2200 * time.Millisecond)
			x.settle(receipts(verbAck, x.takeAs(9, 9, 3), 3, 3))
			x.takeAs(9, 9, 4)
			f, _, _ := r.s.NextFailures(9, r.now())
			if len(f.Messages) != 1 || f.Messages[0].ID != 2 || !strings.Contains(f.Messages[0].Reason, "the lease ended") {
				t.Fatalf("failures %+v", f.Messages)
			}
		})
	}
}

// A worker that still calls has not crashed. The end of its lease is a failure, whatever else it holds.
func TestLivingWorkerFailsItsLease(t *testing.T) {
	r := newRig(t)
	r.publish(2)
	x := r.taker(delays)
	x.takeAs(7, 1, 1)
	kept := x.takeAs(7, 1, 2)
	r.passBy(1500 * time.Millisecond)
	x.settle(Receipts{Range: Range{First: 2, Last: 2}, Lease: kept, Verb: verbExtend, Time: 9e9})
	r.passBy(700 * time.Millisecond)
	r.wantFailures(delays, 1, 1)
	x.takeAs(7, 1, 1)
}

// A client holds one message in each of two durables. Neither is the cause for certain. Only a second trial holds both back.
func TestSuspectsOfTwoDurables(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters})
	r.publish(1)
	jobs, other := r.taker(delays), r.taker(audit)
	for client := range uint64(3) {
		jobs.takeAs(1+client, 1, 1)
		other.takeAs(1+client, 1, 1)
		r.passBy(2200 * time.Millisecond)
	}
	r.wantFailures(delays, 1, 0)
	r.wantFailures(audit, 1, 0)
	trial := jobs.takeAs(8, 1, 1)
	other.takeAs(8, 1)
	jobs.settle(receipts(verbAck, trial, 1, 1))
	other.takeAs(8, 1, 1)
}

// The leader dies before the log has the end of a hold. The next leader finds the message in that hold, so nobody else may have it.
func TestMessageWaitsForTheEndOfItsHold(t *testing.T) {
	for name, durable := range map[string]uint64{"lease": delays, "lease of a standard durable": audit, "ack_timeout": delays} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.define(2, &statepb.Rules{AckTimeout: 2e9})
			r.publish(1)
			if name == "ack_timeout" {
				r.subscribe(durable, 2, 1).wantIDs(t, 1)
			} else {
				r.taker(durable).takeAs(7, 1, 1)
			}
			if durable == audit {
				r.publish(1) // it must not overtake
			}
			s := r.subscribe(durable, 1, 1)
			r.mono += 3e9
			r.s.Settled(true, r.now())
			s.wantIDs(t)
			r.settle()
			s.wantIDs(t, 1)
		})
	}
}

// A process has subscriptions of two durables, with one message each, and crashes. Either message may be the cause.
func TestCrashWithTwoSubscriptions(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters})
	r.run(store.AppendRaise(nil, store.LevelHolders))
	r.publish(1)
	attach := func(durable, process uint64) *subscriber {
		s := r.make(durable, process)
		s.Holder = s.ID
		if err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: 9, Bytes: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		r.settle()
		return s
	}
	crash := func(subs ...*subscriber) {
		for _, s := range subs {
			r.s.Detach(s.ID)
			r.settle()
		}
	}
	crash(attach(audit, 1), attach(delays, 1))
	crash(attach(audit, 3), attach(delays, 3))
	crash(attach(audit, 4), attach(delays, 4))
	r.wantFailures(audit, 1, 0)
	r.wantFailures(delays, 1, 0)

	// The suspect waits until the process has settled its other message. Meanwhile the process gets no further one.
	busy, jobs := attach(audit, 2), attach(delays, 2)
	r.publish(1)
	r.passBy(time.Second)
	busy.wantIDs(t, 1)
	jobs.wantIDs(t)
	r.s.Settle(busy.ID, Settlement{Acks: []Range{{First: 1, Last: 1}}, Now: true}, r.now())
	r.passBy(time.Second)
	if len(busy.got) > 1 || r.s.Held(jobs.ID) != 1 {
		t.Fatalf("the process has %v and %v", busy.got, jobs.got)
	}
	crash(busy, jobs)
	r.wantFailures(delays, 1, 1)
	r.wantFailures(delays, 2, 0)
}

// A new leader does not know that two leases have one worker. It blames neither message.
func TestCrashAfterAChangeOfLeader(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters})
	r.publish(2)
	x := r.taker(delays)
	x.takeAs(7, 1, 1)
	x.takeAs(7, 1, 2)
	r.changeLeader()
	r.passBy(6 * time.Second)
	r.taker(delays).takeAs(8, 9, 1, 2)
	r.wantFailures(delays, 2, 0)
}

// A worker settles one message of an inherited lease, and crashes at the next. The age of the server must not hide its silence.
func TestCrashAfterASettlementAtANewLeader(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{MaxDeliveries: 1, DeadLetter: letters})
	r.pass(3600e9)
	r.publish(3)
	lease := r.taker(delays).takeAs(7, 3, 1, 2, 3)
	r.changeLeader()
	x := r.taker(delays)
	x.settle(receipts(verbAck, lease, 1, 1))
	r.passBy(6 * time.Second)
	x.takeAs(8, 9, 2, 3)
	r.wantFailures(delays, 3, 0)
}

// The leader notices the end of one stream of a crashed process before that of the other. A message that it sends meanwhile is not the cause.
func TestDeliveryToALostClient(t *testing.T) {
	for name, lives := range map[string]bool{"it has crashed": false, "it has lost only one stream": true} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.run(store.AppendRaise(nil, store.LevelHolders))
			r.publish(2)
			first, second := r.make(audit, 1), r.make(delays, 1)
			for credit, s := range []*subscriber{second, first} {
				s.Holder = s.ID
				if err := r.s.Attach(s.Subscription, dispatch.Credit{Messages: uint64(credit), Bytes: 1 << 20}); err != nil {
					t.Fatal(err)
				}
				r.settle()
			}
			r.s.Detach(first.ID)
			r.s.Grant(second.ID, dispatch.Credit{Messages: 1})
			r.settle()
			last, want := message.ID(1), uint32(0)
			if lives {
				r.s.Settle(second.ID, acks(1, 1), r.now())
				r.s.Grant(second.ID, dispatch.Credit{Messages: 1})
				r.settle()
				last, want = 2, 1
			}
			r.s.Detach(second.ID)
			r.settle()
			r.wantFailures(audit, 1, 1)
			r.wantFailures(delays, last, want)
		})
	}
}
