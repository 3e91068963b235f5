package service

import (
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
)

func (r *rig) wantReady(want uint64) {
	r.t.Helper()
	d, _ := r.s.Machine.Durable(delays)
	if got := r.s.Ready(d); got != want {
		r.t.Fatalf("%d messages are ready, want %d", got, want)
	}
}

// A message may have expired, and also be held, acknowledged or rejected.
func TestReadyLeavesOutEachMessageOnce(t *testing.T) {
	r := queueRig(t, &statepb.Rules{MessageTtl: 1e9, DeadLetter: letters, DeadLetterExpired: true})
	s := r.holder(delays, 7, 3)
	r.publish(5)
	r.wantReady(2)
	r.passBy(1200 * time.Millisecond)
	r.wantReady(0)
	r.publish(4)
	r.wantReady(4)
	r.s.Settle(s.ID, acks(1, 1), r.now())
	r.wantReady(4)
	r.s.Settle(s.ID, Settlement{Rejects: []Reject{{Range: Range{First: 2, Last: 2}}}}, r.now())
	r.wantReady(4)
	r.settle()
	r.wantReady(4)
}
