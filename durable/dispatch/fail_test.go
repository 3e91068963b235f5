package dispatch

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

// A message whose deliveries have failed too often is parked, and holds up no other message. A
// new leader parks it before anybody gets it.
func TestFailedMessagesAreParked(t *testing.T) {
	for _, kind := range []Kind{Standard, Shared} {
		rec := newRecord()
		rec.publish(5, 50, nil)
		rec.raise(5)
		d := New(kind, rec)
		d.LimitDeliveries(2)
		if err := d.Attach(1, Credit{100, 1000}); err != nil {
			t.Fatal(err)
		}
		handed := func(d *Dispatcher) (ids []message.ID) {
			for _, x := range d.Next(1, nil) {
				for _, s := range x.Spans {
					for id := s.First; id <= s.Last; id++ {
						ids = append(ids, id)
					}
				}
			}
			return ids
		}
		handed(d)
		d.Nack(1, 2, 2, 0, nil) // the record counts this delivery later
		if ids := handed(d); !slices.Equal(ids, []message.ID{2}) {
			t.Fatalf("after one failed delivery: %v", ids)
		}
		rec.release(2, 2)
		d.Released(2, 2)
		d.Nack(1, 2, 2, 5*DelayStep, nil)
		d.Reject(1, 4, 4, nil)
		if ids := handed(d); len(ids) > 0 || d.Failures() != 2 || d.Deadline() != 0 {
			t.Fatalf("%v are handed out, %d are parked", ids, d.Failures())
		}
		want := []Span{{First: 2, Last: 2, Ended: 1}, {First: 4, Last: 4, Ended: 1}}
		if got := d.Parked(0, 10, nil); !slices.Equal(got, want) {
			t.Fatalf("parked: %v", got)
		}
		rec.release(2, 2)
		d.Released(2, 2)

		next := New(kind, rec)
		next.LimitDeliveries(2)
		if got := next.Parked(0, 10, nil); !slices.Equal(got, []Span{{First: 2, Last: 2}}) {
			t.Fatalf("the next leader parks %v", got)
		}
		if err := next.Attach(1, Credit{100, 1000}); err != nil {
			t.Fatal(err)
		}
		if ids := handed(next); !slices.Equal(ids, []message.ID{1, 3, 4, 5}) {
			t.Fatalf("the next leader hands out %v", ids)
		}
		if err := next.check(); err != nil {
			t.Fatal(err)
		}
		next.Unpark(2, 2)
		if ids := handed(next); !slices.Equal(ids, []message.ID{2}) {
			t.Fatalf("unparked: %v", ids)
		}
	}
}
