package service

import (
	"errors"
	"slices"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const (
	verbAck     = perdurepb.LeaseSettlement_VERB_ACK
	verbNack    = perdurepb.LeaseSettlement_VERB_NACK
	verbRelease = perdurepb.LeaseSettlement_VERB_RELEASE
	verbExtend  = perdurepb.LeaseSettlement_VERB_EXTEND
	verbReject  = perdurepb.LeaseSettlement_VERB_REJECT

	notOwner     = byte(perdurepb.Reason_REASON_NOT_OWNER)
	epochChanged = byte(perdurepb.Reason_REASON_EPOCH_CHANGED)
)

// taker remembers what a Taker was told.
type taker struct {
	*Taker
	r       *rig
	answers map[uint64]Answer
	ended   []perdurepb.Reason
}

func (r *rig) taker(durable uint64) *taker {
	r.t.Helper()
	if d, _ := r.s.Durable(durable); !d.Leasing() {
		r.run(store.AppendRaise(nil, store.LevelLeases))
		r.run(store.AppendLease(nil, durable, 0, nil))
	}
	x := &taker{Taker: &Taker{Durable: durable}, r: r, answers: map[uint64]Answer{}}
	x.Answer = func(a Answer) { x.answers[a.Lease] = a }
	x.Ended = func(why perdurepb.Reason) { x.ended = append(x.ended, why) }
	if err := r.s.OpenTaker(x.Taker); err != nil {
		r.t.Fatal(err)
	}
	return x
}

// ask sends a take of n messages for 10 seconds, and returns its lease.
func (x *taker) ask(n uint64) uint64 {
	x.r.next++
	k := Take{Lease: 1<<63 | x.r.next, Credit: dispatch.Credit{Messages: n, Bytes: 1 << 20}, For: 10e9}
	x.r.s.Call(x.Taker, Call{Takes: []Take{k}}, x.r.now())
	return k.Lease
}

// take takes up to n messages without a wait. It must get the wanted ones.
func (x *taker) take(n uint64, want ...message.ID) uint64 {
	x.r.t.Helper()
	lease := x.ask(n)
	x.r.s.Call(x.Taker, Call{Hurry: []uint64{lease}}, x.r.now())
	x.r.settle()
	x.got(lease).wantIDs(x.r.t, want...)
	return lease
}

// got returns the messages of a take, which must have its answer.
func (x *taker) got(lease uint64) *subscriber {
	x.r.t.Helper()
	a, ok := x.answers[lease]
	if !ok || a.Refused != nil {
		x.r.t.Fatalf("take %x has the answer %+v", lease, a)
	}
	return &subscriber{Subscription: &Subscription{ID: lease, Durable: x.Durable}, got: a.Deliveries}
}

// settle settles messages, and compares the refusals.
func (x *taker) settle(r Receipts, want ...byte) {
	x.r.t.Helper()
	done := false
	x.r.s.Call(x.Taker, Call{Receipts: []Receipts{r}, Done: func(got []byte) {
		if done = true; !slices.Equal(got, want) {
			x.r.t.Errorf("%+v: refusals %v, want %v", r, got, want)
		}
	}}, x.r.now())
	if done {
		x.r.t.Fatalf("%+v is answered before the log has it", r)
	}
	if x.r.settle(); !done {
		x.r.t.Fatalf("%+v has no answer", r)
	}
}

func receipts(verb Verb, lease uint64, first, last message.ID) Receipts {
	return Receipts{Range: Range{First: first, Last: last}, Lease: lease, Verb: verb}
}

func (r *rig) wantFailures(durable uint64, id message.ID, want uint32) {
	r.t.Helper()
	if got, _ := r.s.counts(durable, id); got != want {
		r.t.Fatalf("message %v has %d failed deliveries, want %d", id, got, want)
	}
}

func TestTakeIsAnsweredWhenTheLogHasItsLease(t *testing.T) {
	r := newRig(t)
	r.publish(4)
	x := r.taker(delays)
	x.take(1, 1)
	lost := x.ask(2)
	r.s.Settled(true, r.now())
	if r.seal(); len(r.log) != 1 || len(x.answers) != 1 {
		t.Fatalf("%d entries, and the answers %v", len(r.log), x.answers)
	}
	r.changeLeader()
	if _, answered := x.answers[lost]; answered || len(x.ended) != 1 {
		t.Fatalf("answers %v, ends %v", x.answers, x.ended)
	}
	r.taker(delays).take(9, 2, 3, 4)
	r.wantFailures(delays, 2, 0)
}

// A lease keeps the rest of its time, also without a taker. Its end fails the delivery once, if it has one message.
func TestLeaseOutlastsEvents(t *testing.T) {
	for name, event := range map[string]func(*rig){
		"nothing":    func(*rig) {},
		"new leader": (*rig).changeLeader,
		"new order":  func(r *rig) { r.define(2, &statepb.Rules{KeyOrder: true}); r.define(3, &statepb.Rules{}) },
		"suspension": func(r *rig) {
			r.run(store.AppendSuspend(nil, 0))
			r.pass(100e9)
			r.changeLeader()
			r.pass(100e9)
			r.run(store.AppendResume(nil))
		},
	} {
		for _, durable := range []uint64{audit, delays} {
			t.Run(name, func(t *testing.T) {
				r := newRig(t)
				r.publish(3)
				x := r.taker(durable)
				lease := x.take(3, 1, 2, 3)
				r.pass(4e9)
				x.settle(receipts(verbAck, lease, 1, 1))
				x.settle(Receipts{Range: Range{First: 3, Last: 3}, Lease: lease, Verb: verbExtend, Time: 8e9})
				r.s.CloseTaker(x.Taker, nil)
				r.pass(1e9)
				event(r)
				r.passBy(4900 * time.Millisecond)
				if held, _ := r.s.Unacked(durable); held != 2 {
					t.Fatalf("%d messages are leased", held)
				}
				r.passBy(200 * time.Millisecond)
				if held, _ := r.s.Unacked(durable); held != 1 {
					t.Fatalf("%d messages are leased", held)
				}
				r.wantFailures(durable, 3, 0)
				r.changeLeader()
				r.passBy(4900 * time.Millisecond) // the last lease had 2 s left, and now has client_timeout
				r.wantFailures(durable, 3, 0)
				r.passBy(200 * time.Millisecond)
				r.taker(durable).take(9, 2, 3)
				r.wantFailures(durable, 2, 0)
				r.wantFailures(durable, 3, 1)
			})
		}
	}
}

// Each verb meets a message that its lease holds (1), one of a later delivery (2), a free one (3), a settled
// one (4), and one that was never delivered.
func TestResultsOfReceipts(t *testing.T) {
	const far = 5000
	for verb, want := range map[Verb]struct {
		refusals []byte
		pending  uint64 // of the first four
		failures uint32 // of the first one
		next     []message.ID
	}{
		verbAck:     {[]byte{0, notOwner, 0, 0}, 1, 0, []message.ID{5, 6}},
		verbNack:    {[]byte{0, notOwner, 0, 0}, 3, 1, []message.ID{1, 3}},
		verbRelease: {[]byte{0, notOwner, 0, 0}, 3, 0, []message.ID{1, 3}},
		verbReject:  {[]byte{0, notOwner, notOwner, 0}, 3, 1, []message.ID{3, 5}},
		verbExtend:  {[]byte{0, notOwner, notOwner, notOwner}, 3, 0, []message.ID{3, 5}},
	} {
		t.Run(verb.String(), func(t *testing.T) {
			r := newRig(t)
			r.publish(far)
			x := r.taker(delays)
			lease := x.take(4, 1, 2, 3, 4)
			x.settle(receipts(verbRelease, lease, 2, 3))
			x.settle(receipts(verbAck, lease, 4, 4))
			x.take(1, 2)
			x.settle(receipts(verb, lease, far, far), notOwner)
			foreign := receipts(verb, lease, 2, 4)
			foreign.Foreign = true
			x.settle(foreign, epochChanged, epochChanged, epochChanged)
			x.settle(receipts(verb, lease, 1, 4), want.refusals...)

			r.changeLeader()
			if got := r.pending(delays) - (far - 4); got != want.pending {
				t.Errorf("%d are pending, want %d", got, want.pending)
			}
			r.wantFailures(delays, 1, want.failures)
			r.taker(delays).take(2, want.next...)
			if failed, _ := r.s.Failed(delays); (failed == 1) != (verb == verbReject) {
				t.Errorf("%d messages wait to become dead letters", failed)
			}
		})
	}
}

func TestTakeOfACallerThatHasGone(t *testing.T) {
	for _, durable := range []uint64{audit, delays} {
		r := newRig(t)
		r.publish(2)
		x := r.taker(durable)
		lease := x.take(2, 1, 2)
		r.changeLeader()
		x = r.taker(durable)
		r.s.Call(x.Taker, Call{Abandon: []uint64{lease}}, r.now())
		r.settle()
		unrecorded := x.ask(2)
		r.s.Settled(true, r.now())
		r.s.CloseTaker(x.Taker, []uint64{unrecorded, x.ask(2)})
		r.settle()
		r.changeLeader()
		r.taker(durable).take(9, 1, 2)
		r.wantFailures(durable, 1, 0)
	}
}

func TestStandardDurableHasOneOpenTake(t *testing.T) {
	r := newRig(t)
	r.publish(5)
	x := r.taker(audit)
	first := x.take(2, 1, 2)
	second, third := x.ask(2), x.ask(2)
	x.take(9)
	x.settle(receipts(verbAck, first, 2, 2))
	x.take(9)
	x.settle(receipts(verbRelease, first, 1, 1))
	x.got(second).wantIDs(t, 1, 3)

	s := r.subscribe(audit, 1, 9)
	for _, lease := range []uint64{third, x.ask(1)} {
		if err := x.answers[lease].Refused; !errors.Is(err, ErrSubscribed) {
			t.Errorf("a take beside a subscriber: %v", err)
		}
	}
	s.wantIDs(t)
	r.passBy(10100 * time.Millisecond)
	s.wantIDs(t, 1, 3, 4, 5)

	r.changeLeader() // the subscriber may be on its way
	x = r.taker(audit)
	late := x.ask(1)
	if r.pass(0); len(x.answers) > 0 {
		t.Fatalf("answers %v", x.answers)
	}
	r.pass(defaultPatience)
	x.got(late).wantIDs(t, 1)
}

func TestTakesFollowTheRules(t *testing.T) {
	r := newRig(t)
	r.limit(2, &statepb.Rules{KeyOrder: true, Backoff: []int64{2e9}, MaxDeliveries: 2, DeadLetter: letters})
	r.publish(5) // 1 and 4 have one key, and so have 2 and 5
	x := r.taker(delays)
	lease := x.ask(2)
	r.settle()
	r.learn()
	x.got(lease).wantIDs(t, 1, 2)

	r.changeLeader()
	x = r.taker(delays)
	s := r.subscribe(delays, 1, 1)
	r.learn()
	s.wantIDs(t, 3)
	x.take(9)
	x.settle(receipts(verbAck, lease, 2, 2))
	x.settle(receipts(verbAck, x.take(9, 5), 5, 5))
	r.passBy(11 * time.Second)
	x.take(9, 1) // without a failure, because this leader did not know its client
	r.passBy(11 * time.Second)
	x.take(9) // the back-off runs
	r.passBy(2 * time.Second)
	nack := receipts(verbNack, x.take(9, 1), 1, 1)
	nack.Reason = "no such flight"
	x.settle(nack)
	f, _, _ := r.s.NextFailures(9, r.now())
	if len(f.Messages) != 1 || f.Messages[0].Failed != 2 || f.Messages[0].Reason != nack.Reason {
		t.Fatalf("failures %+v", f.Messages)
	}
	r.bury(f)

	r.run(store.AppendPause(nil, delays, true))
	x.take(9)
	r.run(store.AppendPause(nil, delays, false))
	lease = x.take(9, 4)
	r.run(store.AppendPurge(nil, &statepb.Purge{Durable: delays}))
	x.settle(receipts(verbExtend, lease, 4, 4), notOwner)
	if got := r.s.WithLeases(); len(got) > 0 {
		t.Errorf("the durables %v have leases", got)
	}
}

func TestTakesAndLeasesKeepADurable(t *testing.T) {
	r := newRig(t)
	r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{{Id: flights, Name: "flights"}}},
		&statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, Templates: []*statepb.Rules{{Template: "t", DurableTtl: 2e9}}}}}))
	c := create("mine")
	c.Template = "t"
	id := r.run(store.AppendCreateDurable(nil, c)).Durable
	exists := func(after time.Duration, want bool) {
		t.Helper()
		r.passBy(after)
		if _, ok := r.s.Durable(id); ok != want {
			t.Fatalf("the durable exists: %v", ok)
		}
	}
	x := r.taker(id)
	for range 5 {
		x.take(1)
		exists(time.Second, true)
	}
	x.ask(1)
	exists(5*time.Second, true)
	r.publish(1)
	r.changeLeader()
	exists(9*time.Second, true)
	exists(5*time.Second, false)
}

func TestLeasedMessageShowsAsStuck(t *testing.T) {
	r := newRig(t)
	r.define(2, &statepb.Rules{KeyOrder: true})
	r.publish(4)
	x := r.taker(delays)
	lease := x.ask(1)
	r.settle()
	r.learn()
	x.settle(Receipts{Range: Range{First: 1, Last: 1}, Lease: lease, Verb: verbExtend, Time: 2 * stuckAfter})
	r.pass(stuckAfter + 1e9)
	if got := r.s.Stuck(delays); got.Keys != 1 || got.First != 1 {
		t.Errorf("stuck: %+v", got)
	}
}

// Waiting takes need no entries and no timers. Messages wake as few of them as possible, and their leases share
// a command.
func TestWaitingTakesCostNothing(t *testing.T) {
	r := newRig(t)
	r.publish(1)
	x := r.taker(delays)
	x.settle(receipts(verbAck, x.take(1, 1), 1, 1))
	clear(x.answers)
	deadline, index := r.s.Deadline(), r.index
	for range 10_000 {
		x.ask(10)
	}
	if r.settle(); r.s.Deadline() != deadline || r.index != index {
		t.Errorf("%d entries, and the deadline %d after %d", r.index-index, r.s.Deadline(), deadline)
	}
	r.seal(slices.Repeat([][]byte{publish(1)}, 95)...)
	r.commit()
	r.s.Settled(true, r.now())
	own, want := r.seal(), "lease durable=12 rewinds=0 runs=10"
	if got := store.Command(own[len(own)-1]); got != want {
		t.Errorf("the last command is %q, want %q", got, want)
	}
	if r.commit(); len(x.answers) != 10 {
		t.Errorf("%d takes have answers", len(x.answers))
	}
}

// The next dispatch would restore the lease from the record, and never learn that it has ended.
func TestLeaseEndsWhileALoadBegins(t *testing.T) {
	r := newRig(t)
	r.publish(1)
	x := r.taker(delays)
	lease := x.take(1, 1)
	r.run(store.AppendSuspend(nil, 60e9))
	r.seal(r.loading(savedState(t))[0], store.AppendLoadAbort(nil, 1), store.AppendResume(nil))
	r.s.Call(x.Taker, Call{Receipts: []Receipts{receipts(verbRelease, lease, 1, 1)}}, r.now())
	r.seal()
	r.commit()
	r.s.Settled(true, r.now())
	r.commit()
	r.settle()
	r.taker(delays).take(1, 1)
}

// The next leader restores the leases from the record. A joined change would give a message its neighbour's time.
func TestOnlyEqualChangesOfLeasesAreJoined(t *testing.T) {
	change := func(first, last message.ID, lease uint64, d time.Duration) store.Lease {
		return store.Lease{Range: Range{First: first, Last: last}, ID: lease, For: int64(d)}
	}
	var l leasing
	l.record(change(1, 1, 7, time.Second))
	l.record(change(2, 2, 7, time.Second))
	l.record(change(3, 3, 7, time.Hour))
	l.record(change(4, 4, 8, time.Hour))
	l.record(change(6, 6, 8, time.Hour))
	want := []store.Lease{change(1, 2, 7, time.Second), change(3, 3, 7, time.Hour), change(4, 4, 8, time.Hour), change(6, 6, 8, time.Hour)}
	if !slices.Equal(l.changes, want) {
		t.Errorf("changes %v, want %v", l.changes, want)
	}
}
