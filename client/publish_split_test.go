package client

import (
	"slices"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// A publisher splits a batch that is too large for a full store. Each part must tell the server which of its own messages have a delay.
func TestThePartsOfABatchKeepItsDelays(t *testing.T) {
	const count = 24
	want := []int{1, 6, 11, 12, 21}
	var builder message.Builder
	var delayed []int
	for i := range count {
		var m message.Message
		if slices.Contains(want, i) {
			m.DeliverAfter = time.Minute
		}
		if err := addMessage(&builder, &delayed, &m); err != nil {
			t.Fatal(err)
		}
	}
	whole := newBatch()
	whole.divisible = true
	whole.encode(&builder, delayed, message.CompressNone, nil)
	whole.schedule(origin{cluster: 1e18, heard: time.Now()})
	p := &Publisher{}
	p.mu.win = newWindow(8, 1<<20)
	p.mu.win.push(whole)
	p.keepWithin(count, 0)

	var got, sizes []int
	for before := 0; p.mu.win.waiting(); {
		part, _, _ := p.mu.win.take()
		var request perdurepb.PublishRequest
		part.mark(&request)
		for i := range 8 * len(request.DelayMarks) {
			if request.DelayMarks[i/8]&(1<<(i%8)) != 0 {
				got = append(got, before+i)
			}
		}
		sizes = append(sizes, part.count)
		before += part.count
	}
	if !slices.Equal(sizes, []int{6, 6, 12}) {
		t.Errorf("the parts have %v messages, want 6, 6 and 12", sizes)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the parts mark the messages %v, want %v", got, want)
	}
}
