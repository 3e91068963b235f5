package store

import (
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// replay lets the machine look through what it retains, a few messages at a time, as a leader
// does. match says which messages a matcher wants.
func (r *rig) replay(step uint64, match func(message.ID) bool) {
	r.t.Helper()
	for list := r.m.Replays(); len(list) > 0; list = r.m.Replays() {
		for _, p := range list {
			c := &statepb.Backfill{Durable: p.Durable, Next: uint64(p.Next), End: min(uint64(p.End), uint64(p.Next)+step-1), All: p.Matcher == ""}
			for id := c.Next; id <= c.End && !c.All; id++ {
				if match(message.ID(id)) {
					c.Ranges = append(c.Ranges, id, id)
				}
			}
			r.want(OK, AppendBackfill(nil, c))
			r.want(Stale, AppendBackfill(nil, c))
			if d := r.durable(p.Durable); len(r.m.Replays()) > 0 && d.Limit() > message.ID(c.End) {
				r.t.Fatalf("%v may be delivered while the replay is at %v", d.Limit(), message.ID(c.End))
			}
		}
	}
}

func TestReplay(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}}, standard(10, "audit"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, newBatch(t, 1, "a", "b", "a")))
	between := r.now + 1
	r.pass(time.Second)
	r.want(OK, AppendPublish(nil, 1, x, 1, 2, newBatch(t, 2, "b", "a")))
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 4}}))

	create := func(name, matcher string, start *statepb.Start) Durable {
		t.Helper()
		got := r.want(OK, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: name, Kind: 1, Matcher: matcher}, start))
		if !got.Created {
			t.Fatalf("%+v", got)
		}
		return r.durable(got.Durable)
	}
	all := create("all", "", &statepb.Start{Id: 1})
	some := create("some", `{"k":"a"}`, &statepb.Start{Id: 2})
	late := create("late", "", &statepb.Start{Time: between})
	fresh := create("fresh", "", nil)
	r.want(OK, AppendWatermark(nil, all.ID(), 9))
	r.want(OK, AppendPublish(nil, 1, x, 1, 3, newBatch(t, 3, "a"))) // while the replays are under way
	r.replay(2, func(id message.ID) bool { return id == 3 || id == 5 })
	for _, tc := range []struct {
		d     Durable
		n     uint64
		first message.ID
	}{{all, 6, 1}, {some, 3, 3}, {late, 3, 4}, {fresh, 1, 6}} {
		if p := tc.d.Pending(); p.Len() != tc.n || p.Floor() != tc.first {
			t.Errorf("%s has %v, want %d from %v on", tc.d.Name(), p, tc.n, tc.first)
		}
	}
	// The listed durable is rewound. What it has not acknowledged is there once.
	r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: 4}))
	if got := r.m.Events().Rewound; len(got) == 0 || got[len(got)-1] != 10 {
		t.Errorf("rewound: %v", got)
	}
	r.replay(100, nil)
	if d := r.durable(10); d.Pending().Len() != 3 || d.Pending().Floor() != 4 || d.Rewinds() != 1 {
		t.Errorf("audit has %v", d.Pending())
	}
	r.want(NoSuchDurable, AppendRewind(nil, allBit|1, nil))
	r.deploy(&statepb.Store{}, standard(10, "audit"))
	r.want(NoRetention, AppendRewind(nil, 10, &statepb.Start{Id: 1}))
	r.want(NoRetention, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "more", Kind: 1}, &statepb.Start{Id: 1}))
}

// Below LevelRewind, messages that come back count for the limits of the durable, and its back-off does not hold them.
func TestReplayAndLimits(t *testing.T) {
	r := newRig(t)
	hour := int64(time.Hour)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}, Durables: []*statepb.Rules{
		{Durable: 10, ByteLimit: 1 << 20}, {Durable: 11, MessageLimit: 4}, {Durable: 12, Backoff: []int64{hour}}, {Durable: 13, MessageTtl: hour},
	}}, standard(10, "bytes"), standard(11, "messages"), standard(12, "backoff"), standard(13, "ttl"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 10)))
	r.want(OK, AppendHold(nil, 12, 0, []Range{{1, 10}}))
	for id := uint64(10); id < 14; id++ {
		r.want(OK, AppendSettle(nil, id, []Range{{1, 10}}))
	}
	r.pass(2 * time.Hour) // without messages, the durables need no alarm
	for id := uint64(10); id < 14; id++ {
		r.want(OK, AppendRewind(nil, id, &statepb.Start{Id: 1}))
	}
	r.replay(100, nil)
	if p := r.durable(11).Pending(); p.Len() != 4 || p.Floor() != 7 {
		t.Errorf("the limit of 4 messages leaves %v", p)
	}
	if id, n, ok := r.durable(12).NextDue(0, ^message.ID(0)); id != 1 || n != 10 || !ok {
		t.Errorf("%d messages from %v on may be delivered, want 10 from 1 on", n, id)
	}
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 5}}))
	x = r.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 2, 1)))
	if p := r.durable(10).Pending(); p.Len() != 6 || p.Floor() != 6 {
		t.Errorf("the limit of 1 MiB leaves %v, want 6 messages", p)
	}
	r.pass(time.Second)
	if p := r.durable(13).Pending(); p.Len() != 1 || p.Floor() != 11 {
		t.Errorf("%v are pending, want only the message that is not over", p)
	}
}

// A message is settled while its back-off runs, and the replica restarts. A replay brings the message
// back without that back-off.
func TestReplayDuringBackoff(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}}, standard(10, "audit"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	r.want(OK, AppendHold(nil, 10, int64(time.Hour), []Range{{1, 3}}))
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 2}}))
	pages := disk{}
	pages.save(t, r.m)
	r.m = pages.load(t, r.index)
	r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: 1}))
	r.replay(100, nil)
	if id, n, ok := r.durable(10).NextDue(0, ^message.ID(0)); id != 1 || n != 2 || !ok {
		t.Errorf("%d messages from %v on may be delivered, want 2 from 1 on", n, id)
	}
}

// Clients send 0 for every time up to 1970.
func TestRewindToTimeZero(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}}, standard(10, "a"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	if got := r.want(OK, AppendRewind(nil, 10, &statepb.Start{})); got.First != 1 {
		t.Errorf("the replay begins at %v, want 1", got.First)
	}
}
