package store

import (
	"testing"
	"time"
)

func TestLifetime(t *testing.T) {
	r := newReplayRig(t, LevelRewind, noRules)
	r.publish(1)
	if l, ok := r.m.Lifetime(10, 21); ok {
		t.Errorf("a message without a time to live has %+v", l)
	}
	r = newReplayRig(t, LevelRewind, livesAMinute)
	r.publish(1)
	r.pass(10 * time.Second)
	if l, ok := r.m.Lifetime(10, 21); !ok || l.TTL != int64(time.Minute) || time.Duration(l.Age).Round(time.Second) != 10*time.Second {
		t.Errorf("after 10 s: %+v, %v", l, ok)
	}
	r.rewindTo(1)
	if l, _ := r.m.Lifetime(10, 1); l.TTL != 0 {
		t.Errorf("the client would let a replayed message expire: %+v", l)
	}
}
