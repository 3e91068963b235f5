package service

import (
	"errors"
	"testing"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/store"
)

const standbyPatience = 5000 * millisecond

// candidate is a standby of the standard durable.
type candidate struct {
	Standby
	turn bool
}

func (r *rig) standBy(process uint64, waited bool) *candidate {
	r.t.Helper()
	c := &candidate{}
	c.Standby = Standby{Subscription: r.make(delays, process).Subscription, Waited: waited, Patience: standbyPatience, Turn: func() { c.turn = true }}
	c.Durable = audit // make would replicate an attachment
	waits, err := r.s.Wait(&c.Standby)
	if err != nil {
		r.t.Fatal(err)
	}
	c.turn = !waits
	r.settle()
	return c
}

func (c *candidate) wantTurn(t *testing.T, want bool) {
	t.Helper()
	if c.turn != want {
		t.Fatalf("the standby of process %d has its turn: %v, want %v", c.Process, c.turn, want)
	}
}

// newLeaderRig returns a new leader. Process 1 had the standard durable under the last one.
func newLeaderRig(t *testing.T) *rig {
	r := newRig(t)
	r.subscribe(audit, 1, 10)
	r.unlead()
	r.lead()
	return r
}

func TestStandbyIsPatientUnderANewLeader(t *testing.T) {
	r := newLeaderRig(t)
	first, second := r.standBy(2, true), r.standBy(3, true)
	r.pass(standbyPatience - 1)
	first.wantTurn(t, false)
	r.pass(1)
	first.wantTurn(t, true)
	second.wantTurn(t, false)
}

// The active subscriber returns before all standbys, including those of its own process.
func TestStandbyLetsTheActiveSubscriberReturn(t *testing.T) {
	r := newLeaderRig(t)
	sibling := r.standBy(1, true)
	sibling.wantTurn(t, false)
	r.standBy(1, false).wantTurn(t, true)
	r.pass(2 * standbyPatience)
	sibling.wantTurn(t, false)
}

func TestStandbyDoesNotRestartThePatience(t *testing.T) {
	r := newLeaderRig(t)
	r.s.Withdraw(r.standBy(2, false).Subscription)
	r.pass(standbyPatience)
	r.standBy(2, true).wantTurn(t, true)
}

func TestStandbyFollowsOneThatFailedWhileAttaching(t *testing.T) {
	r := newRig(t)
	first, second := r.standBy(1, false), r.standBy(2, false)
	r.run(store.AppendAttach(nil, audit, first.Process, first.ID))
	second.wantTurn(t, false)
	r.s.Withdraw(first.Subscription)
	r.settle()
	second.wantTurn(t, true)
}

// A standby must not attach after its stream has closed, or after another subscriber has come.
func TestStandbyLosesItsTurn(t *testing.T) {
	r := newRig(t)
	first, second := r.standBy(1, false), r.standBy(2, false)
	r.s.Withdraw(first.Subscription)
	r.settle()
	if r.s.HasTurn(first.Subscription) || !r.s.HasTurn(second.Subscription) {
		t.Fatal("the turn has not passed to the second standby")
	}
	r.subscribe(audit, 3, 10)
	if r.s.HasTurn(second.Subscription) {
		t.Fatal("a standby may displace the active subscriber")
	}
}

// A plain subscriber comes just after a standby has taken its turn. It gets the newer attachment.
func TestStandbyDoesNotOvertakeASubscriber(t *testing.T) {
	r := newRig(t)
	standby := r.standBy(1, false)
	if !r.s.TakeTurn(standby.Subscription, func(result store.Result, err error) {
		if standby.Attach = result.Attach; err != nil {
			t.Error(err)
		}
	}) {
		t.Fatal("the standby has no turn")
	}
	plain := r.subscribe(audit, 2, 10)
	if err := r.s.Attach(standby.Subscription, dispatch.Credit{Messages: 1}); standby.Attach == 0 || !errors.Is(err, ErrForceClosed) {
		t.Fatalf("the standby has attachment %d, the subscriber %d: %v", standby.Attach, plain.Attach, err)
	}
	plain.wantEnded(t)
}

// A plain subscriber has claimed the durable, and its attachment is not applied yet.
func TestStandbyYieldsToAClaim(t *testing.T) {
	for _, process := range []uint64{2, 0} {
		r := newRig(t)
		standby := r.standBy(1, false)
		r.s.Claim(&Subscription{ID: 99, Durable: audit, Process: process})
		if r.s.TakeTurn(standby.Subscription, nil) {
			t.Errorf("a standby may displace the subscriber of process %d", process)
		}
	}
}

func TestStandbyLearnsThatItsTurnIsLost(t *testing.T) {
	r := newRig(t)
	var answer error
	r.s.TakeTurn(r.standBy(1, false).Subscription, func(_ store.Result, err error) { answer = err })
	if r.unlead(); !errors.Is(answer, cluster.ErrNotLeader) {
		t.Fatal(answer)
	}
}

// A subscriber comes after a standby got its turn, and the server interrupts its stream. It keeps the durable.
func TestStandbyYieldsToASubscriberThatIsAway(t *testing.T) {
	r := newRig(t)
	standby := r.standBy(1, false)
	plain := r.make(audit, 2)
	plain.Holder = 7
	if err := r.s.Attach(plain.Subscription, dispatch.Credit{Messages: 1}); err != nil {
		t.Fatal(err)
	}
	if r.s.Await(plain.ID, r.now()); r.s.HasTurn(standby.Subscription) {
		t.Fatal("a standby may displace a subscriber that is about to return")
	}
}
