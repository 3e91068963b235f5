package dispatch

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/perdure/perdure/message"
)

func TestReasonsAgainstAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var r Reasons
		want := map[message.ID]string{}
		for range 30 {
			first, text := message.ID(1+rng.IntN(50)), strings.Repeat("x", rng.IntN(3))
			run := Range{First: first, Last: first + message.ID(rng.IntN(6))}
			r.Set(run, text)
			for id := run.First; id <= run.Last; id++ {
				want[id] = text
			}
			for id := range message.ID(60) {
				text, there := want[id]
				if got, ok := r.Of(id); got != text || ok != there || r.bytes != bytesOf(r.runs) {
					t.Fatalf("message %d has %q, %v; want %q, %v; list %+v", id, got, ok, text, there, r)
				}
			}
		}
	}
}

func TestMessagesBeyondTheRoomStayRejected(t *testing.T) {
	const longReason = 1024
	var r Reasons
	long := strings.Repeat("x", longReason)
	const last = 2 * reasonsRoom / longReason
	for id := message.ID(1); id <= last; id++ {
		r.Set(Range{First: id, Last: id}, long[id%2:])
	}
	if text, ok := r.Of(last); text != "" || !ok || r.bytes > reasonsRoom+2*longReason {
		t.Fatalf("the last message has %d bytes, %v; all have %d", len(text), ok, r.bytes)
	}
}
