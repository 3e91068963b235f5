package durable

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/perdure/perdure/message"
)

// Counts holds how many deliveries of a message have ended without an acknowledgement:
// by a nack, a timeout or a disconnect. It contains only pending messages with a number
// above zero. The zero value is empty.
type Counts struct {
	pages []countPage // ascending, none empty
	track Tracker
}

type countPage struct {
	page    uint64 // id >> 12
	entries []countEntry
	mark    Mark
}

type countEntry struct {
	at    uint16 // id & 4095, ascending
	ended uint32
}

// Add counts one ended delivery of id, up to the greatest number that fits.
func (c *Counts) Add(id message.ID) {
	page, at := uint64(id)>>pageBits, uint16(id&pageMask)
	i, ok := c.find(page)
	if !ok {
		c.pages = slices.Insert(c.pages, i, countPage{page: page})
	}
	p := &c.pages[i]
	j, ok := p.find(at)
	switch {
	case !ok:
		p.entries = slices.Insert(p.entries, j, countEntry{at: at, ended: 1})
	case p.entries[j].ended == math.MaxUint32:
		return
	default:
		p.entries[j].ended++
	}
	c.track.Touch(&p.mark, page)
}

// Append sets the number of ended deliveries of id to n. id must be above every id that
// has a count.
func (c *Counts) Append(id message.ID, n uint32) {
	page, at := uint64(id)>>pageBits, uint16(id&pageMask)
	if k := len(c.pages); k == 0 || c.pages[k-1].page != page {
		c.pages = append(c.pages, countPage{page: page})
	}
	p := &c.pages[len(c.pages)-1]
	p.entries = append(p.entries, countEntry{at: at, ended: n})
	c.track.Touch(&p.mark, page)
}

// Each yields the messages that have a count, ascending.
func (c *Counts) Each(yield func(id message.ID, ended uint32)) {
	for i := range c.pages {
		for _, e := range c.pages[i].entries {
			yield(message.ID(c.pages[i].page<<pageBits|uint64(e.at)), e.ended)
		}
	}
}

// Get returns how many deliveries of id have ended.
func (c *Counts) Get(id message.ID) uint32 {
	if i, ok := c.find(uint64(id) >> pageBits); ok {
		if j, ok := c.pages[i].find(uint16(id & pageMask)); ok {
			return c.pages[i].entries[j].ended
		}
	}
	return 0
}

// Find returns the first id from first to last of which n or more deliveries have ended. n is
// at least 1.
func (c *Counts) Find(first, last message.ID, n uint32) (message.ID, bool) {
	i, _ := c.find(uint64(first) >> pageBits)
	for ; i < len(c.pages) && c.pages[i].page<<pageBits <= uint64(last); i++ {
		p := &c.pages[i]
		a, b := p.within(first, last)
		for _, e := range p.entries[a:b] {
			if e.ended >= n {
				return message.ID(p.page<<pageBits | uint64(e.at)), true
			}
		}
	}
	return 0, false
}

// within returns where the entries of the ids from first to last begin and end. The range must touch
// the page.
func (p *countPage) within(first, last message.ID) (a, b int) {
	b = len(p.entries)
	if p.page == uint64(first)>>pageBits {
		a, _ = p.find(uint16(first & pageMask))
	}
	if p.page == uint64(last)>>pageBits {
		b, _ = p.find(uint16(last&pageMask) + 1)
	}
	return a, max(a, b)
}

// Empty reports whether nothing is counted, which is the usual case.
func (c *Counts) Empty() bool { return len(c.pages) == 0 }

// Len returns how many messages have a count.
func (c *Counts) Len() int {
	n := 0
	for i := range c.pages {
		n += len(c.pages[i].entries)
	}
	return n
}

// RemoveRange removes the counts from first to last, both included.
func (c *Counts) RemoveRange(first, last message.ID) {
	j, _ := c.find(uint64(first) >> pageBits)
	keep := j
	for ; j < len(c.pages) && c.pages[j].page <= uint64(last)>>pageBits; j++ {
		p := &c.pages[j]
		if a, b := p.within(first, last); a < b {
			p.entries = slices.Delete(p.entries, a, b)
			if len(p.entries) == 0 {
				c.track.Drop(&p.mark, p.page)
				continue
			}
			c.track.Touch(&p.mark, p.page)
		}
		if keep != j {
			c.pages[keep] = *p
		}
		keep++
	}
	c.pages = slices.Delete(c.pages, keep, j)
}

// AppendPage implements [Source].
func (c *Counts) AppendPage(dst []byte, page uint64) ([]byte, *Mark) {
	i, ok := c.find(page)
	if !ok {
		return dst, nil
	}
	p := &c.pages[i]
	for _, e := range p.entries {
		dst = binary.BigEndian.AppendUint16(dst, e.at)
		dst = binary.AppendUvarint(dst, uint64(e.ended))
	}
	return dst, &p.mark
}

// LoadPage adds a page that [Tracker.Changed] yielded, in any order.
func (c *Counts) LoadPage(page uint64, value []byte) error {
	p := countPage{page: page}
	for next := 0; len(value) > 0; {
		if len(value) < 3 {
			return fmt.Errorf("%w: count page %d is cut off", ErrPage, page)
		}
		at := int(binary.BigEndian.Uint16(value))
		n, used := Uvarint(value[2:])
		if used <= 0 || at < next || at > pageMask || n == 0 || n > math.MaxUint32 {
			return fmt.Errorf("%w: count page %d: entry %d", ErrPage, page, len(p.entries))
		}
		p.entries = append(p.entries, countEntry{at: uint16(at), ended: uint32(n)})
		next = at + 1
		value = value[2+used:]
	}
	i, ok := c.find(page)
	if ok || len(p.entries) == 0 {
		return fmt.Errorf("%w: count page %d is there twice or empty", ErrPage, page)
	}
	c.track.Loaded(&p.mark, page)
	c.pages = slices.Insert(c.pages, i, p)
	return nil
}

// Tracker returns the tracker of the pages.
func (c *Counts) Tracker() *Tracker { return &c.track }

// Move gives c to another owner, for which all its pages are new.
func (c *Counts) Move() {
	c.track = Tracker{}
	for i := range c.pages {
		p := &c.pages[i]
		p.mark = Mark{}
		c.track.Touch(&p.mark, p.page)
	}
}

// Pages yields the number of every page.
func (c *Counts) Pages(yield func(page uint64)) {
	for i := range c.pages {
		yield(c.pages[i].page)
	}
}

func (c *Counts) find(page uint64) (int, bool) {
	return slices.BinarySearchFunc(c.pages, page, func(p countPage, page uint64) int { return cmp.Compare(p.page, page) })
}

func (p *countPage) find(at uint16) (int, bool) {
	return slices.BinarySearchFunc(p.entries, at, func(e countEntry, at uint16) int {
		return int(e.at) - int(at)
	})
}
