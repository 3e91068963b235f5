package store

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A source that has lost its tail may store a message again under a new id: a hub gets it again from a spoke, and
// a cluster that is formed again keeps the entries that it doubts. Positions cannot tell that such a message has
// crossed. So each message also has an origin, which stays the same in every history of every store on its way.
//
// An origin is a series and a number. A series has the messages that one leader has stored in one branch of their
// first store, and that have come by the same links since. The numbers are the ids that this leader gave them. A
// series crosses in order, so a destination needs only the last number of each.

const (
	// maxSeries is how many series a destination remembers. It forgets the one that has been silent longest.
	maxSeries = 8192
	// pageStretches is how many stretches fill a page of origins.
	pageStretches = 256
	// spread makes the hashes of neighbouring numbers differ in many bits.
	spread = 0x9e3779b97f4a7c15
)

// Origin names the messages of a batch. The zero value says that their origin is not known.
type Origin struct {
	Series  uint64
	Numbers []Range // ascending; one number for each message
}

// via returns the origin that the messages have after the link from a store.
func (o Origin) via(from string) Origin {
	switch next := xxhash.Sum64String(from) ^ o.Series*spread; { // its low half depends only on that of the series
	case vague(o.Series):
		o.Series = o.Series&^familyBits | next&familyBits
	case o.Series != 0:
		o.Series = max(1, next)
	}
	return o
}

func (o Origin) count() (n uint64) {
	for _, r := range o.Numbers {
		n += uint64(r.Last-r.First) + 1
	}
	return n
}

func (o Origin) appendTo(dst []byte) []byte {
	dst = putInts(dst, o.Series, uint64(len(o.Numbers)))
	var last message.ID
	for _, r := range o.Numbers {
		dst, last = putInts(dst, uint64(r.First-last), uint64(r.Last-r.First)), r.Last
	}
	return dst
}

func (o *Origin) decode(d *decoder) {
	o.Series = d.uint64()
	var last message.ID
	for n := d.int(message.MaxBatchMessages); n > 0 && !d.failed; n-- {
		first := last + message.ID(d.uint64())
		r := Range{first, first + message.ID(d.int(message.MaxBatchMessages))}
		d.failed = d.failed || r.First <= last || r.Last < r.First
		o.Numbers, last = append(o.Numbers, r), r.Last
	}
	d.failed = d.failed || (o.Series == 0) != (len(o.Numbers) == 0)
}

// origins has the origins of the messages that the outlets of a store may still send. From [LevelRecover] on, it has those
// of all stored messages that have one.
type origins struct {
	pages []*originPage // ascending; none is empty
	track durable.Tracker
}

type originPage struct {
	stretches []stretch // ascending
	mark      durable.Mark
}

// stretch has the origin of a message. The numbers of the later messages count on from it, up to the next stretch.
type stretch struct {
	id     message.ID
	series uint64
	number message.ID
}

func (s stretch) numberOf(id message.ID) message.ID { return s.number + (id - s.id) }

func (p *originPage) number() uint64 { return uint64(p.stretches[0].id) }
func (p *originPage) last() stretch  { return p.stretches[len(p.stretches)-1] }

func (x *origins) find(page uint64) (int, bool) {
	return slices.BinarySearchFunc(x.pages, page, func(p *originPage, page uint64) int { return cmp.Compare(p.number(), page) })
}

// at returns the stretch of a message, and the last id that belongs to it. The stretch is zero if there is none.
func (x *origins) at(id message.ID) (s stretch, end message.ID) {
	page, begins := x.find(uint64(id))
	if !begins {
		page--
	}
	if page < 0 {
		return s, 0
	}
	list := x.pages[page].stretches
	i, begins := slices.BinarySearchFunc(list, id, func(s stretch, id message.ID) int { return cmp.Compare(s.id, id) })
	if !begins {
		i--
	}
	if i+1 < len(list) {
		return list[i], list[i+1].id - 1
	}
	return list[i], x.end(page)
}

// end returns the last id that belongs to the page at a position.
func (x *origins) end(page int) message.ID {
	if page+1 == len(x.pages) {
		return ^message.ID(0)
	}
	return message.ID(x.pages[page+1].number()) - 1
}

// drop deletes the pages from one position up to another, which stays.
func (x *origins) drop(from, to int) {
	for _, p := range x.pages[from:to] {
		x.track.Drop(&p.mark, p.number())
	}
	x.pages = slices.Delete(x.pages, from, to)
}

// OriginOf returns the origin of messages that are in one batch, and in the backlog.
func (v Outlet) OriginOf(ids []Range) (o Origin) {
	x := &v.d.store.extensions().origins
	for _, r := range ids {
		for id := r.First; id <= r.Last; {
			s, end := x.at(id)
			if s.series == 0 {
				return Origin{}
			}
			end = min(end, r.Last)
			o.Series, o.Numbers, id = s.series, append(o.Numbers, Range{s.numberOf(id), s.numberOf(end)}), end+1
		}
	}
	return o
}

// LastOrigins returns the origin of the last message of each series, for the backlog above one id and up to another.
func (v Outlet) LastOrigins(after, through message.ID) (list []Origin) {
	x, places := &v.d.store.extensions().origins, map[uint64]int{}
	v.d.pending.Runs(after+1, through, func(id message.ID, n uint64) bool {
		for last := id + message.ID(n-1); id <= last; {
			s, end := x.at(id)
			if end == 0 { // it is older than all origins
				break
			}
			end = min(end, last)
			o := Origin{s.series, []Range{{s.numberOf(end), s.numberOf(end)}}}
			if at, seen := places[s.series]; seen {
				list[at] = o
			} else if s.series != 0 {
				places[s.series], list = len(list), append(list, o)
			}
			id = end + 1
		}
		return true
	})
	return list
}

// noteOrigin records the origin of the batch at an offset of the entry, if s may need it. first is its first id in s.
func (m *Machine) noteOrigin(s *storeState, first message.ID, offset uint32, how *posting) {
	keepsAll := m.level >= LevelRecover
	switch {
	case how.via == "" && how.origin.Series == 0 && len(s.outlets) > 0:
		own, doubted := m.original.ownOrigin(offset)
		if !doubted {
			own = stretch{series: m.ownSeries(s, first), number: first}
		}
		if m.owned != nil {
			m.owned[offset] = own
		}
		m.addStretch(s, &s.ext.origins, stretch{first, own.series, own.number})
	case !keepsAll && !slices.ContainsFunc(s.outlets, func(d *durableState) bool { return d.relays(how.via) }):
	case how.origin.Series != 0:
		m.timed(s)
		for _, r := range how.origin.Numbers {
			m.addStretch(s, &s.ext.origins, stretch{first, how.origin.Series, r.First})
			first += r.Last - r.First + 1
		}
	case !keepsAll:
		m.addStretch(s, &s.ext.origins, stretch{id: first})
	case len(s.extensions().origins.pages) > 0: // the last stretch must end
		m.addStretch(s, &s.ext.origins, stretch{id: first, number: first})
	}
}

// addStretch appends a stretch, unless the last one says the same. The next page begins only with the next batch.
// So no page is swept before the outlets have its messages.
func (m *Machine) addStretch(s *storeState, x *origins, next stretch) {
	for n := len(x.pages); n > 0 && x.pages[n-1].last().id >= next.id; n-- { // only a damaged file has such pages
		x.drop(n-1, n)
	}
	var p *originPage
	if n := len(x.pages); n > 0 {
		p = x.pages[n-1]
		if last := p.last(); last.series == next.series && last.numberOf(next.id) == next.number {
			return
		}
	}
	if p == nil || len(p.stretches) >= pageStretches && p.last().id <= s.last() {
		m.sweepOrigins(s, x)
		p = new(originPage)
		x.pages = append(x.pages, p)
	}
	p.stretches = append(p.stretches, next)
	x.track.Touch(&p.mark, p.number())
}

// sweepOrigins deletes pages that s does not need: the first ones, and two others that the last id chooses. These
// are for an outlet that keeps its oldest messages, and discards the new ones. The last page stays.
func (m *Machine) sweepOrigins(s *storeState, x *origins) {
	needed := func(page int) bool {
		first, last := message.ID(x.pages[page].number()), x.end(page)
		if m.level >= LevelRecover {
			return s.index.has(Range{first, last})
		}
		return slices.ContainsFunc(s.outlets, func(d *durableState) bool {
			return d.pending.Overlaps(first, last) || d.extensions().crossed.ids.Overlaps(first, last)
		})
	}
	n := 0
	for n+1 < len(x.pages) && !needed(n) {
		n++
	}
	if n > 0 {
		x.drop(0, n)
	}
	for i := uint64(1); i <= 2 && len(x.pages) > 1; i++ {
		if at := int((uint64(s.last()) + i) * spread >> 32 % uint64(len(x.pages)-1)); !needed(at) {
			x.drop(at, at+1)
		}
	}
}

// AppendPage implements [extension].
func (x *origins) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	at, ok := x.find(page)
	if !ok {
		return dst, nil
	}
	before := stretch{id: message.ID(page)}
	for _, s := range x.pages[at].stretches {
		dst, before = putInts(dst, uint64(s.id-before.id), s.series^before.series, uint64(s.number^before.number)), s
	}
	return dst, &x.pages[at].mark
}

// LoadPage implements [extension].
func (x *origins) LoadPage(page uint64, value []byte) error {
	at, twice := x.find(page)
	if twice || len(value) == 0 || value[0] != 0 {
		return errDecode
	}
	p, d := new(originPage), decoder{b: value}
	for before := (stretch{id: message.ID(page)}); len(d.b) > 0; before = p.last() {
		s := stretch{before.id + message.ID(d.uint64()), before.series ^ d.uint64(), before.number ^ message.ID(d.uint64())}
		if len(p.stretches) > 0 && s.id <= before.id {
			return errDecode
		}
		p.stretches = append(p.stretches, s)
	}
	x.pages = slices.Insert(x.pages, at, p)
	x.track.Loaded(&p.mark, page)
	return d.end()
}

// Tracker implements [extension].
func (x *origins) Tracker() *durable.Tracker { return &x.track }

// Pages implements [extension].
func (x *origins) Pages(yield func(page uint64)) {
	for _, p := range x.pages {
		yield(p.number())
	}
}

// Move implements [extension].
func (x *origins) Move() {
	x.track = durable.Tracker{}
	for _, p := range x.pages {
		p.mark = durable.Mark{}
		x.track.Touch(&p.mark, p.number())
	}
}

// arrivals has the last number of each series that links have brought to a store.
type arrivals struct {
	singlePage
	list []arrival // the one that has been silent longest first
}

type arrival struct {
	series uint64
	last   message.ID
}

func (x *arrivals) index(series uint64) int {
	for i, a := range slices.Backward(x.list) {
		if a.series == series {
			return i
		}
	}
	return -1
}

// last returns the last number of a series, or 0.
func (x *arrivals) last(series uint64) message.ID {
	if at := x.index(series); at >= 0 {
		return x.list[at].last
	}
	return 0
}

// knows reports whether the first message of a batch has arrived before, and whether all have.
func (x *arrivals) knows(o Origin) (some, all bool) {
	at := x.index(o.Series)
	if at < 0 || o.Series == 0 {
		return false, false
	}
	return o.Numbers[0].First <= x.list[at].last, o.Numbers[len(o.Numbers)-1].Last <= x.list[at].last
}

// add records a new batch.
func (x *arrivals) add(o Origin) {
	if o.Series == 0 {
		return
	}
	x.touch()
	if at := x.index(o.Series); at >= 0 {
		x.list = slices.Delete(x.list, at, at+1)
	} else if len(x.list) == maxSeries {
		x.list = slices.Delete(x.list, 0, 1)
	}
	x.list = append(x.list, arrival{o.Series, o.Numbers[len(o.Numbers)-1].Last})
}

// AppendPage implements [extension].
func (x *arrivals) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	dst = putInts(dst, uint64(len(x.list)))
	for _, a := range x.list {
		dst = putInts(dst, a.series, uint64(a.last))
	}
	return dst, x.has(page)
}

// LoadPage implements [extension].
func (x *arrivals) LoadPage(page uint64, value []byte) error {
	if err := x.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	for range d.int(maxSeries) {
		x.list = append(x.list, arrival{d.uint64(), message.ID(d.uint64())})
	}
	return d.end()
}
