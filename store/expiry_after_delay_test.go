package store

import (
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

// waitingRig has a durable whose messages live for a minute. 21 and 24 are due at once, 22 after 30 s, and 23 after 100 s.
func waitingRig(t *testing.T, level Level) *replayRig {
	r := newReplayRig(t, level, livesAMinute)
	in := func(d time.Duration) *message.Message { return &message.Message{DeliverAt: time.Unix(0, r.now).Add(d)} }
	batch := timedBatch(t, &message.Message{}, in(30*time.Second), in(100*time.Second), &message.Message{})
	r.want(OK, append(AppendPublishMoreHeader(nil, 1, 0, 0, 1), batch...))
	return r
}

// after lets time pass, and continues on a restarted machine.
func (r *replayRig) after(seconds int) {
	r.t.Helper()
	for range seconds {
		r.pass(time.Second)
	}
	restarted := r.restarted()
	if restarted.Hash() != r.m.Hash() {
		r.t.Fatal("the restarted machine has another state")
	}
	r.m = restarted
	r.want(OK, AppendAdvance(nil, nil))
}

func TestMessageTTLCountsFromTheDeliveryTime(t *testing.T) {
	r := waitingRig(t, LevelDeliverable)
	r.after(62)
	r.wantPending(10, Range{22, 23})
	if l, _ := r.m.Lifetime(10, 22); l.TTL != 0 {
		t.Errorf("the client would let the message expire: %+v", l)
	}
	r.after(26)
	r.wantPending(10, Range{22, 23})
	r.after(4)
	r.wantPending(10, Range{23, 23})
	r.after(66)
	r.wantPending(10, Range{23, 23})
	r.after(4)
	r.wantPending(10)
}

func TestMessageTTLCountsFromThePublishBelowTheLevel(t *testing.T) {
	r := waitingRig(t, LevelDeliverable-1)
	r.after(62)
	r.wantPending(10)
}

func TestReplayedMessagesExpireBehindASkippedOne(t *testing.T) {
	r := waitingRig(t, LevelDeliverable)
	r.after(62)
	r.rewindTo(1)
	r.replay(100, func(message.ID) bool { return true })
	r.after(58)
	r.wantPending(10, Range{1, 24})
	r.after(4)
	r.wantPending(10, Range{23, 23})
}
