package service

import (
	"testing"
	"time"

	"github.com/perdure/perdure/durable/dispatch"
)

func TestADelayStandsStillInEachSuspension(t *testing.T) {
	r := newRig(t)
	s := r.subscribe(delays, 1, 10)
	r.publish(1)
	r.s.Settle(s.ID, Settlement{Nacks: []Nack{{Range: Range{First: 1, Last: 1}, Delay: 50 * millisecond}}}, r.now())
	r.settle()
	for range 3 {
		r.suspend()
		r.pass(int64(time.Hour))
		r.resume()
		r.pass(10 * millisecond)
		s.wantIDs(t, 1)
	}
	r.pass(20*millisecond + dispatch.DelayStep)
	s.wantIDs(t, 1, 1)
}
