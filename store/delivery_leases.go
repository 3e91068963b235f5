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

// A lease keeps pending messages for a client that has no stream. The leader decides when a lease
// begins and ends, and the record only follows. So the next leader knows each lease that a client was
// told, and how long it still runs.

const (
	// Rejected stands in the place of a lease for messages that their taker has rejected. It has no end.
	Rejected = 1

	// A Lease is: durable u64, rewinds u64, then first u64, last u64, lease u64, nanoseconds i64 for each run.
	leaseHeader = 1 + 8 + 8
	leaseRunLen = rangeLen + 8 + 8

	// leasePageBits gives a page 1,024 ids.
	leasePageBits = 10
)

// Lease says who has a run of messages, and for how long.
type Lease struct {
	Range
	ID  uint64 // 0: the messages have no lease any more
	For int64  // nanoseconds from now on
}

// leases has the leased messages of a durable. Page 0 has the origin. Each other page has, for each run, the
// gap before it, its length less 1, its lease and its end.
type leases struct {
	singlePage
	origin int64        // T of the first Lease. It tells a durable from an earlier one of the same name
	pages  []*leasePage // ascending, none empty
}

type leasePage struct {
	number uint64
	runs   []leaseRun // ascending; neighbours that touch differ in their terms
	mark   durable.Mark
}

type leaseRun struct {
	Range
	terms
}

type terms struct {
	lease uint64
	until int64 // the store's time
}

func leasePageOf(id message.ID) uint64 { return uint64(id)>>leasePageBits + 1 }

// leasePageIDs returns the ids that a page can have.
func leasePageIDs(page uint64) Range {
	first := message.ID((page - 1) << leasePageBits)
	return Range{first, first + (1<<leasePageBits - 1)}
}

func (l *leases) find(page uint64) (int, bool) {
	return slices.BinarySearchFunc(l.pages, page, func(p *leasePage, page uint64) int { return cmp.Compare(p.number, page) })
}

// from returns the position of the first run that does not end below id.
func (p *leasePage) from(id message.ID) int {
	return sort.Search(len(p.runs), func(i int) bool { return p.runs[i].Last >= id })
}

// add gives terms to ids that have none.
func (l *leases) add(r Range, t terms) {
	for page := leasePageOf(r.First); page <= leasePageOf(r.Last); page++ {
		at, ok := l.find(page)
		if !ok {
			l.pages = slices.Insert(l.pages, at, &leasePage{number: page})
		}
		p, ids := l.pages[at], leasePageIDs(page)
		l.track.Touch(&p.mark, page)
		run := leaseRun{Range{max(r.First, ids.First), min(r.Last, ids.Last)}, t}
		i := p.from(run.First)
		j := i
		if j < len(p.runs) && p.runs[j].First == run.Last+1 && p.runs[j].terms == t {
			run.Last, j = p.runs[j].Last, j+1
		}
		if i > 0 && p.runs[i-1].Last+1 == run.First && p.runs[i-1].terms == t {
			run.First, i = p.runs[i-1].First, i-1
		}
		p.runs = slices.Replace(p.runs, i, j, run)
	}
}

// remove ends the leases of ids.
func (l *leases) remove(first, last message.ID) {
	if len(l.pages) == 0 {
		return
	}
	at, _ := l.find(leasePageOf(first))
	keep := at
	for ; at < len(l.pages) && l.pages[at].number <= leasePageOf(last); at++ {
		p := l.pages[at]
		if cut := p.cut(first, last); len(p.runs) == 0 {
			l.track.Drop(&p.mark, p.number)
			continue
		} else if cut {
			l.track.Touch(&p.mark, p.number)
		}
		l.pages[keep] = p
		keep++
	}
	l.pages = slices.Delete(l.pages, keep, at)
}

// cut removes ids, and reports whether the page had any of them.
func (p *leasePage) cut(first, last message.ID) bool {
	i := p.from(first)
	j := i
	for j < len(p.runs) && p.runs[j].First <= last {
		j++
	}
	if i == j {
		return false
	}
	rest := make([]leaseRun, 0, 2)
	if r := p.runs[i]; r.First < first {
		rest = append(rest, leaseRun{Range{r.First, first - 1}, r.terms})
	}
	if r := p.runs[j-1]; r.Last > last {
		rest = append(rest, leaseRun{Range{last + 1, r.Last}, r.terms})
	}
	p.runs = slices.Replace(p.runs, i, j, rest...)
	return true
}

// AppendPage implements [extension].
func (l *leases) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	if page == 0 {
		return putInts(dst, uint64(l.origin)), l.has(page)
	}
	at, ok := l.find(page)
	if !ok {
		return dst, nil
	}
	p, next := l.pages[at], leasePageIDs(page).First
	for _, r := range p.runs {
		dst, next = putInts(dst, uint64(r.First-next), uint64(r.Last-r.First), r.lease, zigzag(r.until)), r.Last+1
	}
	return dst, &p.mark
}

// LoadPage implements [extension].
func (l *leases) LoadPage(page uint64, value []byte) error {
	d := decoder{b: value}
	if page == 0 {
		l.origin = d.time()
		return cmp.Or(d.end(), l.loaded(page))
	}
	at, twice := l.find(page)
	if twice || page >= leasePageOf(^message.ID(0)) || len(value) == 0 {
		return errDecode
	}
	p, ids := &leasePage{number: page}, leasePageIDs(page)
	for next := ids.First; len(d.b) > 0; {
		gap, more := message.ID(d.int(1<<leasePageBits-1)), message.ID(d.int(1<<leasePageBits-1))
		r := leaseRun{Range{next + gap, next + gap + more}, terms{d.uint64(), unzigzag(d.uint64())}}
		joins := gap == 0 && len(p.runs) > 0 && p.runs[len(p.runs)-1].terms == r.terms
		if r.First == 0 || r.Last > ids.Last || r.Last < r.First || !validLease(r.lease) || joins {
			return errDecode
		}
		p.runs, next = append(p.runs, r), r.Last+1
	}
	l.pages = slices.Insert(l.pages, at, p)
	l.track.Loaded(&p.mark, page)
	return d.end()
}

// Pages implements [extension].
func (l *leases) Pages(yield func(page uint64)) {
	l.singlePage.Pages(yield)
	for _, p := range l.pages {
		yield(p.number)
	}
}

// Move implements [extension].
func (l *leases) Move() {
	l.singlePage.Move()
	for _, p := range l.pages {
		p.mark = durable.Mark{}
		l.track.Touch(&p.mark, p.number)
	}
}

// IsLease reports whether a number can name a lease. Its highest bit is set, which keeps it apart from
// the numbers of subscriptions.
func IsLease(id uint64) bool { return id>>63 == 1 }

func validLease(id uint64) bool { return IsLease(id) || id == Rejected }

// AppendLease appends a Lease, which needs [LevelLeases]. It gives the pending messages of each run
// their lease, in the order of the list. It has no effect if the durable was not rewound exactly so
// often. The first Lease of a durable gives it a [Machine.LeaseLineage], also with an empty list.
func AppendLease(dst []byte, durable, rewinds uint64, list []Lease) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(le.AppendUint64(append(slices.Grow(dst, leaseHeader+len(list)*leaseRunLen), kindLease), durable), rewinds)
	for _, x := range list {
		dst = le.AppendUint64(le.AppendUint64(dst, uint64(x.First)), uint64(x.Last))
		dst = le.AppendUint64(le.AppendUint64(dst, x.ID), uint64(x.For))
	}
	return dst
}

func decodeLeaseRun(b []byte) Lease {
	le := binary.LittleEndian
	return Lease{ranges(b).first(), le.Uint64(b[rangeLen:]), int64(le.Uint64(b[rangeLen+8:]))}
}

// applyLease applies a Lease.
func (m *Machine) applyLease(c []byte) Result {
	d, rewinds, refused := m.subjectOf(c, len(c) >= leaseHeader && (len(c)-leaseHeader)%leaseRunLen == 0)
	if d == nil {
		return refused
	}
	for b := range slices.Chunk(c[leaseHeader:], leaseRunLen) {
		if x := decodeLeaseRun(b); x.First == 0 || x.First > x.Last || x.ID != 0 && !validLease(x.ID) || x.For < 0 || x.For > maxTTL {
			return invalid(fmt.Sprintf("lease %016x of messages %v to %v, for %d ns", x.ID, x.First, x.Last, x.For))
		}
	}
	if d.keyed() || d.internal() {
		return Result{Code: KindMismatch, Durable: d.id, Detail: fmt.Sprintf("durable %q is not standard or shared, so its messages cannot be leased", d.name)}
	}
	m.timed(d.store)
	l := &d.extend().leases
	if !l.there {
		l.touch()
		l.origin = m.time
	}
	if rewinds != (Durable{d}).Rewinds() {
		return Result{Durable: d.id} // the rewind has ended these leases
	}
	for b := range slices.Chunk(c[leaseHeader:], leaseRunLen) {
		x := decodeLeaseRun(b)
		if l.remove(x.First, x.Last); x.ID == 0 {
			continue
		}
		d.pending.Runs(x.First, x.Last, func(id message.ID, n uint64) bool {
			l.add(Range{id, id + message.ID(n-1)}, terms{x.ID, m.now(d.store) + x.For})
			return true
		})
	}
	m.keepTime(d)
	return Result{Durable: d.id}
}

// leased reports whether d has leased messages.
func (d *durableState) leased() bool {
	return d.ext != nil && len(d.ext.leases.pages) > 0 && d.store.ext != nil
}

// keepTime sets an alarm while d has leases. Without entries, the time of its store would fall behind.
// The leader logs entries long before the alarm.
func (m *Machine) keepTime(d *durableState) {
	if d.leased() {
		m.alarm(d.store, m.now(d.store)+3600e9)
	}
}

// Leases yields the leased messages of a durable from first to last, ascending. For is the time that
// was left at the last entry, and may be negative.
func (m *Machine) Leases(v Durable, first, last message.ID, yield func(Lease)) {
	if !v.d.leased() {
		return
	}
	l, now := &v.d.ext.leases, m.now(v.d.store)
	for at, _ := l.find(leasePageOf(first)); at < len(l.pages); at++ {
		p := l.pages[at]
		for _, r := range p.runs[p.from(first):] {
			if r.First > last {
				return
			}
			yield(Lease{Range{max(r.First, first), min(r.Last, last)}, r.lease, r.until - now})
		}
	}
}

// rejected reports whether a lease has rejected a message of r. It is false below LevelRejected.
func (m *Machine) rejected(d *durableState, r Range) (found bool) {
	if m.level >= LevelRejected {
		m.Leases(Durable{d}, r.First, r.Last, func(x Lease) { found = found || x.ID == Rejected })
	}
	return found
}

// WithLeases returns the durables that have leased messages.
func (m *Machine) WithLeases() (ids []uint64) {
	for _, d := range m.durables {
		if d.leased() {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// Leasing reports whether a Lease was ever applied to the durable.
func (v Durable) Leasing() bool { return v.d.extensions().leases.there }

// LeaseLineage returns the lineage of receipts. It is [Machine.LastingLineage], but also changes if the
// durable is deleted and created again. It is 0 before the first Lease.
func (m *Machine) LeaseLineage(at Place, d Durable) uint64 {
	if !d.Leasing() {
		return 0
	}
	return lineageOf("perdure lease lineage %016x %d", m.LastingLineage(at, d), d.d.ext.leases.origin)
}
