package dispatch

import "testing"

// The messages have 30 s. The stream waits from 10 s to 50 s, and its relay from 40 s to 60 s.
func TestNoDeliveryFailsWhileItsStreamWaits(t *testing.T) {
	const second = 1e9
	for _, lease := range []bool{false, true} {
		d, clock := New(Shared, &stretch{low: 1, high: 1, batch: 1, bytes: 10}), new(Clock)
		d.Follow(Rules{Timeout: 30 * second})
		attach := d.Attach
		if lease {
			attach = d.AttachTake
		}
		err := attach(1, Credit{1, 10})
		if err != nil {
			t.Fatal(err)
		}
		d.SetClock(1, clock)
		d.Next(0, nil)
		if lease {
			d.Lend(1)
			d.Start(1, Range{1, 1}, 0, 30*second)
		}
		waits := map[int64]bool{10: true, 40: true, 50: false, 60: false}
		now := int64(0)
		for d.Overdue(nil) == nil && now < 200 {
			now++
			begins, changes := waits[now]
			if changes {
				clock.Wait(begins, now*second)
			}
			if d.Deadline() <= now*second {
				d.Next(now*second, nil)
			}
		}
		if now != 80 {
			t.Errorf("lease=%v: the delivery fails after %d s, want 80", lease, now)
		}
	}
}
