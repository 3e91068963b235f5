package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// replay is the part of a rewound durable's history that the leader has not searched yet. The
// leader compares the retained messages with the durable's matcher, and names those that match
// in Backfill commands. Until the end, the leader delivers only what is below next, so that the
// durable's messages stay in order. next is 0 if no replay is under way.
type replay struct {
	next, end message.ID
	number    uint64 // of replays, ever
}

// retained returns the durable that keeps the messages of s, or nil.
func (m *Machine) retained(s *storeState) *durableState { return m.byID[allBit|s.id] }

// rewind applies a Rewind.
func (m *Machine) rewind(c *statepb.Rewind) Result {
	id, d := c.Durable, m.byID[c.Durable]
	switch {
	case d == nil || d.internal():
		return noDurable(id)
	case d.options.Kind.Keyed():
		return Result{Code: KindMismatch, Durable: id, Detail: fmt.Sprintf("durable %q is %v: it has the newest message of each key, and no history", d.name, d.options.Kind)}
	case m.suspended:
		return isSuspended("no durable is rewound")
	case m.retained(d.store) == nil:
		return Result{Code: NoRetention, Durable: id, Detail: fmt.Sprintf("store %q keeps only what its durables want; give it retention in the realm definition", d.store.spec.name)}
	}
	if r := m.refuseStart(d.store, c.Start); r.Code != OK {
		return r
	}
	from := d.store.position(c.Start)
	d.store.noReplays = false
	r := &d.extend().record
	r.touch()
	r.replay.number++
	d.ext.leases.remove(0, ^message.ID(0)) // their receipts are of an earlier lineage now
	switch some := from <= d.store.last(); {
	case m.level < LevelRewind && some:
		r.replay.next, r.replay.end = from, d.store.last()
	case m.level < LevelRewind:
		r.replay.next, r.replay.end = 0, 0
	case some:
		m.beginReplay(d, from)
	}
	m.events.Rewound = append(m.events.Rewound, id)
	return Result{Durable: id, First: from}
}

// position returns the id at which a start is, or the highest id if no message is recent enough.
func (s *storeState) position(start *statepb.Start) message.ID {
	if id := start.GetId(); id != 0 {
		return message.ID(id)
	}
	return max(s.at(start.GetTime()), 1)
}

// createDurableFrom applies a CreateDurableFrom. A durable that exists keeps its rules, and is not rewound.
func (m *Machine) createDurableFrom(c *statepb.CreateDurableFrom) Result {
	if c.Create == nil {
		return invalid("no durable is described")
	}
	var own ownRules
	if m.level >= LevelQueues { // below it, the field was unknown
		if err := own.decodeAt(c.Own, m.level); err != nil {
			return invalid(err.Error())
		}
	}
	s := m.store(c.Create.Store)
	if s != nil && c.Start != nil && s.names[c.Create.Name] == nil {
		if m.retained(s) == nil {
			return Result{Code: NoRetention, Detail: fmt.Sprintf("store %q keeps only what its durables want; give it retention in the realm definition, or begin with new messages", s.spec.name)}
		}
		if durableKind(c.Create.Kind).Keyed() {
			return Result{Code: KindMismatch, Detail: fmt.Sprintf("a %v durable begins with new messages", durableKind(c.Create.Kind))}
		}
		if r := m.refuseStart(s, c.Start); r.Code != OK {
			return r
		}
	}
	r := m.makeDurable(c.Create, durable.Kind.Valid)
	if r.Created && own.rules != nil {
		m.setOwn(m.byID[r.Durable], &own)
	}
	if r.Code == OK && r.Created && c.Start != nil {
		r.First = m.rewind(&statepb.Rewind{Durable: r.Durable, Start: c.Start}).First
	}
	return r
}

// backfill applies a Backfill.
func (m *Machine) backfill(c *statepb.Backfill) Result {
	d := m.byID[c.Durable]
	if d == nil {
		return noDurable(c.Durable)
	}
	if len(c.Ranges)%2 != 0 || d.ext == nil || d.ext.record.replay.next == 0 || uint64(d.ext.record.replay.next) != c.Next || c.End < c.Next {
		return Result{Code: Stale, Durable: d.id, Detail: fmt.Sprintf("no replay of durable %q is at message %v", d.name, message.ID(c.Next))}
	}
	if d.ranked() && (c.All || 2*len(c.Levels) != len(c.Ranges)) {
		return Result{Code: Stale, Durable: d.id, Detail: fmt.Sprintf("durable %q has got priorities", d.name)}
	}
	r := &d.ext.record
	end := min(message.ID(c.End), r.replay.end)
	d.touch()
	d.ext.held.keep(&d.pending) // replayed messages do not wait because of earlier failures
	if c.All {
		m.refill(d, r.replay.next, end, 0)
	}
	for i := 0; i+1 < len(c.Ranges); i += 2 {
		rank := 0
		if d.ranked() {
			rank = int(c.Levels[i/2])
		}
		m.refill(d, max(message.ID(c.Ranges[i]), r.replay.next), min(message.ID(c.Ranges[i+1]), end), rank)
	}
	m.events.ripe(d, Range{r.replay.next, end}) // the dispatcher may have looked past these ids
	r.touch()
	if r.replay.next = end + 1; end == r.replay.end {
		r.replay.next, r.replay.end = 0, 0
	}
	m.progress(d)
	m.events.touch(d)
	m.releaseHeld(d.store)
	if d.rules != nil {
		m.mayPass(d, ^message.ID(0))
		m.alarms.running = 1 // an Advance finds the expired messages
	}
	return Result{Durable: d.id, Last: uint64(r.replay.next)}
}

// refill makes d want the messages in [first, last] that the store retains.
func (m *Machine) refill(d *durableState, first, last message.ID, rank int) {
	all := m.retained(d.store)
	if all == nil || first > last {
		return // the retention was removed meanwhile
	}
	s := d.store
	all.pending.Runs(first, last, func(from message.ID, n uint64) bool {
		d.pardon(Range{from, from + message.ID(n-1)}, rank)
		// Unacknowledged messages are pending already. Do not count them again.
		for end := from + message.ID(n); from < end; {
			next, there := end, uint64(0)
			if id, k, ok := d.pending.NextRun(from); ok && id < end {
				next, there = id, min(k, uint64(end-id))
			}
			if k := uint64(next - from); k > 0 {
				messages, bytes := s.index.want(from, k, func(b *batch, needed uint32) { m.entries.change(b, needed, m.applied) })
				s.messages += messages
				s.bytes += bytes
				d.matched += d.pending.AddRange(from, k)
				d.regain(from, k, rank)
				d.sortOut(Range{from, from + message.ID(k-1)}, 0)
			}
			from = next + message.ID(there)
		}
		return true
	})
}

// want adds one pending pair to each of the n messages from first on, all of which are in x. It
// returns by how much the accounted messages and bytes grow. changed is as for release.
func (x *index) want(first message.ID, n uint64, changed func(b *batch, needed uint32)) (messages, bytes uint64) {
	end := first + message.ID(n) // exclusive
	page, at, ok := x.find(first)
	for ok && first < end {
		p := x.pages[page]
		x.open(p)
		x.track.Touch(&p.mark, p.number)
		for ; at < len(p.batches) && first < end; at++ {
			b := &p.batches[at]
			k := uint64(min(b.last()+1, end) - first)
			m0, b0 := b.usage()
			needed := b.needed()
			b.live += k
			changed(b, needed)
			m1, b1 := b.usage()
			messages, bytes = messages+m1-m0, bytes+b1-b0
			first += message.ID(k)
		}
		page++
		at, ok = 0, page < len(x.pages)
	}
	return messages, bytes
}

// at returns the id of the first message that was stored at or after t, or the highest id if
// there is none.
func (s *storeState) at(t int64) message.ID {
	x, first := &s.index, ^message.ID(0)
	from := s.since(max(t, 1))
	for page, at, ok := x.find(from); ok && page < len(x.pages); page, at = page+1, 0 {
		p := x.pages[page]
		x.open(p)
		for ; at < len(p.batches); at++ {
			if b := &p.batches[at]; b.stamp >= t {
				return b.first
			}
		}
	}
	return first
}

// Replay describes a replay that is under way.
type Replay struct {
	Durable   uint64
	Store     uint64
	Matcher   string
	Next, End message.ID // the ids that the leader has not searched yet

	Priority   string // as in the rules
	Priorities int    // 0 if the durable has none
}

// Reading selects the retained messages that the replay has not looked through yet.
func (r Replay) Reading() Reading {
	return Reading{Store: r.Store, Durable: RetainedBy(r.Store), From: r.Next, Until: r.End}
}

// Replays returns the replays that are under way, ascending by durable.
func (m *Machine) Replays() (list []Replay) {
	for _, d := range m.durables {
		if d.replaying() {
			r := d.ext.record.replay
			x := Replay{Durable: d.id, Store: d.store.id, Matcher: d.options.Matcher, Next: r.next, End: r.end}
			if d.ranked() {
				x.Priority, x.Priorities = d.rules.Priority, min(int(d.rules.Priorities), len(d.ext.ranks.list))
			}
			list = append(list, x)
		}
	}
	return list
}

// Replaying reports whether a replay of the durable is under way.
func (v Durable) Replaying() bool { return v.d.replaying() }

// Rewinds returns how often the durable was rewound.
func (v Durable) Rewinds() uint64 { return v.d.extensions().record.replay.number }

// RetainedBy returns the id of the durable that keeps everything of a store. It may not exist.
func RetainedBy(store uint64) uint64 { return allBit | store }
