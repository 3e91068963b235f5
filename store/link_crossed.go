package store

import (
	"cmp"
	"math"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// crossedBits is the number of low bits in which the ids of one page differ.
const crossedBits = 16

// crossed has the retained messages that the destination of an outlet has confirmed. They cross again if it
// loses them. A replay by matcher could not find them, because it cannot tell which messages links have brought.
// A store keeps the ids of its recovered messages in the same form. For each run, a page has the gap before it and its length.
type crossed struct {
	ids   durable.Set
	pages []*crossedPage // ascending; none is empty
	track durable.Tracker
}

type crossedPage struct {
	number uint64
	mark   durable.Mark
}

// crossedRange returns the ids that belong to a page.
func crossedRange(page uint64) (first, last message.ID) {
	first = message.ID(page << crossedBits)
	return first, first + (1<<crossedBits - 1)
}

func (c *crossed) find(page uint64) (int, bool) {
	return slices.BinarySearchFunc(c.pages, page, func(p *crossedPage, page uint64) int { return cmp.Compare(p.number, page) })
}

func (c *crossed) add(first, last message.ID) {
	for page := uint64(first) >> crossedBits; page <= uint64(last)>>crossedBits; page++ {
		at, ok := c.find(page)
		if !ok {
			c.pages = slices.Insert(c.pages, at, &crossedPage{number: page})
		}
		c.track.Touch(&c.pages[at].mark, page)
	}
	c.ids.Add(first, last)
}

func (c *crossed) remove(first, last message.ID) {
	c.ids.Delete(first, last)
	from, _ := c.find(uint64(first) >> crossedBits)
	to, _ := c.find(uint64(last)>>crossedBits + 1)
	left := slices.DeleteFunc(c.pages[from:to], func(p *crossedPage) bool {
		if c.ids.Overlaps(crossedRange(p.number)) {
			c.track.Touch(&p.mark, p.number)
			return false
		}
		c.track.Drop(&p.mark, p.number)
		return true
	})
	c.pages = slices.Delete(c.pages, from+len(left), to)
}

// AppendPage implements [extension].
func (c *crossed) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	at, ok := c.find(page)
	if !ok {
		return dst, nil
	}
	next, last := crossedRange(page)
	c.ids.Runs(next, last, func(first message.ID, n uint64) bool {
		dst, next = putInts(dst, uint64(first-next), n), first+message.ID(n)
		return true
	})
	return dst, &c.pages[at].mark
}

// LoadPage implements [extension].
func (c *crossed) LoadPage(page uint64, value []byte) error {
	at, twice := c.find(page)
	if twice || page >= math.MaxUint64>>crossedBits || len(value) == 0 {
		return errDecode
	}
	d := decoder{b: value}
	for next, last := crossedRange(page); len(d.b) > 0; {
		first := next + message.ID(d.int(1<<crossedBits))
		if next = first + message.ID(d.int(1<<crossedBits)); next <= first || next-1 > last {
			return errDecode
		}
		c.ids.Add(first, next-1)
	}
	c.pages = slices.Insert(c.pages, at, &crossedPage{number: page})
	c.track.Loaded(&c.pages[at].mark, page)
	return d.end()
}

// Tracker implements [extension].
func (c *crossed) Tracker() *durable.Tracker { return &c.track }

// Pages implements [extension].
func (c *crossed) Pages(yield func(page uint64)) {
	for _, p := range c.pages {
		yield(p.number)
	}
}

// Move implements [extension].
func (c *crossed) Move() {
	c.track = durable.Tracker{}
	for _, p := range c.pages {
		p.mark = durable.Mark{}
		c.track.Touch(&p.mark, p.number)
	}
}
