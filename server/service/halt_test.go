package service

import (
	"errors"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store"
)

// A purge, a move and a rewind halt a durable until a command is applied. That command may be lost with the leadership.
// So the halt must end with the term, or the durable delivers nothing when the service leads again.

// newHaltRig returns a leader whose store retains its messages. Both durables have the messages 1 to 3.
func newHaltRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t)
	r.run(store.AppendRaise(nil, store.LevelQueues))
	r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{{
		Id: flights, Name: "flights", Durables: []*statepb.Durable{
			{Id: audit, Name: "audit", Kind: uint32(durable.KindStandard)},
			{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)},
		},
	}}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, All: &statepb.Rules{}}}}))
	r.publish(3)
	return r
}

// beginMove begins to move messages from the shared durable to the standard one.
func (r *rig) beginMove(ids ...uint64) (Move, error) {
	from, _ := r.s.Durable(delays)
	to, _ := r.s.Durable(audit)
	return r.s.BeginMove(from, to, ids, r.now())
}

func TestTheHaltOfAPurgeEndsWithTheTerm(t *testing.T) {
	for name, proposed := range map[string]bool{"queued": false, "proposed": true} {
		t.Run(name, func(t *testing.T) {
			r := newHaltRig(t)
			var answers []bool
			done := func(_ store.Result, ok bool) { answers = append(answers, ok) }
			if err := r.s.PurgeUnheld(&statepb.Purge{Durable: delays}, r.now(), done); err != nil {
				t.Fatal(err)
			}
			if proposed {
				r.seal()
			}
			r.changeLeader()
			r.subscribe(delays, 1, 10).wantIDs(t, 1, 2, 3)
			if !slices.Equal(answers, []bool{false}) {
				t.Errorf("the purge got the answers %v, want one without a result", answers)
			}
		})
	}
}

func TestTheHaltOfAMoveEndsWithTheTerm(t *testing.T) {
	r := newHaltRig(t)
	old, err := r.beginMove(1)
	if err != nil {
		t.Fatal(err)
	}
	r.subscribe(delays, 1, 10).wantIDs(t)
	r.changeLeader()
	source, target := r.subscribe(delays, 1, 10), r.subscribe(audit, 2, 10)
	source.wantIDs(t, 1, 2, 3)
	target.wantIDs(t, 1, 2, 3)

	// The late end of the old move does not end the halt of a new one.
	next, err := r.beginMove(1)
	if err != nil {
		t.Fatal(err)
	}
	r.s.EndMove(old)
	if _, err := r.beginMove(2); !errors.Is(err, ErrHalted) {
		t.Fatalf("a move during another one: %v, want %v", err, ErrHalted)
	}
	r.publish(1)
	source.wantIDs(t, 1, 2, 3)
	target.wantIDs(t, 1, 2, 3)
	r.s.EndMove(next)
	r.settle()
	source.wantIDs(t, 1, 2, 3, 4)
	target.wantIDs(t, 1, 2, 3, 4)
}

func TestTheHaltOfARewindEndsWithTheTerm(t *testing.T) {
	r := newHaltRig(t)
	old := r.subscribe(delays, 1, 10)
	old.wantIDs(t, 1, 2, 3)
	r.seal(store.AppendRewind(nil, delays, &statepb.Start{Id: 4}))
	r.s.Settle(old.ID, Settlement{Acks: []Range{{First: 1, Last: 1}}, Now: true}, r.now())
	r.seal()
	r.commit() // only the rewind, so the durable waits for the acknowledgement
	r.subscribe(delays, 1, 10).wantIDs(t)
	r.changeLeader()
	r.subscribe(delays, 1, 10).wantIDs(t, 1, 2, 3)
}

// The next leader may commit the commands of a lost term. The service then applies them as a follower, which ends no halt.
func TestHaltsEndWhenAnotherLeaderCommits(t *testing.T) {
	r := newHaltRig(t)
	old := r.subscribe(delays, 1, 1)
	move, err := r.beginMove(2)
	if err != nil {
		t.Fatal(err)
	}
	r.seal(store.AppendRewind(nil, delays, &statepb.Start{Id: 4}))
	r.s.Settle(old.ID, acks(1, 1), r.now())
	if err := r.s.PurgeUnheld(&statepb.Purge{Durable: audit, Last: 2}, r.now(), func(store.Result, bool) {}); err != nil {
		t.Fatal(err)
	}
	r.seal()
	r.commit() // the rewind
	r.s.Unlead()
	r.commit() // the purge and the acknowledgement
	r.s.EndMove(move)
	r.lead()
	r.subscribe(delays, 1, 10).wantIDs(t, 2, 3)
	r.subscribe(audit, 2, 10).wantIDs(t, 3)
}

// A load ends the dispatch, but not the term. The transaction of a move may still be applied after it.
func TestTheHaltOfAMoveOutlastsALoad(t *testing.T) {
	r := newRig(t)
	r.publish(3)
	move, err := r.beginMove(1)
	if err != nil {
		t.Fatal(err)
	}
	r.suspend()
	r.load(savedState(t))
	r.resume()
	s := r.subscribe(delays, 1, 10)
	s.wantIDs(t)
	r.s.EndMove(move)
	r.settle()
	s.wantIDs(t, 1, 2, 3, 4, 5)
}

// An acknowledged message is pending until its settlement is applied. If a move took it, two programs would process it.
func TestAMoveLeavesAnAcknowledgedMessage(t *testing.T) {
	r := newHaltRig(t)
	s := r.subscribe(delays, 1, 2)
	s.wantIDs(t, 1, 2)
	r.s.Settle(s.ID, acks(1, 1), r.now())
	move, err := r.beginMove(1, 2, 3)
	if err != nil || move.Held != 2 || !slices.Equal(move.Free, []int{2}) {
		t.Fatalf("%+v, %v; want only the third message to be free", move, err)
	}
}
