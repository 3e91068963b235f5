package dispatch

import (
	"testing"

	"github.com/perdure/perdure/message"
)

// newWaiting has n messages that wait for their time, with a gap after each.
func newWaiting(t *testing.T, n message.ID) *backlog {
	b := newBacklog(t, 2*n, nil)
	b.due.Delete(1, 2*n)
	for id := range n {
		b.pending.Delete(2*id+2, 2*id+2)
	}
	return b
}

// Messages become due one after the other, and many behind them still wait.
func TestDueMessageLooksOnlyAtItself(t *testing.T) {
	const n, due = 5000, 200
	b := newWaiting(t, n)
	for id := range message.ID(due) {
		b.ripen(2*id+1, 2*id+1)
		b.run(b.ack)
	}
	if b.pending.Len() != n-due || b.looked > n+4*due {
		t.Errorf("%d messages are left, and %d were looked at", b.pending.Len(), b.looked)
	}
}

// A subscriber has no credit for the last message below the watermark. All messages above it wait.
func TestWatermarkPassesWaitingMessagesOnce(t *testing.T) {
	const n = 5000
	b := newWaiting(t, n)
	b.watermark = 1
	b.d.Pause(1, true)
	b.ripen(1, 1)
	for range 200 {
		b.d.Next(1, nil)
		if w, ok := b.d.WantWatermark(); ok {
			t.Fatalf("it wants the watermark %d", w)
		}
	}
	if b.looked > 2*n {
		t.Errorf("%d messages were looked at", b.looked)
	}
	b.ripen(2*n-1, 2*n-1)
	if w, _ := b.d.WantWatermark(); w < 2*n-1 {
		t.Errorf("it wants the watermark %d", w)
	}
}
