package client

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

func TestExpiredCountsFromTheAgeAtArrival(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name                      string
		own, durable, age, waited time.Duration
		want                      bool
	}{
		{"no time to live", 0, 0, time.Hour, time.Hour, false},
		{"its own time is left", 5 * s, 0, 2 * s, 2 * s, false},
		{"its own time is over", 5 * s, time.Hour, 2 * s, 3 * s, true},
		{"the time of the durable is left", 0, 5 * s, 2 * s, 2 * s, false},
		{"the time of the durable is over", time.Hour, 5 * s, 2 * s, 3 * s, true},
		{"the longest time", math.MaxInt64, 0, s, s, false},
		{"it arrives too late", s, 0, 2 * s, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var b message.Builder
			if err := b.Add(&message.Message{TTL: c.own}); err != nil {
				t.Fatal(err)
			}
			k, err := newChunk(nil, nil, &perdurepb.SubscribeResponse{Batch: b.AppendTo(nil, message.Options{}), Delivery: &perdurepb.Delivery{
				Ids: []uint64{1, 1}, Lifetime: &perdurepb.Lifetime{Age: int64(c.age), MessageTtl: int64(c.durable)},
			}})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(c.waited)
			if d, _ := k.pop(); d.expired() != c.want {
				t.Errorf("%s: expired is %v", c.name, !c.want)
			}
		})
	}
}
