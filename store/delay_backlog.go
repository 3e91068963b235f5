package store

import (
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// dueSet has the pending messages of a durable that do not wait for their time, by when they became
// due. So reports need not search among the waiting ones. It is not part of the state: no page, hash
// or result depends on it. A durable has one from the first waiting message of its store until
// nothing is pending and nothing waits.
type dueSet struct {
	// cohorts are disjoint and ascend by time. The first has the time 0: its messages are due since
	// they were published. After a restart, it has all that are due. No other one is empty.
	cohorts []*cohort
}

// cohort has messages that became due at about the same time.
type cohort struct {
	since int64 // T
	ids   durable.Set
}

// A cohort takes the messages of cohortSpan nanoseconds, or of 1/cohortShare of the time for which
// the oldest one has been due. So a backlog of a year has fewer than 64 cohorts.
const (
	cohortSpan  = 1e9
	cohortShare = 4
)

// at returns the cohort for messages that become due at a time.
func (s *dueSet) at(time int64) *cohort {
	if time == 0 {
		return s.cohorts[0]
	}
	last := s.cohorts[len(s.cohorts)-1]
	if len(s.cohorts) == 1 || time-last.since >= max(cohortSpan, (time-s.cohorts[1].since)/cohortShare) {
		last = &cohort{since: time}
		s.cohorts = append(s.cohorts, last)
	}
	return last
}

// add adds those ids of r that are in no cohort yet, beginning the search at cohort from.
func (s *dueSet) add(r Range, from int, time int64) {
	if from == len(s.cohorts) {
		s.at(time).ids.Add(r.First, r.Last)
		return
	}
	outside(&s.cohorts[from].ids, r, func(r Range) { s.add(r, from+1, time) })
}

// mayWait reports whether a message of d may wait for its time.
func (d *durableState) mayWait() bool {
	x := d.store.ext
	return x != nil && x.timed.set.Len()+x.delayed.set.Len() > 0 || d.ext != nil && d.ext.held.set.Len() > 0
}

// sortAll gives d a dueSet, if it needs one and has none.
func (d *durableState) sortAll() {
	if d.due == nil && d.mayWait() && !d.internal() && !d.options.Kind.Keyed() {
		d.due = &dueSet{cohorts: []*cohort{{}}}
		d.sortOut(Range{0, d.pending.Last()}, 0)
	}
}

// sortOut notes which messages of r are due, after they became pending or their time came. time is
// T, or 0 if they count from when they were published.
func (d *durableState) sortOut(r Range, time int64) {
	if d.due == nil {
		d.sortAll()
		return
	}
	x, held := d.store.extensions(), &d.extensions().held.set
	d.pending.Runs(r.First, r.Last, func(first message.ID, n uint64) bool {
		outside(&x.timed.set, Range{first, first + message.ID(n-1)}, func(r Range) {
			outside(&x.delayed.set, r, func(r Range) {
				outside(held, r, func(r Range) { d.due.add(r, 0, time) })
			})
		})
		return true
	})
}

// outside yields the parts of r that are not in a set.
func outside(set *durable.Set, r Range, yield func(Range)) {
	for r.First <= r.Last {
		id, n, ok := set.NextRun(r.First)
		if !ok || id > r.Last {
			break
		}
		if id > r.First {
			yield(Range{r.First, id - 1})
		}
		r.First = id + message.ID(n)
	}
	if r.First <= r.Last {
		yield(r)
	}
}

// unsort notes that the messages from first to last are not due any more: they wait, or have left d.
func (d *durableState) unsort(first, last message.ID) {
	switch {
	case d.due == nil:
		d.sortAll()
	case d.pending.Len() == 0 && !d.mayWait():
		d.due = nil
	default:
		d.due.cohorts = slices.DeleteFunc(d.due.cohorts, func(c *cohort) bool {
			c.ids.Delete(first, last)
			return c.since != 0 && c.ids.Len() == 0
		})
	}
}

// Backlog tells the pending messages of a durable that are due from those that wait for their time.
type Backlog struct {
	Delayed uint64 // messages that wait for their delivery time, a back-off or the delay of a nack
	// The message that has been due for the longest time is one of these two. Each may be 0.
	First message.ID // the first of those that are due since they were published
	Since int64      // T at which the first of the others became due
}

// Backlog describes the pending messages. Its cost does not depend on their number, except for the
// first call after the state was loaded. Last-value and map durables have no backlog.
func (v Durable) Backlog() Backlog {
	d := v.d
	if d.options.Kind.Keyed() || d.pending.Len() == 0 {
		return Backlog{}
	}
	if d.sortAll(); d.due == nil {
		return Backlog{First: d.pending.Floor()}
	}
	b := Backlog{Delayed: d.pending.Len(), First: d.due.cohorts[0].ids.Floor()}
	for _, c := range d.due.cohorts {
		b.Delayed -= c.ids.Len()
	}
	if len(d.due.cohorts) > 1 {
		b.Since = d.due.cohorts[1].since
	}
	return b
}
