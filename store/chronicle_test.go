package store

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// chronicle is the plain truth about one store with all its features: what was published, and
// for each durable a map of the messages that it still wants. It shares nothing with the machine.
type chronicle struct {
	last      message.ID // that was assigned
	facts     map[message.ID]*fact
	waiting   map[message.ID]int64 // until when nobody gets a message, by T
	wants     map[uint64]*want     // by id of the durable
	time      int64                // T
	clock     int64                // time of the store
	term      uint64
	suspended bool
	limit     uint64 // of the store; 0 is none
	level     Level
}

// fact is a message.
type fact struct {
	field, key    string
	ttl, from     int64
	first         message.ID // of its batch
	count         int        // of its batch
	bytes         uint64     // accounted
	stamp         int64
	born, expires int64 // by the time of the store; 0 is never
}

// want is a durable.
type want struct {
	name, matcher, template string
	kind                    durable.Kind
	rules                   *statepb.Rules
	pending                 map[message.ID]bool
	failed                  map[message.ID]uint32
	held                    map[message.ID]int64  // until when, by the time of the store
	newest                  map[string]message.ID // by key, of a keyed durable
	matched, acked          uint64
	dropped                 [whys]uint64
	used                    int64
	paused                  bool
	process                 uint64 // whose messages it does not want
	sessions                map[uint64]bool
	next, end               message.ID // of a replay
	rewinds                 uint64
	oldest, renewed         message.ID // the first and last message that rewinds brought back
	progress                int64      // of their replay, last, by the time of the store
}

// born returns when the time to live of the durable begins for a message.
func (w *want) born(f *fact) int64 {
	if w.renewed != 0 && f.first+message.ID(f.count) > w.oldest {
		return max(f.born, w.progress)
	}
	return f.born
}

func (c *chronicle) newWant(name, matcher, template string, kind durable.Kind) *want {
	if kind.Keyed() && c.level >= LevelNewKeys && c.last != 0 {
		c.last++
	}
	return &want{
		name: name, matcher: matcher, template: template, kind: kind, pending: map[message.ID]bool{},
		failed: map[message.ID]uint32{}, held: map[message.ID]int64{}, newest: map[string]message.ID{}, sessions: map[uint64]bool{},
	}
}

// pace follows the times of an entry.
func (c *chronicle) pace(term uint64, stamp int64) {
	gap := max(0, stamp-c.time)
	if !c.suspended {
		c.clock += min(gap, maxGap)
	}
	if term > c.term && !c.suspended {
		for id, w := range c.wants { // subscribers need time to connect to the new leader
			if ttl := w.rules.GetDurableTtl(); ttl > 0 && id&dynamicBit != 0 {
				w.used = max(w.used, c.clock-ttl/2)
			}
		}
	}
	c.time, c.term = c.time+gap, term
}

// rounded is when a calendar does something that is due at a time.
func rounded(at int64) int64 {
	return max(1, (at+durable.CalendarStep-1)/durable.CalendarStep) * durable.CalendarStep
}

// keyOf returns the key of a message, "" if the durable does not want it.
func (w *want) keyOf(f *fact) string {
	if w.matcher != "" && w.matcher != f.field {
		return ""
	}
	if w.rules.GetKey() != "" {
		return f.field
	}
	return f.key
}

func (w *want) leave(id message.ID) {
	delete(w.pending, id)
	delete(w.failed, id)
	delete(w.held, id)
	w.acked++
}

// gain adds a message that was just published.
func (w *want) gain(id message.ID, f *fact, session uint64, alone bool) bool {
	switch {
	case alone:
	case w.kind.Keyed():
		key := w.keyOf(f)
		if key == "" {
			return false
		}
		if old := w.newest[key]; old != 0 {
			w.leave(old)
			w.dropped[Superseded]++
		}
		w.newest[key] = id
	case w.matcher != "" && w.matcher != f.field || w.sessions[session]:
		return false
	}
	w.pending[id] = true
	w.matched++
	return true
}

// publish stores a batch for everybody who wants it, or for only one durable.
func (c *chronicle) publish(list []*fact, bytes int, only, session uint64) (first message.ID, interested bool) {
	first = c.last + 1
	for i, f := range list {
		id := first + message.ID(i)
		f.first, f.count, f.bytes = first, len(list), share(uint64(bytes), uint64(len(list)))
		f.stamp, f.born = c.time, c.clock
		if f.ttl > 0 {
			f.expires = rounded(c.clock + f.ttl)
		}
		if f.from > c.time {
			c.waiting[id] = rounded(f.from)
		}
		c.facts[id] = f
		for d, w := range c.wants {
			if (only == 0 || only == d) && w.gain(id, f, session, only != 0) {
				interested = true
			}
		}
	}
	c.last += message.ID(len(list))
	return first, interested
}

// acknowledged is no reason for which messages are dropped.
const acknowledged Why = whys

// take removes the messages from first to last from a durable. A key that goes gets an id.
func (c *chronicle) take(w *want, first, last message.ID, why Why) (n uint64) {
	for id := range maps.Clone(w.pending) {
		if id < first || id > last {
			continue
		}
		n++
		w.leave(id)
		if why != acknowledged {
			w.dropped[why]++
		} else if w.oldest <= id && id <= w.renewed {
			w.progress = c.clock
		}
		if w.kind.Keyed() {
			delete(w.newest, w.keyOf(c.facts[id]))
			c.last++
		}
	}
	return n
}

// sorted returns the pending messages in order.
func (w *want) sorted() []message.ID { return slices.Sorted(maps.Keys(w.pending)) }

// enforce makes all durables comply with their limits.
func (c *chronicle) enforce() {
	for _, w := range c.wants {
		r, ids, bytes := w.rules, slices.DeleteFunc(w.sorted(), func(id message.ID) bool { return id <= w.renewed }), uint64(0)
		for _, id := range ids {
			bytes += c.facts[id].bytes
		}
		over := func() bool {
			return r.GetMessageLimit() > 0 && uint64(len(ids)) > r.MessageLimit || r.GetByteLimit() > 0 && bytes > r.ByteLimit
		}
		for !c.suspended && len(ids) > 0 && over() {
			id := ids[0]
			if ids = ids[1:]; r.DiscardNewest {
				ids = append([]message.ID{id}, ids...)
				id, ids = ids[len(ids)-1], ids[:len(ids)-1]
			}
			bytes -= c.facts[id].bytes
			c.take(w, id, id, Discarded)
		}
	}
}

// advance ends what is due.
func (c *chronicle) advance(used []uint64) {
	if c.suspended {
		return
	}
	maps.DeleteFunc(c.waiting, func(_ message.ID, until int64) bool { return until <= c.time })
	for d, w := range c.wants {
		if slices.Contains(used, d) {
			w.used = c.clock
		}
		for _, id := range w.sorted() {
			if f := c.facts[id]; f.expires > 0 && f.expires <= c.clock {
				c.take(w, id, id, Expired)
			}
		}
		maps.DeleteFunc(w.held, func(_ message.ID, until int64) bool { return until <= c.clock })
		if ttl := w.rules.GetDurableTtl(); ttl > 0 && c.clock-w.used >= ttl {
			delete(c.wants, d)
			continue
		}
		for _, id := range w.sorted() {
			if ttl := w.rules.GetMessageTtl(); ttl > 0 && w.born(c.facts[id])+ttl <= c.clock {
				c.take(w, id, id, Expired)
			}
		}
	}
}

// overdue returns what should have ended some time ago, or "".
func (c *chronicle) overdue(late int64) string {
	if c.suspended {
		return ""
	}
	for id, until := range c.waiting {
		if until+late <= c.time && c.live(id) {
			return fmt.Sprintf("message %v waits although its time has come", id)
		}
	}
	for _, w := range c.wants {
		if ttl := w.rules.GetDurableTtl(); ttl > 0 && c.clock-w.used >= ttl+late {
			return fmt.Sprintf("durable %q is there, unused", w.name)
		}
		for id := range w.pending {
			f, ttl := c.facts[id], w.rules.GetMessageTtl()
			if f.expires > 0 && f.expires+late <= c.clock || ttl > 0 && w.born(f)+ttl+late <= c.clock {
				return fmt.Sprintf("durable %q has message %v, which is over", w.name, id)
			}
			if until := w.held[id]; until > 0 && until+late <= c.clock {
				return fmt.Sprintf("durable %q holds message %v back for too long", w.name, id)
			}
		}
	}
	return ""
}

// live reports whether a durable wants a message.
func (c *chronicle) live(id message.ID) bool {
	for _, w := range c.wants {
		if w.pending[id] {
			return true
		}
	}
	return false
}

// accounted returns how many messages count for the store's limit. Without retained ones, it leaves
// out what the store could give up.
func (c *chronicle) accounted(retained bool) (n uint64) {
	pairs := map[message.ID]int{}
	for d, w := range c.wants {
		for id := range w.pending {
			if retained || d&allBit == 0 || d&dynamicBit != 0 {
				pairs[c.facts[id].first]++
			}
		}
	}
	for first, k := range pairs {
		n += uint64(min(k, c.facts[first].count))
	}
	return n
}

// learn takes over which retained messages a full store gave up for others.
func (c *chronicle) learn(m *Machine) {
	w, d := c.wants[allBit|1], m.byID[allBit|1]
	if c.limit == 0 || w == nil || d == nil {
		return
	}
	for _, id := range w.sorted() {
		if !d.pending.Contains(id) {
			w.leave(id)
			w.dropped[Discarded]++
		}
	}
}

// compare compares everything that the machine shows with the truth.
func (c *chronicle) compare(m *Machine) error {
	for id, w := range c.wants {
		d, ok := m.Durable(id)
		if !ok {
			return fmt.Errorf("durable %q is not there", w.name)
		}
		if err := c.compareDurable(d, w); err != nil {
			return fmt.Errorf("durable %q: %w", w.name, err)
		}
	}
	s := m.stores[0]
	if len(m.durables) != len(c.wants) || s.last() != c.last || s.messages != c.accounted(true) || m.now(s) != c.clock {
		return fmt.Errorf("%d durables, last id %v, %d messages, time %d; want %d, %v, %d, %d",
			len(m.durables), s.last(), s.messages, m.now(s), len(c.wants), c.last, c.accounted(true), c.clock)
	}
	return nil
}

func (c *chronicle) compareDurable(d Durable, w *want) error {
	if ids := idsOf(d); !slices.Equal(ids, w.sorted()) {
		return fmt.Errorf("messages %v, want %v", ids, w.sorted())
	}
	if d.Matched() != w.matched || d.Acked() != w.acked || d.Paused() != w.paused || d.Rewinds() != w.rewinds {
		return fmt.Errorf("matched %d, acked %d, paused %v, %d rewinds, want %+v", d.Matched(), d.Acked(), d.Paused(), d.Rewinds(), w)
	}
	for why, n := range w.dropped {
		if d.Dropped(Why(why)) != n {
			return fmt.Errorf("%d messages %v, want %d", d.Dropped(Why(why)), Why(why), n)
		}
	}
	var due, want []message.ID
	for id, n, ok := d.NextDue(0, ^message.ID(0)); ok; id, n, ok = d.NextDue(id+message.ID(n), ^message.ID(0)) {
		for k := range message.ID(n) {
			due = append(due, id+k)
		}
	}
	for _, id := range w.sorted() {
		if c.waiting[id] == 0 && w.held[id] == 0 {
			want = append(want, id)
		}
		if n, _ := d.Counts(id); n != w.failed[id] {
			return fmt.Errorf("message %v failed %d times, want %d", id, n, w.failed[id])
		}
	}
	if !slices.Equal(due, want) {
		return fmt.Errorf("messages %v may be delivered, want %v", due, want)
	}
	values := d.Values(nil, "", "", 1000)
	for _, v := range values {
		if w.newest[v.Key] != v.ID || v.Batch.First != c.facts[v.ID].first {
			return fmt.Errorf("key %q: %+v, want message %v", v.Key, v, w.newest[v.Key])
		}
	}
	if len(values) != len(w.newest) {
		return fmt.Errorf("%d keys, want %d", len(values), len(w.newest))
	}
	return nil
}

// names returns the ids of the durables, ascending.
func (c *chronicle) names() []uint64 {
	return slices.SortedFunc(maps.Keys(c.wants), func(a, b uint64) int { return cmp.Compare(a, b) })
}
