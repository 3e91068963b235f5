package store

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sort"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// pageBatches is how many batches a page of an index holds.
const pageBatches = 128

// batch is the place of one stored batch, and how much of it is still needed.
type batch struct {
	first  message.ID
	live   uint64 // number of (durable, message) pairs that are pending; never 0
	entry  uint64 // index of the log entry
	stamp  int64  // T of the entry
	count  uint32
	offset uint32 // of the batch's bytes in the entry's data
	bytes  uint32 // as it was published
	body   uint32 // 0, or 1 + the size of the only body; see limits_bodies.go

	// Of a compacted batch; otherwise 0.
	kept   uint32 // messages that still have their content
	stored uint32 // its bytes in the entry
}

// size returns how many bytes b has in its entry.
func (b *batch) size() uint32 { return cmp.Or(b.stored, b.bytes) }

// filled returns how many messages of b have their content.
func (b *batch) filled() uint32 { return cmp.Or(b.kept, b.count) }

// batchOverhead is about what a command adds to a batch. A copy of the batch would need it too.
const batchOverhead = 64

// needed estimates how many bytes of its entry the pending messages of b need.
func (b *batch) needed() uint32 {
	switch filled := uint64(b.filled()); {
	case b.live == 0:
		return 0
	case b.live < filled:
		return batchOverhead + uint32(uint64(b.size())*b.live/filled)
	}
	return batchOverhead + b.size()
}

// last returns the id of the last message.
func (b *batch) last() message.ID { return b.first + message.ID(b.count) - 1 }

// usage returns what b counts for in the limits of its store.
func (b *batch) usage() (messages, bytes uint64) {
	messages = min(uint64(b.count), b.live)
	return messages, messages * b.share()
}

// share returns the accounted size of one message of b.
func (b *batch) share() uint64 { return share(uint64(b.bytes), uint64(b.count)) }

// share returns the accounted size of one of n messages, rounded up.
func share(bytes, n uint64) uint64 { return (bytes + n - 1) / n }

// index holds the batches of one store that some durable needs, in ascending order of
// ids. A batch belongs to page number/128, where number counts all batches that were
// ever stored. So the pages do not depend on which other batches are dead.
//
// Only a few pages are open at a time, so that a backlog of small batches takes only a
// dozen bytes of memory for each batch.
type index struct {
	pages []*indexPage // ascending, none empty
	next  uint64       // number of the next batch
	hot   []*indexPage // the open pages, and nils; at most hotPages
	hand  int          // the position in hot of the page to close next
	free  []*indexPage
	room  [][]batch // memory for pages that will be opened
	buf   []byte    // memory for encoding pages that are closed
	track durable.Tracker
}

const (
	// hotPages is how many pages of an index may be open. They take 6 MB, and hold all
	// of 40 million small messages that came in batches of 64 KiB.
	hotPages = 768
	// maxFree bounds the memory that is kept for reuse, so that opening and closing
	// pages does not allocate.
	maxFree = 4
)

// indexPage is a page of an index. It is either open, or closed and in its saved form.
type indexPage struct {
	number  uint64
	last    message.ID // of the last batch
	count   int32      // number of batches of a closed page
	shared  bool       // of a closed page: each batch has at least two pairs for each message
	batches []batch    // ascending, without dead ones; nil if the page is closed
	closed  []byte     // the result of appendTo; for a closed page
	at      int        // position in hot; for an open page
	mark    durable.Mark
}

// add appends a batch.
func (x *index) add(b batch) {
	number := x.next / pageBatches
	x.next++
	n := len(x.pages)
	if n == 0 || x.pages[n-1].number != number {
		x.pages = append(x.pages, x.newPage(number))
		n++
	}
	p := x.pages[n-1]
	x.open(p)
	x.track.Touch(&p.mark, number)
	p.batches = append(p.batches, b)
	p.last = b.last()
}

// open makes the batches of p accessible. If too many pages are open, it closes
// the one that was opened first.
func (x *index) open(p *indexPage) {
	if p.batches != nil {
		return
	}
	p.batches = decodeBatches(p.closed, x.batches())
	p.closed = nil
	if len(x.hot) < hotPages {
		p.at = len(x.hot)
		x.hot = append(x.hot, p)
		return
	}
	tail := x.pages[len(x.pages)-1]
	for x.hot[x.hand] == tail && p != tail {
		x.hand = (x.hand + 1) % hotPages // the newest page is needed next, so it stays open
	}
	if old := x.hot[x.hand]; old != nil {
		x.buf = old.appendTo(x.buf[:0])
		old.closed, old.count = bytes.Clone(x.buf), int32(len(old.batches))
		old.shared = !slices.ContainsFunc(old.batches, func(b batch) bool { return b.live < 2*uint64(b.count) })
		x.giveRoom(old)
	}
	p.at, x.hot[x.hand] = x.hand, p
	x.hand = (x.hand + 1) % hotPages
}

// batches returns memory for the batches of a page.
func (x *index) batches() []batch {
	if n := len(x.room); n > 0 {
		b := x.room[n-1]
		x.room = x.room[:n-1]
		return b
	}
	return make([]batch, 0, pageBatches)
}

func (x *index) giveRoom(p *indexPage) {
	if len(x.room) < maxFree {
		x.room = append(x.room, p.batches[:0])
	}
	p.batches = nil
}

// len returns how many batches p has.
func (p *indexPage) len() int {
	if p.batches == nil {
		return int(p.count)
	}
	return len(p.batches)
}

// pageOf returns the position of the first page that ends at or after id.
func (x *index) pageOf(id message.ID) int {
	page, _ := slices.BinarySearchFunc(x.pages, id, func(p *indexPage, id message.ID) int { return cmp.Compare(p.last, id) })
	return page
}

// find returns page and position of the batch that holds id, or of the first batch
// after it.
func (x *index) find(id message.ID) (page, at int, found bool) {
	if page = x.pageOf(id); page == len(x.pages) {
		return page, 0, false
	}
	p := x.pages[page]
	x.open(p)
	at = sort.Search(len(p.batches), func(i int) bool { return p.batches[i].last() >= id }) // the last one does
	return page, at, p.batches[at].first <= id
}

// release removes one pending pair from each of the n messages from first on. It
// returns by how much the accounted messages and bytes fell, and calls changed with each
// batch and the bytes that it needed before. ok is false if one of the messages does not exist.
func (x *index) release(first message.ID, n uint64, changed func(b *batch, needed uint32)) (messages, bytes uint64, ok bool) {
	end := first + message.ID(n) // exclusive
	page, at, ok := x.find(first)
	emptied, behind := 0, 0 // so many pages before that position are empty
	for ok && first < end {
		p := x.pages[page]
		x.open(p)
		x.track.Touch(&p.mark, p.number)
		keep := at
		for ; at < len(p.batches) && first < end; at++ {
			b := &p.batches[at]
			k := uint64(min(b.last()+1, end) - first)
			if b.first > first || b.live < k {
				x.cut(behind-emptied, behind)
				return messages, bytes, false
			}
			m0, b0 := b.usage()
			needed := b.needed()
			b.live -= k
			changed(b, needed)
			m1, b1 := b.usage()
			messages, bytes = messages+m0-m1, bytes+b0-b1
			first += message.ID(k)
			if b.live == 0 {
				continue
			}
			p.batches[keep] = *b
			keep++
		}
		p.batches = slices.Delete(p.batches, keep, at)
		if len(p.batches) == 0 {
			if emptied > 0 && behind < page {
				x.cut(behind-emptied, behind)
				page, emptied = page-emptied, 0
			}
			x.drop(p)
			emptied, behind = emptied+1, page+1
		} else {
			p.last = p.batches[len(p.batches)-1].last()
		}
		page++
		at, ok = 0, page < len(x.pages)
	}
	if emptied > 0 {
		x.cut(behind-emptied, behind)
	}
	return messages, bytes, first == end
}

// cut removes the pages between two positions from the list. In a long list, it moves the shorter side. So a backlog
// that is settled in order moves nothing.
func (x *index) cut(from, to int) {
	if len(x.pages) <= 64 || from >= len(x.pages)-to {
		x.pages = slices.Delete(x.pages, from, to)
		return
	}
	copy(x.pages[to-from:], x.pages[:from])
	clear(x.pages[:to-from])
	x.pages = x.pages[to-from:]
}

// drop removes an open page from everything but the list.
func (x *index) drop(p *indexPage) {
	x.track.Drop(&p.mark, p.number)
	x.hot[p.at] = nil
	x.giveRoom(p)
	if len(x.free) < maxFree {
		x.free = append(x.free, p)
	}
}

func (x *index) newPage(number uint64) *indexPage {
	if n := len(x.free); n > 0 {
		p := x.free[n-1]
		x.free = x.free[:n-1]
		*p = indexPage{number: number}
		return p
	}
	return &indexPage{number: number}
}

// get returns the batch that holds id. It is valid until the next use of the index.
func (x *index) get(id message.ID) (*batch, bool) {
	page, at, found := x.find(id)
	if !found {
		return nil, false
	}
	return &x.pages[page].batches[at], true
}

// touch notes that the batch that holds id is about to change.
func (x *index) touch(id message.ID) {
	p := x.pages[x.pageOf(id)]
	x.track.Touch(&p.mark, p.number)
}

// each yields every batch in ascending order. The caller must not change them.
func (x *index) each(yield func(*batch)) {
	for b := range x.from(0) {
		yield(b)
	}
}

// from yields the batches that end at or after id, as each does. It opens no page.
func (x *index) from(id message.ID) iter.Seq[*batch] {
	return func(yield func(*batch) bool) {
		var scratch []batch
		for _, p := range x.pages[x.pageOf(id):] {
			list := p.read(&scratch)
			for i := range list {
				if list[i].last() >= id && !yield(&list[i]) {
					return
				}
			}
		}
	}
}

// read returns the batches of p. It decodes those of a closed page into scratch.
func (p *indexPage) read(scratch *[]batch) []batch {
	if p.batches != nil {
		return p.batches
	}
	*scratch = decodeBatches(p.closed, (*scratch)[:0])
	return *scratch
}
