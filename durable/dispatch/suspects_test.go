package dispatch

import "testing"

// The trials have used up their time, and then a client is lost with its messages. The suspects go on trial again,
// whether or not these deliveries count as failed.
func TestALostClientRenewsTheTrials(t *testing.T) {
	const patience = 1000 * DelayStep
	for name, failed := range map[string]bool{"failed": true, "suspected": false} {
		t.Run(name, func(t *testing.T) {
			rec := newRecord()
			rec.publish(3, 30, nil)
			rec.raise(3)
			d := New(Shared, rec)
			d.Follow(Rules{Patience: patience})
			d.LimitDeliveries(10)
			attach := func(sub uint64) {
				t.Helper()
				if err := d.Attach(sub, Credit{100, 1000}); err != nil {
					t.Fatal(err)
				}
			}
			holds := func(sub uint64, now int64, want uint64) {
				t.Helper()
				d.Next(now, nil)
				if got := d.Unacked(sub); got != want {
					t.Fatalf("subscriber %d holds %d messages, want %d", sub, got, want)
				}
			}
			for range firstTried {
				attach(1)
				holds(1, 1, 3)
				d.Suspect(1)
				d.Detach(1, nil)
			}
			attach(2)
			holds(2, 1, 1)
			holds(2, 1+patience, 3)
			if !failed {
				d.Suspect(2)
			}
			d.Detach(2, nil)

			attach(3)
			holds(3, 2*patience, 1)
			holds(3, 3*patience-1, 1) // the trial has its whole time
			holds(3, 4*patience, 3)
		})
	}
}
