package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A message can have a time to live, and a time before which it is not delivered. The store has a
// calendar of each, and one of delays. Messages that wait for their time are pending like others; only the
// dispatchers skip them. A durable has one more calendar, of messages whose delivery failed.

// BriefTTL is the longest time to live that ends without the grain of alarms, in nanoseconds. For longer ones, the delay
// matters less than the number of runs and Advances.
const BriefTTL = 10e9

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
	one.Each(func(r Range) { w.set.Add(r.First, r.Last) })
	return w.Calendar.LoadPage(page, value)
}

// keep removes the ids that are not in p.
func (w *waits) keep(p *durable.Pending) {
	w.Keep(p)
	w.set = durable.Set{}
	w.Each(func(r Range) { w.set.Add(r.First, r.Last) })
}

// sweep removes ids that are not needed, if there are many.
func (w *waits) sweep(needed func(Range) bool) {
	if w.Crowded() {
		w.Sweep(func(r Range) bool {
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
	return v.d.nextDue(v.d.open(), from, until)
}

// nextDue is NextDue among some open messages of d.
func (d *durableState) nextDue(among *durable.Pending, from, until message.ID) (first message.ID, n uint64, ok bool) {
	for ; ; from = first {
		if first, n, ok = among.NextRun(from); !ok || first > until {
			return from, 0, false
		}
		if x := d.store.ext; x != nil {
			first, n = x.delayed.next(x.timed.next(first, n))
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
// now. The command has so many messages before the batch.
func (m *Machine) control(s *storeState, b message.Batch, first message.ID, before int) {
	m.timed(s)
	var run times
	from := 0
	for i := 0; i <= b.Count(); i++ {
		var t times
		if i < b.Count() {
			if t.ttl, t.at, _ = b.Control(i); m.scratch.delays.has(before + i) {
				t.at, t.delay = 0, m.scratch.delays.until(t.at)
			}
			if t == run {
				continue
			}
		}
		if i > from {
			m.schedule(s, run, first+message.ID(from), first+message.ID(i-1))
		}
		run, from = t, i
	}
}

// times are the time to live, the delivery time and the delay of a message. Each may be 0.
type times struct{ ttl, at, delay int64 }

// schedule notes times for a run of messages that were stored now.
func (m *Machine) schedule(s *storeState, t times, first, last message.ID) {
	x := s.ext
	if t.ttl > 0 && t.ttl <= BriefTTL && m.level >= LevelFineExpiry {
		m.alarmSharp(s, x.expiry.AppendFine(m.now(s)+t.ttl, first, last))
	} else if t.ttl > 0 && t.ttl < maxTTL {
		m.alarm(s, m.note(&x.expiry, m.now(s)+t.ttl, first, last))
		if m.level < LevelCalendar && x.expiry.Crowded() {
			x.expiry.Sweep(s.index.mayHave)
		}
	}
	if t.at > m.time {
		x.timed.set.Add(first, last)
		m.alarmAt(m.note(&x.timed.Calendar, t.at, first, last))
		if m.level < LevelCalendar {
			x.timed.sweep(s.index.mayHave)
		}
	}
	if t.delay > 0 {
		x.delayed.set.Add(first, last)
		m.alarm(s, m.note(&x.delayed.Calendar, m.now(s)+t.delay, first, last))
	}
}

// note puts the newest messages of a store into one of its calendars, and returns their time there.
func (m *Machine) note(c *durable.Calendar, at int64, first, last message.ID) int64 {
	if m.level >= LevelCalendar {
		return c.Append(at, first, last)
	}
	return c.Add(at, first, last)
}

// sweep removes the sheets of calendars whose last messages were in dead batches with the ids of r.
func (s *storeState) sweep(r Range) {
	if s.ext == nil {
		return
	}
	s.ext.expiry.Discard(r, s.index.has)
	for _, w := range [...]*waits{&s.ext.timed, &s.ext.delayed} {
		w.Discard(r, func(sheet Range) bool {
			if s.index.has(sheet) {
				return true
			}
			w.set.Delete(sheet.First, sheet.Last)
			return false
		})
	}
}

// has reports whether a batch of the index has one of these ids.
func (x *index) has(r Range) bool {
	page, at, _ := x.find(r.First)
	return page < len(x.pages) && x.pages[page].batches[at].first <= r.Last
}

// maxTTL is 100 years. A longer time to live is none.
const maxTTL = 100 * 365 * 24 * 3600e9

// mayHave reports whether the index may have one of these messages. It looks at whole pages only,
// so that it is cheap, and does not depend on which of them are open.
func (x *index) mayHave(r Range) bool {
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
func (m *Machine) applyCalendars(s *storeState, work *budget) error {
	x := s.ext
	err := m.share(s, m.takeExpired(s, work), func(d *durableState, r Range) error {
		return m.shed(d, r.First, r.Last, Expired)
	})
	if err != nil {
		return err
	}
	m.ripen(s, &x.timed, m.time, work)
	m.ripen(s, &x.delayed, m.now(s), work)
	if at, ok := x.expiry.Next(); ok && m.level >= LevelFineExpiry {
		m.alarmSharp(s, at) // the calendar has a grain of its own
	} else if ok {
		m.alarm(s, at)
	}
	if at, ok := x.timed.Next(); ok {
		m.alarmAt(at)
	}
	if at, ok := x.delayed.Next(); ok {
		m.alarm(s, at)
	}
	return nil
}

// ripen releases the messages of s whose wait has ended.
func (m *Machine) ripen(s *storeState, w *waits, now int64, work *budget) {
	runs := m.takeDue(s, &w.Calendar, now, work)
	for _, r := range runs {
		w.set.Delete(r.First, r.Last)
	}
	_ = m.share(s, runs, func(d *durableState, r Range) error { // which cannot fail
		m.noteRipe(d, r)
		d.sortOut(r, m.time)
		m.events.ripe(d, r)
		return nil
	})
}

// takeDue removes the runs whose time has come from a calendar of s, as far as the work allows.
func (m *Machine) takeDue(s *storeState, c *durable.Calendar, now int64, work *budget) (runs []Range) {
	for n := 0; work.left(); n++ {
		if runs = c.Take(now, 1, runs); len(runs) == n {
			break
		}
		work.spend(len(s.unmatched)/4 + len(s.keyed)*int(min(runs[n].Last-runs[n].First+1, expireWork)))
	}
	return runs
}

// takeExpired is takeDue for the times to live. From [LevelPieces] on, it counts what each run costs, and takes a long run in parts.
func (m *Machine) takeExpired(s *storeState, work *budget) (runs []Range) {
	c, e := &s.ext.expiry, work.expiry
	if e == nil {
		return m.takeDue(s, c, m.now(s), work)
	}
	for work.mayExpire() {
		r, ok := c.TakePart(m.now(s), m.stride())
		if !ok {
			break
		}
		work.spend(0)
		for from := r.First; from <= r.Last; {
			from = e.visit(&s.index, Range{from, r.Last}, max(1, len(s.unmatched))) + 1
		}
		if len(s.slots) > len(s.vacant) { // with matchers, each message may be a run of its own
			e.steps -= searchWork * int(r.Last-r.First)
		}
		for _, d := range s.keyed {
			e.steps -= 1 + keyWork*int(d.pending.Count(r.First, r.Last))
		}
		if n := len(runs); n > 0 && runs[n-1].Last+1 == r.First {
			runs[n-1].Last = r.Last
		} else {
			runs = append(runs, r)
		}
	}
	return runs
}

// share calls do for each durable of s with each of the runs in which it has a pending message, in the
// order of durables and runs. A durable without such messages costs little, however many runs there are.
func (m *Machine) share(s *storeState, runs []Range, do func(*durableState, Range) error) error {
	if len(runs) == 0 {
		return nil
	}
	byID := make([]int, len(runs)) // positions in runs, which are disjoint
	for i := range byID {
		byID[i] = i
	}
	slices.SortFunc(byID, func(a, b int) int { return cmp.Compare(runs[a].First, runs[b].First) })
	var hits []int
	for _, d := range m.durablesOf(s) {
		hits = hits[:0]
		for rest := byID; len(rest) > 0; {
			id, _, ok := d.pending.NextRun(runs[rest[0]].First)
			if !ok {
				break
			}
			if id <= runs[rest[0]].Last {
				hits, rest = append(hits, rest[0]), rest[1:]
			} else {
				rest = rest[max(1, sort.Search(len(rest), func(i int) bool { return runs[rest[i]].Last >= id })):]
			}
		}
		slices.Sort(hits)
		for _, i := range hits {
			if err := do(d, runs[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// endHolds releases the held messages of d whose time has come, and sets the next alarm.
func (m *Machine) endHolds(d *durableState, work *budget) {
	w := &d.ext.held
	runs := w.Take(m.now(d.store), work.steps(), nil)
	work.runs += len(runs)
	for _, r := range runs {
		w.set.Delete(r.First, r.Last)
		d.sortOut(r, m.time)
		m.events.ripe(d, r)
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
	w.sweep(func(r Range) bool { return d.pending.Overlaps(r.First, r.Last) })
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
