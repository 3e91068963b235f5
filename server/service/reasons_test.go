package service

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/perdure/perdure/message"
)

func TestReasonsAgainstAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var r reasons
		want := map[message.ID]string{}
		for range 30 {
			first, text := message.ID(1+rng.IntN(50)), strings.Repeat("x", rng.IntN(3))
			run := Range{First: first, Last: first + message.ID(rng.IntN(6))}
			r.set(run, text)
			for id := run.First; id <= run.Last; id++ {
				want[id] = text
			}
			for id := range message.ID(60) {
				text, there := want[id]
				if got, ok := r.of(id); got != text || ok != there || r.bytes != bytesOf(r.runs) {
					t.Fatalf("message %d has %q, %v; want %q, %v; list %+v", id, got, ok, text, there, r)
				}
			}
		}
	}
}

func TestMessagesBeyondTheRoomStayRejected(t *testing.T) {
	var r reasons
	long := strings.Repeat("x", MaxReason)
	const last = 2 * reasonsRoom / MaxReason
	for id := message.ID(1); id <= last; id++ {
		r.set(Range{First: id, Last: id}, long[id%2:])
	}
	if text, ok := r.of(last); text != "" || !ok || r.bytes > reasonsRoom+2*MaxReason {
		t.Fatalf("the last message has %d bytes, %v; all have %d", len(text), ok, r.bytes)
	}
}
