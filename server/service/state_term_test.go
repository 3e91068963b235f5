package service

import (
	"errors"
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// A caller waits for ever if the state of a term ends before the caller has its answer.
func TestTheEndOfATermAnswersEachCallerOnce(t *testing.T) {
	r := newHaltRig(t)
	var told []string
	tell := func(who string) {
		if _, leads := r.s.Leads(); leads {
			t.Errorf("the %s is told while the service leads", who)
		}
		told = append(told, who)
	}
	ended := func(who string) func(perdurepb.Reason) { return func(perdurepb.Reason) { tell(who) } }
	s := r.subscribe(delays, 1, 10)
	s.Ended = ended("subscriber")
	ack := func(id message.ID, who string) {
		m := acks(id, id)
		m.Now = true
		m.Done = func(_, _ bool) { tell(who) }
		r.s.Settle(s.ID, m, r.now())
	}
	_, err := r.s.Wait(&Standby{Subscription: &Subscription{ID: 99, Durable: delays, Group: "M1", Ended: ended("standby")}})
	err = errors.Join(err,
		r.s.Keep(&Publisher{ID: 1, Ended: ended("publisher")}),
		r.s.OpenTaker(&Taker{Durable: delays, Ended: ended("taker")}),
		r.s.JoinRoster(&RosterStream{Join: &statepb.Join{Name: "M1"}, Observer: true, Changed: func(*store.Roster) {}, Ended: ended("observer")}),
	)
	if err != nil {
		t.Fatal(err)
	}
	r.suspend()
	r.s.AwaitQuiet(func(uint64, error) { tell("suspension") })
	ack(1, "issued ack")
	r.seal()
	ack(2, "accepted ack")
	r.s.Disown("M1", func(error) { tell("queued command") })

	r.changeLeader()
	r.changeLeader()
	want := []string{"standby", "taker", "issued ack", "queued command", "accepted ack", "subscriber", "publisher", "observer", "suspension"}
	if !slices.Equal(told, want) {
		t.Errorf("told %q, want %q", told, want)
	}
}

// A stream leaves its pool in a later turn, which may belong to the next term.
func TestAStreamOfAnEarlierTermLeavesOnlyItsOwnPool(t *testing.T) {
	r := newHaltRig(t)
	join := func(stream uint64) *subscriber {
		s := r.subscribe(delays, 1, 0)
		pool := &dispatch.PoolState{Version: stream, Limit: 2, Streams: []uint64{stream}}
		r.s.Steer(s.Subscription, Steer{Shift: 10, Stream: stream, Pool: pool, Done: func(bool) {}}, r.now())
		r.settle()
		return s
	}
	old := join(1)
	r.changeLeader()
	next := join(2)
	r.s.Unsteer(old.Subscription)
	r.settle()
	next.wantIDs(t, 1, 2)
	if n := r.s.pools.Len(); n != 1 {
		t.Errorf("%d pools, want that of the new stream", n)
	}
}
