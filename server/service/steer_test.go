package service

import (
	"testing"

	"github.com/perdure/perdure/durable/dispatch"
)

func (r *rig) wantCredit(want uint64) {
	r.t.Helper()
	if got := r.s.Flows(Choice{Sum: true}, r.now())[0].Credit; got != want {
		r.t.Fatalf("a credit of %d messages, want %d", got, want)
	}
}

func TestCreditFollowsTheLimits(t *testing.T) {
	r := holdersRig(t)
	s, answers := r.holder(delays, 7, 0), 0
	steer := func(m Steer) {
		m.Done = func(bool) { answers++ }
		r.s.Steer(s.Subscription, m, r.now())
		r.settle()
	}
	steer(Steer{Shift: 10, Stream: 1, Pool: &dispatch.PoolState{Version: 1, Limit: 5, Streams: []uint64{1}}})
	r.publish(3)
	r.wantCredit(2)
	steer(Steer{Shift: -9})
	r.wantCredit(0)
	r.grant(s, 3)
	r.wantCredit(1)
	r.s.Unsteer(s.Subscription)
	steer(Steer{Pool: &dispatch.PoolState{Version: 2}})
	if r.wantCredit(0); answers != 2 || r.s.pools.Len() != 0 {
		t.Errorf("%d answers, and %d pools without a stream", answers, r.s.pools.Len())
	}
}

func TestShiftsDoNotPassTheHighestCredit(t *testing.T) {
	r := holdersRig(t)
	s := r.holder(delays, 7, 0)
	for _, shift := range []int64{-1 << 30, 1 << 30} {
		for range 2000 {
			r.s.Steer(s.Subscription, Steer{Shift: shift, Done: func(bool) {}}, r.now())
		}
	}
	r.s.Steer(s.Subscription, Steer{Shift: MaxCredit, Done: func(bool) {}}, r.now())
	r.settle()
	r.wantCredit(MaxCredit)
}
