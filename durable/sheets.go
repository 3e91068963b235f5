package durable

import (
	"cmp"
	"container/heap"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

	"github.com/perdure/perdure/message"
)

const (
	// firstSheet is the least number of a sheet's page. No time has so many steps.
	firstSheet = 1 << 63
	// sheetRuns is how many runs a sheet has at most.
	sheetRuns = 128
	// openSheets is how many of the newest sheets stay open. With only one, a message that comes and leaves behind
	// a full sheet would unpack and pack that sheet.
	openSheets = 2

	// FineStep is the grain of [Calendar.AppendFine], in nanoseconds. It divides [CalendarStep].
	FineStep = 10_000_000
	// earlyShift is where a page keeps note.early, above the length of the run.
	earlyShift = 56
)

// sheets is the part of a [Calendar] that keeps runs in the order in which they came, whatever their
// times are. New runs change only the last page. Messages usually leave in about that order, and their
// pages leave with them.
type sheets struct {
	list []*sheet // ascending by number, and so by ids
	heap sheetHeap
	runs int
}

// note is a run with its time, in steps.
type note struct {
	step  uint64
	early uint64 // its time is so many fine steps before that step
	Range
}

func (n note) time() int64 { return timeOf(n.step) - int64(n.early)*FineStep }

func (n note) compare(o note) int {
	return cmp.Or(cmp.Compare(n.step, o.step), cmp.Compare(o.early, n.early), cmp.Compare(n.First, o.First))
}

// Append is [Calendar.Add] for ids above all that it was given before. It puts them on a sheet.
func (c *Calendar) Append(at int64, first, last message.ID) int64 {
	return c.append(note{step: stepOf(at), Range: Range{first, last}})
}

// AppendFine is [Calendar.Append] with a grain of [FineStep].
func (c *Calendar) AppendFine(at int64, first, last message.ID) int64 {
	step := stepOf(at)
	return c.append(note{step, uint64(max(0, timeOf(step)-max(1, at)) / FineStep), Range{first, last}})
}

func (c *Calendar) append(n note) int64 {
	x, number := &c.sheets, uint64(firstSheet)
	if len(x.list) > 0 {
		s := x.list[len(x.list)-1]
		if s.notes == nil {
			s.unpack()
		}
		i, twice := slices.BinarySearchFunc(s.notes, n, note.compare)
		switch {
		case i > 0 && s.notes[i-1].step == n.step && s.notes[i-1].early == n.early && s.notes[i-1].Last+1 == n.First:
			c.track.Touch(&s.mark, s.number)
			s.notes[i-1].Last = n.Last
			s.grown(n)
			return n.time()
		case len(s.notes) < sheetRuns && !twice:
			c.track.Touch(&s.mark, s.number)
			s.notes = slices.Insert(s.notes, i, n)
			s.grown(n)
			x.runs++
			if i == 0 {
				heap.Fix(&x.heap, s.at)
			}
			return n.time()
		}
		number = s.number + 1
	}
	var room []note
	if old := len(x.list) - openSheets; old >= 0 && x.list[old].notes != nil {
		room = x.list[old].notes
		x.list[old].pack(room)
	}
	s := &sheet{number: number, head: n, ids: n.Range, notes: append(room[:0], n)}
	c.track.Touch(&s.mark, number)
	x.insert(len(x.list), s)
	return n.time()
}

func (x *sheets) insert(i int, s *sheet) {
	x.list = slices.Insert(x.list, i, s)
	x.runs += s.len()
	heap.Push(&x.heap, s)
}

func (x *sheets) find(number uint64) (int, bool) {
	return slices.BinarySearchFunc(x.list, number, func(s *sheet, number uint64) int { return cmp.Compare(s.number, number) })
}

// sheetIsNext reports whether a sheet has an earlier time than all days.
func (c *Calendar) sheetIsNext() bool {
	if len(c.sheets.heap) == 0 || len(c.heap) == 0 {
		return len(c.sheets.heap) > 0
	}
	n := c.sheets.heap[0].head
	return n.step < c.heap[0] || n.step == c.heap[0] && n.early > 0
}

// takeFromSheet removes the earliest run of the sheets.
func (c *Calendar) takeFromSheet() Range {
	x := &c.sheets
	s := x.heap[0]
	r := s.head.Range
	if s.len() == 1 {
		i, _ := x.find(s.number)
		c.dropSheet(s)
		x.cut(i, i+1)
		return r
	}
	c.track.Touch(&s.mark, s.number)
	s.removeHead()
	x.runs--
	heap.Fix(&x.heap, 0)
	return r
}

// takePartOfSheet is takeFromSheet for at most so many ids. The runs are disjoint, so their order stays.
func (c *Calendar) takePartOfSheet(most uint64) Range {
	s := c.sheets.heap[0]
	r := s.head.Range
	if uint64(r.Last-r.First) < most {
		return c.takeFromSheet()
	}
	if s.notes == nil {
		s.unpack()
	}
	c.track.Touch(&s.mark, s.number)
	s.notes[0].First += message.ID(most)
	s.head, s.ids = s.notes[0], Range{}
	return Range{r.First, s.head.First - 1}
}

// dropSheet removes s from everything but the list.
func (c *Calendar) dropSheet(s *sheet) {
	c.track.Drop(&s.mark, s.number)
	c.sheets.runs -= s.len()
	heap.Remove(&c.sheets.heap, s.at)
}

// cut removes sheets from the list.
func (x *sheets) cut(from, to int) {
	if from == 0 { // the usual case: nothing is moved
		clear(x.list[:to])
		x.list = x.list[to:]
	} else {
		x.list = slices.Delete(x.list, from, to)
	}
}

// Discard looks at the sheets whose ids reach into r. It removes those for whose span of ids needed
// returns false.
func (c *Calendar) Discard(r Range, needed func(Range) bool) {
	x := &c.sheets
	i := max(0, sort.Search(len(x.list), func(i int) bool { return x.list[i].head.First >= r.First })-1)
	keep := i
	for ; i < len(x.list); i++ {
		s := x.list[i]
		span := s.span()
		if span.First > r.Last {
			break
		}
		if span.Last >= r.First && !needed(span) {
			c.dropSheet(s)
		} else {
			x.list[keep] = s
			keep++
		}
	}
	x.cut(keep, i)
}

// TimeOf returns the time of an id that [Calendar.Append] has noted.
func (c *Calendar) TimeOf(id message.ID) (at int64, ok bool) {
	list := c.sheets.list
	i := sort.Search(len(list), func(i int) bool { return list[i].head.First > id })
	for _, s := range list[max(0, i-1):min(len(list), i+1)] { // the first note of a sheet need not have its lowest id
		if i := s.indexOf(id); i >= 0 {
			return s.note(i).time(), true
		}
	}
	return 0, false
}

func (c *Calendar) appendSheet(dst []byte, page uint64) ([]byte, *Mark) {
	i, ok := c.sheets.find(page)
	if !ok {
		return dst, nil
	}
	s := c.sheets.list[i]
	return s.appendTo(dst), &s.mark
}

func (s *sheet) appendTo(dst []byte) []byte {
	step := uint64(0)
	var room [sheetRuns]note
	for _, n := range s.read(&room) {
		dst = binary.AppendUvarint(dst, n.step-step)
		dst = binary.AppendUvarint(dst, uint64(n.First))
		dst = binary.AppendUvarint(dst, uint64(n.Last-n.First)|n.early<<earlyShift)
		step = n.step
	}
	return dst
}

func (c *Calendar) loadSheet(page uint64, value []byte) error {
	notes := make([]note, 0, sheetRuns)
	for last := (note{}); len(value) > 0; {
		var v [3]uint64
		for k := range v {
			var used int
			if v[k], used = Uvarint(value); used <= 0 {
				return fmt.Errorf("%w: calendar page %d does not decode", ErrPage, page)
			}
			value = value[used:]
		}
		n := note{last.step + v[0], v[2] >> earlyShift, Range{message.ID(v[1]), message.ID(v[1] + v[2]&(1<<earlyShift-1))}}
		if n.compare(last) <= 0 || n.step == 0 || n.early >= CalendarStep/FineStep || n.First == 0 || n.Last+1 <= n.First {
			return fmt.Errorf("%w: the runs of calendar page %d are not in order", ErrPage, page)
		}
		notes, last = append(notes, n), n
	}
	i, twice := c.sheets.find(page)
	if twice || len(notes) == 0 || len(notes) > sheetRuns || page >= firstSheet+firstSheet/2 { // later sheets need numbers, too
		return fmt.Errorf("%w: calendar page %d is there twice, or its size or number cannot be", ErrPage, page)
	}
	s := &sheet{number: page, head: notes[0]}
	s.pack(notes)
	c.sheets.insert(i, s)
	c.track.Loaded(&s.mark, page)
	return nil
}

// sheetHeap has the sheet with the earliest run first. It implements [heap.Interface].
type sheetHeap []*sheet

func (h sheetHeap) Len() int { return len(h) }

func (h sheetHeap) Less(i, j int) bool {
	a, b := &h[i].head, &h[j].head
	return cmp.Or(cmp.Compare(a.step, b.step), cmp.Compare(b.early, a.early), cmp.Compare(h[i].number, h[j].number)) < 0
}

func (h sheetHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i, j
}

func (h *sheetHeap) Push(x any) {
	s := x.(*sheet)
	s.at = len(*h)
	*h = append(*h, s)
}

func (h *sheetHeap) Pop() any {
	last := len(*h) - 1
	(*h)[last] = nil
	*h = (*h)[:last]
	return nil
}
