package store

import (
	"encoding/binary"
	"fmt"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A message can have a time to live, and a time before which it is not delivered. The store has a
// calendar of each. Messages that wait for their time are pending like others; only the
// dispatchers skip them. A durable has one more calendar, of messages whose delivery failed.

// waits are messages that may not be delivered before a time.
type waits struct {
	durable.Calendar
	set durable.Set // the same ids; not saved
}

// add makes ids wait, and returns until when.
func (w *waits) add(at int64, first, last message.ID) int64 {
	w.set.Add(first, last)
	return w.Add(at, first, last)
}

// LoadPage implements [extension].
func (w *waits) LoadPage(page uint64, value []byte) error {
	var one durable.Calendar
	if err := one.LoadPage(page, value); err != nil {
		return err
	}
	one.Each(func(r durable.Run) { w.set.Add(r.First, r.Last) })
	return w.Calendar.LoadPage(page, value)
}

// keep removes the ids that are not in p.
func (w *waits) keep(p *durable.Pending) {
	w.Keep(p)
	w.set = durable.Set{}
	w.Each(func(r durable.Run) { w.set.Add(r.First, r.Last) })
}

// sweep removes ids that are not needed, if there are many.
func (w *waits) sweep(needed func(durable.Run) bool) {
	if w.Crowded() {
		w.Sweep(func(r durable.Run) bool {
			if needed(r) {
				return true
			}
			w.set.Delete(r.First, r.Last)
			return false
		})
	}
}

// next returns the first of the ids from first on that does not wait, and how many follow that do
// not either. There are n ids. If all of them wait, it returns the id after them and 0.
func (w *waits) next(first message.ID, n uint64) (message.ID, uint64) {
	for w.set.Len() > 0 && n > 0 {
		at, waiting, ok := w.set.NextRun(first)
		if !ok || uint64(at-first) >= n {
			break
		}
		if at > first {
			return first, uint64(at - first)
		}
		waiting = min(waiting, n)
		first, n = first+message.ID(waiting), n-waiting
	}
	return first, n
}

// NextDue returns the first pending message from from to until that may be delivered now, and how
// many follow it without a gap. If there is none, it returns the id at which to continue. It passes
// over each run of waiting messages on its way, so keep until low.
func (v Durable) NextDue(from, until message.ID) (first message.ID, n uint64, ok bool) {
	for d := v.d; ; from = first {
		if first, n, ok = d.pending.NextRun(from); !ok || first > until {
			return from, 0, false
		}
		if d.store.ext != nil {
			first, n = d.store.ext.delayed.next(first, n)
		}
		if d.ext != nil && n > 0 {
			first, n = d.ext.held.next(first, n)
		}
		if n > 0 && first <= until {
			return first, n, true
		}
	}
}

// control notes times to live and times of delivery of the messages of a batch, which is stored
// now.
func (m *Machine) control(s *storeState, b message.Batch, first message.ID) {
	m.timed(s)
	var ttl, at int64
	from := 0
	for i := 0; i <= b.Count(); i++ {
		var t, a int64
		if i < b.Count() {
			if t, a, _ = b.Control(i); t == ttl && a == at {
				continue
			}
		}
		if i > from {
			m.schedule(s, ttl, at, first+message.ID(from), first+message.ID(i-1))
		}
		ttl, at, from = t, a, i
	}
}

// schedule notes times for a run of messages that were stored now.
func (m *Machine) schedule(s *storeState, ttl, at int64, first, last message.ID) {
	x := s.ext
	if ttl > 0 && ttl < maxTTL {
		m.alarm(s, x.expiry.Add(m.now(s)+ttl, first, last))
		if x.expiry.Crowded() {
			x.expiry.Sweep(s.index.mayHave)
		}
	}
	if at > m.time {
		m.alarmAt(x.delayed.add(at, first, last))
		x.delayed.sweep(s.index.mayHave)
	}
}

// maxTTL is 100 years. A longer time to live is none.
const maxTTL = 100 * 365 * 24 * 3600e9

// mayHave reports whether the index may have one of these messages. It looks at whole pages only,
// so that it is cheap, and does not depend on which of them are open.
func (x *index) mayHave(r durable.Run) bool {
	page := x.pageOf(r.First)
	return page < len(x.pages) && x.pages[page].begin() <= r.Last
}

// begin returns the id of the first message of the page.
func (p *indexPage) begin() message.ID {
	if p.batches == nil {
		return p.head()
	}
	return p.batches[0].first
}

// applyCalendars deletes the expired messages of s, and releases the delayed ones that are due. It
// sets the next alarms.
func (m *Machine) applyCalendars(s *storeState, work *int) error {
	x := s.ext
	runs := x.expiry.Take(m.now(s), max(0, *work), nil)
	*work -= len(runs)
	for _, d := range m.concerned(s, runs) {
		for _, r := range runs {
			if _, err := m.drop(d, r.First, r.Last, Expired); err != nil {
				return err
			}
		}
	}
	runs = x.delayed.Take(m.time, max(0, *work), runs[:0])
	*work -= len(runs)
	for _, r := range runs {
		x.delayed.set.Delete(r.First, r.Last)
	}
	for _, d := range m.concerned(s, runs) {
		for _, r := range runs {
			d.sortOut(Range(r), m.time)
			m.events.ripe(d, Range(r))
		}
	}
	if at, ok := x.expiry.Next(); ok {
		m.alarm(s, at)
	}
	if at, ok := x.delayed.Next(); ok {
		m.alarmAt(at)
	}
	return nil
}

// concerned returns the durables of s, if there are runs.
func (m *Machine) concerned(s *storeState, runs []durable.Run) []*durableState {
	if len(runs) == 0 {
		return nil
	}
	return m.durablesOf(s)
}

// endHolds releases the held messages of d whose time has come, and sets the next alarm.
func (m *Machine) endHolds(d *durableState, work *int) {
	w := &d.ext.held
	runs := w.Take(m.now(d.store), max(0, *work), nil)
	*work -= len(runs)
	for _, r := range runs {
		w.set.Delete(r.First, r.Last)
		d.sortOut(Range(r), m.time)
		m.events.ripe(d, Range(r))
	}
	if at, ok := w.Next(); ok {
		m.alarm(d.store, at)
	}
}

// AppendHold appends a Hold: deliveries of ranges have failed, and the messages may be delivered
// again after a delay in nanoseconds, or after the back-off of the durable if that is longer.
func AppendHold(dst []byte, durable uint64, delay int64, ranges []Range) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(append(dst, kindHold), durable)
	return appendRanges(le.AppendUint64(dst, uint64(delay)), ranges)
}

// holdHeader is the length of a Hold without its ranges.
const holdHeader = 1 + 8 + 8

// applyHold applies a Hold. It skips messages that are not pending.
func (m *Machine) applyHold(c []byte) Result {
	if len(c) < holdHeader || !ranges(c[holdHeader:]).valid() {
		return invalid("hold is cut off or has a bad range")
	}
	id, delay := binary.LittleEndian.Uint64(c[1:]), int64(binary.LittleEndian.Uint64(c[9:]))
	d := m.byID[id]
	switch {
	case d == nil:
		return noDurable(id)
	case delay < 0 || delay > maxTTL:
		return invalid(fmt.Sprintf("a delay of %d ns", delay))
	}
	m.timed(d.store)
	w := &d.extend().held
	for r := ranges(c[holdHeader:]); len(r) > 0; r = r[rangeLen:] {
		at := r.first()
		d.pending.Runs(at.First, at.Last, func(id message.ID, n uint64) bool {
			for k := range message.ID(n) {
				d.counts.Add(id + k)
				wait := max(delay, d.backoff(d.counts.Get(id+k)))
				if wait > 0 && !w.set.Contains(id+k) { // one that waits was not delivered again
					m.alarm(d.store, w.add(m.now(d.store)+wait, id+k, id+k))
					d.unsort(id+k, id+k)
				}
			}
			return true
		})
	}
	w.sweep(func(r durable.Run) bool { return d.pending.Overlaps(r.First, r.Last) })
	return Result{Durable: id}
}

// backoff returns how long a message waits after so many failed deliveries.
func (d *durableState) backoff(failed uint32) int64 {
	list := d.rules.GetBackoff()
	if len(list) == 0 || failed == 0 {
		return 0
	}
	return list[min(int(failed), len(list))-1]
}
