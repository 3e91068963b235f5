package messaging

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/server/fault"
)

func TestBadSteersAreRefused(t *testing.T) {
	pool := func(streams ...uint64) *perdurepb.Steer {
		return &perdurepb.Steer{Pool: &perdurepb.PoolState{Streams: streams}}
	}
	for name, c := range map[string]struct {
		stream *subscribeStream
		steer  *perdurepb.Steer
	}{
		"a high shift":     {&subscribeStream{}, &perdurepb.Steer{Shift: maxShift + 1}},
		"a low shift":      {&subscribeStream{}, &perdurepb.Steer{Shift: -maxShift - 1}},
		"credit before it": {&subscribeStream{}, pool(1)},
		"a late pool":      {&subscribeStream{idle: true, steered: true}, pool(1)},
		"disorder":         {&subscribeStream{idle: true}, pool(2, 1)},
		"too many streams": {&subscribeStream{idle: true}, pool(make([]uint64, dispatch.MaxPoolStreams+1)...)},
	} {
		if _, err := c.stream.steer(t.Context(), c.steer); err == nil || fault.Of(err).Reason != perdurepb.Reason_REASON_INVALID_ARGUMENT {
			t.Errorf("%s: %v", name, err)
		}
	}
}
