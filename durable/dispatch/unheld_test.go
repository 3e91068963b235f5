package dispatch

import (
	"slices"
	"testing"
)

// A move or a purge takes only unheld messages. An acknowledged message is not among them, although it is still pending.
func TestUnheldLeavesOutHeldAndAcknowledgedMessages(t *testing.T) {
	rec := newRecord()
	rec.publish(8, 80, nil)
	rec.raise(8)
	d := New(Shared, rec)
	if err := d.Attach(1, Credit{6, 1000}); err != nil {
		t.Fatal(err)
	}
	d.Next(1, nil)
	d.Nack(1, 1, 1, 0, nil)
	d.Ack(1, 2, 3, nil)
	d.Nack(1, 4, 4, 5*DelayStep, nil)
	d.Reject(1, 5, 5, nil) // the subscriber still holds 6
	for asked, want := range map[Range][]Range{
		{1, 8}: {{1, 1}, {4, 5}, {7, 8}},
		{2, 2}: nil,
		{3, 6}: {{4, 5}},
		{6, 7}: {{7, 7}},
	} {
		if got := d.Unheld(asked.First, asked.Last, nil); !slices.Equal(got, want) {
			t.Errorf("of %v, %v are unheld, want %v", asked, got, want)
		}
	}
}
