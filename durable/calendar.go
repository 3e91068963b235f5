package durable

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

	"github.com/perdure/perdure/message"
)

// CalendarStep is the grain of a [Calendar], in nanoseconds. Without one, messages that are
// published one after the other with the same time to live would each have their own time.
const CalendarStep = 250_000_000

// minCrowd is the least number of runs at which a calendar is swept.
const minCrowd = 4096

// Calendar says when something happens to ids: times, each with runs of ids. Ids leave it when
// their time has come. An id may have several times. The zero value is empty.
//
// Each time is a page, whose number is the time in steps. Page 0 has the number of runs at which
// the calendar is swept next. That suits few times. [Calendar.Append] puts ids on sheets instead,
// whose number does not depend on how many times there are.
type Calendar struct {
	days  map[uint64]*day // by number, for look-ups only
	heap  []uint64        // the numbers, the least first
	runs  int             // of all days
	crowd uint64          // see Crowded; 0 until the first sweep
	mark  Mark            // of page 0
	track Tracker

	sheets sheets
}

// day has the ids of one time: runs that ascend and do not touch.
type day struct {
	runs []Range
	mark Mark
}

// Range is the ids from First to Last, both included. It is an alias, so that go vet lets the packages that
// share it write Range{first, last}.
type Range = struct{ First, Last message.ID }

// Add notes the ids from first to last for a time, in nanoseconds. It is rounded up to a multiple
// of [CalendarStep]; Add returns the result.
func (c *Calendar) Add(at int64, first, last message.ID) int64 {
	number := stepOf(at)
	d := c.days[number]
	if d == nil {
		d = new(day)
		if c.days == nil {
			c.days = make(map[uint64]*day)
		}
		c.days[number] = d
		c.push(number)
	}
	c.track.Touch(&d.mark, number)
	c.runs -= len(d.runs)
	d.add(Range{first, last})
	c.runs += len(d.runs)
	return timeOf(number)
}

// stepOf rounds a time up to steps.
func stepOf(at int64) uint64 { return (uint64(max(1, at)) + CalendarStep - 1) / CalendarStep }

// timeOf is the time of a day.
func timeOf(number uint64) int64 { return int64(min(number, 1<<63/CalendarStep-1) * CalendarStep) }

// add adds a run, and joins it with those that it touches.
func (d *day) add(r Range) {
	n := len(d.runs)
	if n == 0 || d.runs[n-1].Last+1 < r.First {
		d.runs = append(d.runs, r) // ids usually come in order
		return
	}
	from := sort.Search(n, func(i int) bool { return d.runs[i].Last+1 >= r.First })
	to := from
	for ; to < n && d.runs[to].First <= r.Last+1; to++ {
		r.First, r.Last = min(r.First, d.runs[to].First), max(r.Last, d.runs[to].Last)
	}
	d.runs = slices.Replace(d.runs, from, to, r)
}

// Next returns the earliest time; ok is false if the calendar is empty.
func (c *Calendar) Next() (at int64, ok bool) {
	switch {
	case c.sheetIsNext():
		return c.sheets.heap[0].head.time(), true
	case len(c.heap) > 0:
		return timeOf(c.heap[0]), true
	}
	return 0, false
}

// Take removes up to most runs whose time has come at now, and appends them to dst, the earliest first.
func (c *Calendar) Take(now int64, most int, dst []Range) []Range {
	for ; most > 0; most-- {
		switch at, ok := c.Next(); {
		case !ok || at > now:
			return dst
		case c.sheetIsNext():
			dst = append(dst, c.takeFromSheet())
		default:
			dst = append(dst, c.takeFromDay())
		}
	}
	return dst
}

// TakePart is Take for one run. Of a run with more than most ids, it removes only the first most.
func (c *Calendar) TakePart(now int64, most uint64) (Range, bool) {
	if at, ok := c.Next(); !ok || at > now {
		return Range{}, false
	}
	if c.sheetIsNext() {
		return c.takePartOfSheet(most), true
	}
	d := c.days[c.heap[0]]
	r := d.runs[0]
	if uint64(r.Last-r.First) < most {
		return c.takeFromDay(), true
	}
	c.track.Touch(&d.mark, c.heap[0])
	d.runs[0].First += message.ID(most)
	return Range{r.First, d.runs[0].First - 1}, true
}

// DropPage removes the first sheet, or else the earliest day, and reports whether there was one.
func (c *Calendar) DropPage() bool {
	switch {
	case len(c.sheets.list) > 0:
		c.dropSheet(c.sheets.list[0])
		c.sheets.cut(0, 1)
	case len(c.heap) > 0:
		d := c.days[c.heap[0]]
		c.runs -= len(d.runs) - 1
		d.runs = d.runs[:1]
		c.takeFromDay()
	default:
		return false
	}
	return true
}

// takeFromDay removes the first run of the earliest day.
func (c *Calendar) takeFromDay() Range {
	number := c.heap[0]
	d := c.days[number]
	r := d.runs[0]
	c.runs--
	if d.runs = d.runs[1:]; len(d.runs) > 0 {
		c.track.Touch(&d.mark, number)
		return r
	}
	c.track.Drop(&d.mark, number)
	delete(c.days, number)
	c.pop()
	return r
}

// Crowded reports whether the days have twice as many runs as after the last sweep. Its owner
// then calls Sweep, so that messages which were settled long before their time take no room.
func (c *Calendar) Crowded() bool { return uint64(c.runs) >= max(c.crowd, minCrowd) }

// Sweep removes the runs of days for which needed returns false.
func (c *Calendar) Sweep(needed func(Range) bool) {
	c.filter(func(runs []Range) []Range {
		return slices.DeleteFunc(slices.Clone(runs), func(r Range) bool { return !needed(r) })
	})
	c.track.Touch(&c.mark, 0)
	c.crowd = max(minCrowd, 2*uint64(c.runs))
}

// Keep removes the ids that are not in p from the days.
func (c *Calendar) Keep(p *Pending) {
	c.filter(func(runs []Range) []Range {
		var left day
		for _, r := range runs {
			p.Runs(r.First, r.Last, func(first message.ID, n uint64) bool {
				left.add(Range{first, first + message.ID(n-1)})
				return true
			})
		}
		return left.runs
	})
}

// filter gives each day the runs that keep returns for its present ones. It deletes days without any.
func (c *Calendar) filter(keep func([]Range) []Range) {
	c.heap = slices.DeleteFunc(c.heap, func(number uint64) bool {
		d := c.days[number]
		runs := keep(d.runs)
		c.runs += len(runs) - len(d.runs)
		switch {
		case len(runs) == 0:
			c.track.Drop(&d.mark, number)
			delete(c.days, number)
		case !slices.Equal(runs, d.runs):
			c.track.Touch(&d.mark, number)
			d.runs = runs
		}
		return len(runs) == 0
	})
	for i := len(c.heap)/2 - 1; i >= 0; i-- {
		c.sink(i)
	}
}

// Each yields every run, in no particular order.
func (c *Calendar) Each(yield func(Range)) {
	for _, number := range c.heap {
		for _, r := range c.days[number].runs {
			yield(r)
		}
	}
	for _, s := range c.sheets.list {
		for i := range s.len() {
			yield(s.note(i).Range)
		}
	}
}

// Len returns the number of runs.
func (c *Calendar) Len() int { return c.runs + c.sheets.runs }

func (c *Calendar) push(number uint64) {
	c.heap = append(c.heap, number)
	for i := len(c.heap) - 1; i > 0; {
		parent := (i - 1) / 2
		if c.heap[parent] <= c.heap[i] {
			return
		}
		c.heap[i], c.heap[parent] = c.heap[parent], c.heap[i]
		i = parent
	}
}

func (c *Calendar) pop() {
	n := len(c.heap) - 1
	c.heap[0] = c.heap[n]
	c.heap = c.heap[:n]
	c.sink(0)
}

func (c *Calendar) sink(i int) {
	for h := c.heap; ; {
		child := 2*i + 1
		if child >= len(h) {
			return
		}
		if child+1 < len(h) && h[child+1] < h[child] {
			child++
		}
		if h[i] <= h[child] {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}

// AppendPage implements [Source].
func (c *Calendar) AppendPage(dst []byte, page uint64) ([]byte, *Mark) {
	if page == 0 {
		if c.crowd == 0 {
			return dst, nil
		}
		return binary.AppendUvarint(dst, c.crowd), &c.mark
	}
	if page >= firstSheet {
		return c.appendSheet(dst, page)
	}
	d := c.days[page]
	if d == nil {
		return dst, nil
	}
	next := message.ID(0)
	for _, r := range d.runs {
		dst = binary.AppendUvarint(dst, uint64(r.First-next))
		dst = binary.AppendUvarint(dst, uint64(r.Last-r.First))
		next = r.Last + 1
	}
	return dst, &d.mark
}

// LoadPage adds a page that [Tracker.Changed] yielded. Pages may come in any order.
func (c *Calendar) LoadPage(page uint64, value []byte) error {
	if page == 0 {
		crowd, used := Uvarint(value)
		if used != len(value) || crowd < minCrowd || c.crowd != 0 {
			return fmt.Errorf("%w: page 0 of a calendar", ErrPage)
		}
		c.crowd = crowd
		c.track.Loaded(&c.mark, 0)
		return nil
	}
	if page >= firstSheet {
		return c.loadSheet(page, value)
	}
	d := new(day)
	for next := message.ID(0); len(value) > 0; {
		gap, a := Uvarint(value)
		more, b := Uvarint(value[max(0, a):])
		first := next + message.ID(gap)
		last := first + message.ID(more)
		if a <= 0 || b <= 0 || first < next || last < first || last+1 == 0 || gap == 0 {
			return fmt.Errorf("%w: calendar page %d does not decode", ErrPage, page)
		}
		value, next = value[a+b:], last+1
		d.runs = append(d.runs, Range{first, last})
	}
	if len(d.runs) == 0 || c.days[page] != nil {
		return fmt.Errorf("%w: calendar page %d is empty or there twice", ErrPage, page)
	}
	if c.days == nil {
		c.days = make(map[uint64]*day)
	}
	c.days[page] = d
	c.push(page)
	c.runs += len(d.runs)
	c.track.Loaded(&d.mark, page)
	return nil
}

// Tracker returns the tracker of the calendar's pages.
func (c *Calendar) Tracker() *Tracker { return &c.track }

// Pages yields the number of every page.
func (c *Calendar) Pages(yield func(page uint64)) {
	if c.crowd != 0 {
		yield(0)
	}
	for _, number := range c.heap {
		yield(number)
	}
	for _, s := range c.sheets.list {
		yield(s.number)
	}
}

// Move gives c to another owner, for which all its pages are new.
func (c *Calendar) Move() {
	c.track, c.mark = Tracker{}, Mark{}
	if c.crowd != 0 {
		c.track.Touch(&c.mark, 0)
	}
	for _, number := range c.heap {
		d := c.days[number]
		d.mark = Mark{}
		c.track.Touch(&d.mark, number)
	}
	for _, s := range c.sheets.list {
		s.mark = Mark{}
		c.track.Touch(&s.mark, s.number)
	}
}
