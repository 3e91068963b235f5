package store

import (
	"github.com/perdure/perdure/message"
)

// Replayed messages are old, and there may be many. So the rules of a durable would delete them at once,
// or delete new messages in their place. A reprieve prevents both.

// reprieve says how the rules of a durable apply since it was rewound. Its limits count only the
// messages after last. For the messages from first on, its time to live begins at since at the earliest.
// That includes those after last, because they wait behind the replayed ones.
type reprieve struct {
	first, last message.ID // of the replay; 0 without a reprieve
	since       int64      // the store's time of the rewind, or of the replay's last progress
}

// reprieve returns the reprieve of d, which may be the zero value.
func (d *durableState) reprieve() reprieve { return d.extensions().record.reprieve }

// replays reports whether a replayed message in [first, last] is pending in d.
func (d *durableState) replays(first, last message.ID) bool {
	if d.ext == nil {
		return false
	}
	r := &d.ext.record.reprieve
	return r.last != 0 && first <= r.last && d.pending.Overlaps(max(first, r.first), min(last, r.last))
}

// beginReplay begins a replay of the messages from an id on, which the store has assigned.
func (m *Machine) beginReplay(d *durableState, from message.ID) {
	r := &d.ext.record
	if r.replay.next != 0 {
		from = min(from, r.replay.next)
	}
	r.replay.next, r.replay.end = from, d.store.last()
	m.grant(d, from, d.store.last())
}

// grant gives the messages between two ids a reprieve. It includes the rest of an earlier one.
func (m *Machine) grant(d *durableState, from, last message.ID) {
	r := &d.ext.record
	if r.touch(); d.replays(0, from) {
		from = min(from, r.reprieve.first)
	}
	m.timed(d.store)
	r.reprieve = reprieve{first: from, last: last, since: m.now(d.store)}
	d.quota.forget()
}

// progress restarts the time to live of the messages that the reprieve of d covers. So a replay that takes longer than
// that time is complete, and one that no subscriber reads still expires.
func (m *Machine) progress(d *durableState) {
	if r := &d.ext.record; r.reprieve.last != 0 {
		r.touch()
		r.reprieve.since = m.now(d.store)
	}
}

// born returns the store's time from which the time to live of d counts for b. It never falls from one
// batch to the next.
func (d *durableState) born(b *batch) int64 {
	born := d.store.born(b)
	if r := d.reprieve(); r.last != 0 && b.last() >= r.first {
		return max(born, r.since)
	}
	return born
}

// Renewed reports whether a rewind has restarted the time to live of pending messages. The message_ttl
// of the durable then does not count from the stamp of batches that end at or after from.
func (v Durable) Renewed() (from message.ID, ok bool) {
	r := v.d.reprieve()
	if r.last == 0 || v.d.replaying() {
		return r.first, r.last != 0
	}
	id, _, ok := v.d.pending.NextRun(r.first)
	if !ok || id <= r.last {
		return r.first, ok
	}
	b, ok := v.d.store.index.get(id)
	return r.first, ok && v.d.store.born(b) < r.since
}

// skip ends the part of a replay up to an id.
func (m *Machine) skip(d *durableState, last message.ID) {
	if m.level < LevelRewind || !d.replaying() || last < d.ext.record.replay.next {
		return
	}
	r := &d.ext.record
	r.touch()
	if r.replay.next = last + 1; last >= r.replay.end {
		r.replay.next, r.replay.end = 0, 0
	}
	m.events.touch(d) // later messages have waited for the replay
	m.releaseHeld(d.store)
}

// replaying reports whether a replay of d is under way.
func (d *durableState) replaying() bool { return d.ext != nil && d.ext.record.replay.next != 0 }
