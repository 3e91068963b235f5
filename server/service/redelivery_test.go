package service

import (
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// rule gives the shared durable rules.
func (r *rig) rule(rules *statepb.Rules) {
	r.t.Helper()
	rules.Durable = delays
	res := r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: r.s.Revision() + 1, Stores: []*statepb.Store{{
		Id: flights, Name: "flights", Durables: []*statepb.Durable{
			{Id: audit, Name: "audit", Kind: uint32(durable.KindStandard)},
			{Id: delays, Name: "delays", Kind: uint32(durable.KindShared)},
		},
	}}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, Durables: []*statepb.Rules{rules}}}}))
	if res.Code != store.OK {
		r.t.Fatal(res)
	}
}

// passBy lets time pass in small steps, as it does for a leader with other work.
func (r *rig) passBy(d time.Duration) {
	r.t.Helper()
	for ; d > 0; d -= 20 * time.Millisecond {
		r.pass(20 * millisecond)
	}
}

func nack(id message.ID, delay time.Duration, how Given) Settlement {
	return Settlement{Nacks: []Nack{{Range: Range{First: id, Last: id}, Delay: int64(delay), How: how}}}
}

// A subscriber that does not settle a message in time loses it, and others get it after the
// back-off.
func TestLateSubscribersLoseTheirMessages(t *testing.T) {
	r := newRig(t)
	r.rule(&statepb.Rules{AckTimeout: 1e9, Backoff: []int64{2e9}})
	a := r.subscribe(delays, 1, 10)
	r.publish(2)
	a.wantIDs(t, 1, 2)
	r.s.Settle(a.ID, nack(2, 5*time.Second, Extended), r.now())
	r.passBy(1500 * time.Millisecond)
	b := r.subscribe(delays, 2, 10)
	r.passBy(time.Second)
	b.wantIDs(t)
	r.passBy(time.Second)
	b.wantIDs(t, 1)
	if c := b.counts(1); len(c) != 1 || c[0].Ended != 1 {
		t.Errorf("counts %+v", c)
	}
	var late, early answer
	m := acks(1, 1)
	m.Done = late.set
	r.s.Settle(a.ID, m, r.now())
	m = acks(2, 2)
	m.Done, m.Now = early.set, true
	r.s.Settle(a.ID, m, r.now())
	r.settle()
	if !late.done || late.owner || !early.done || !early.owner {
		t.Errorf("the late acknowledgement gets %+v, the one in time %+v", late, early)
	}
}

// The next leader keeps delays and back-off.
func TestNextLeaderKeepsDelays(t *testing.T) {
	for name, rules := range map[string]*statepb.Rules{"back-off": {Backoff: []int64{3e9}}, "delay": {}} {
		r := newRig(t)
		r.rule(rules)
		a := r.subscribe(delays, 1, 10)
		r.publish(3)
		delay := 3 * time.Second
		if rules.Backoff != nil {
			delay = 0
		}
		r.s.Settle(a.ID, nack(2, delay, Failed), r.now())
		r.settle()
		r.passBy(500 * time.Millisecond)
		r.unlead()
		a.wantEnded(t, perdurepb.Reason_REASON_NOT_LEADER)
		r.mono += int64(time.Second) // without a leader
		r.lead()
		b := r.subscribe(delays, 1, 10)
		b.wantIDs(t, 1, 3)
		r.passBy(time.Second)
		b.wantIDs(t, 1, 3)
		if r.passBy(time.Second); len(b.ids()) != 3 {
			t.Errorf("%s: %v after it", name, b.ids())
		}
	}
}

// Release counts nothing and waits for nothing.
func TestReleasedMessagesReturnAtOnce(t *testing.T) {
	r := newRig(t)
	r.rule(&statepb.Rules{Backoff: []int64{60e9}})
	a := r.subscribe(delays, 1, 10)
	r.publish(1)
	r.s.Settle(a.ID, nack(1, 0, Released), r.now())
	r.settle()
	a.wantIDs(t, 1, 1)
	if c := a.counts(1); len(c) != 0 {
		t.Errorf("counts %+v", c)
	}
}

// A durable continues above its watermark if the messages below it are gone, or wait for their time.
func TestWatermarkPassesSkippedMessages(t *testing.T) {
	t.Run("discarded", func(t *testing.T) {
		r := newRig(t)
		r.rule(&statepb.Rules{MessageLimit: 2000})
		s := r.subscribe(delays, 1, 1)
		for range 5 {
			r.publish(1000)
		}
		r.nack(s, 1) // grants credit
		s.wantIDs(t, 1, 3001)
	})
	t.Run("delayed", func(t *testing.T) {
		r := newRig(t)
		s := r.subscribe(delays, 1, 10)
		r.publish(1)
		var b message.Builder
		for range 1100 {
			if err := b.Add(&message.Message{DeliverAt: time.Unix(0, r.now().Wall).Add(time.Hour)}); err != nil {
				t.Fatal(err)
			}
		}
		r.run(b.AppendTo(store.AppendPublishMoreHeader(nil, flights, 0, 0, 0), message.Options{}))
		r.publish(1)
		s.wantIDs(t, 1, 1102)
	})
}

// A delivery keeps its deadline when the definition removes the timeout. Its message returns.
func TestOverdueAfterTimeoutIsRemoved(t *testing.T) {
	r := newRig(t)
	r.rule(&statepb.Rules{AckTimeout: 1e9, Backoff: []int64{1e9}})
	s := r.subscribe(delays, 1, 10)
	r.publish(1)
	r.rule(&statepb.Rules{Backoff: []int64{1e9}})
	r.passBy(3 * time.Second)
	s.wantIDs(t, 1, 1)
}
