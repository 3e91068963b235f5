package store

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// A last-value or map durable is a durable in which only the newest message of each key is
// pending. Messages without the key are not wanted. Its table says which message belongs to
// which key; the rest of the machine treats these messages like all others.
//
// A key whose message leaves the durable for another reason than a newer message is deleted. A
// deletion gets an id of its own from the store, so that subscribers, who follow the ids, learn
// of it. No message has that id.

// renewal is the change that a batch makes to a key.
type renewal struct {
	key     string
	id      message.ID // of the newest message
	updates uint64     // messages with the key
	old     place      // of the key before the batch
}

// keyed reports whether only the newest message of each key is pending in d.
func (d *durableState) keyed() bool { return d.options.Kind.Keyed() }

// create adds an empty durable to the machine. An earlier keyed durable may have had its name, and
// watchers may still have the keys of that one. So the creation of a keyed durable takes an id, as
// a deletion does, and counts as a forgotten one.
func (m *Machine) create(d *durableState) {
	m.link(d)
	d.rerank()
	s := d.store
	if d.outlet() && s.sealed == 0 {
		m.noteAliases(s, uint64(s.newOutlet(d.name)))
	}
	if m.level < LevelNewKeys || !d.keyed() || s.newest() == 0 || s.sealed != 0 || s.counter == message.MaxCounter {
		return
	}
	m.storeTrack.Touch(&s.mark, s.id)
	s.counter++
	if d.independent {
		m.notePut(s, s.last())
	}
	t := &d.extend().table
	t.track.Touch(&t.top, 0)
	t.floor = s.last()
}

// latest finds out which messages of a batch are the newest of their keys for the keyed
// durables in scratch. It follows match. As that does, it puts the durables into scratch.hits.
func (m *Machine) latest(b message.Batch, first message.ID, how *posting) (pairs uint64) {
	for _, d := range m.scratch.keyed {
		next, matched := d.extend().table.next[:0], d.matcher != nil && !d.independent
		wanted, ids := b.Count(), m.wantedIDs(d, first)
		if matched {
			wanted = len(ids)
		}
		if wanted == 0 {
			d.ext.table.next = next
			continue
		}
		keys := b.Keys(d.rules.GetKey())
		clear(m.scratch.latest)
		for i := range wanted {
			if matched {
				i = int(ids[i] - first)
			}
			m.scratch.text = keys.Key(i, m.scratch.text[:0])
			if len(m.scratch.text) == 0 || how.recovery != nil && (how.skips(d) || d.changedSince(string(m.scratch.text), message.ID(how.recovery.Ids[i]))) {
				continue
			}
			if how.belated && how.recovery == nil && how.outdated(d, string(m.scratch.text), i) {
				continue
			}
			at, again := m.scratch.latest[string(m.scratch.text)]
			if again {
				m.scratch.replaced = append(m.scratch.replaced, next[at].id)
				next[at].id = first + message.ID(i)
				next[at].updates++
				continue
			}
			c := renewal{key: string(m.scratch.text), id: first + message.ID(i), updates: 1}
			c.old = d.ext.table.find(c.key)
			if b.Count() > 1 {
				if m.scratch.latest == nil {
					m.scratch.latest = map[string]int{}
				}
				m.scratch.latest[c.key] = len(next)
			}
			next = append(next, c)
		}
		slices.SortFunc(next, func(a, b renewal) int { return cmp.Compare(a.id, b.id) })
		if how.belated && how.recovery == nil && !how.resent {
			next = d.fitting(next, d.weightOf(new(m.sized(d.store, b))))
		}
		d.scratch.clear()
		for _, c := range next {
			d.scratch.add(int(c.id - first))
		}
		if d.ext.table.next = next; len(next) > 0 {
			m.scratch.hits = append(m.scratch.hits, d)
			pairs += uint64(len(next))
		}
	}
	return pairs
}

// supersede makes the messages that latest found the newest ones of their keys. The caller adds
// them to the pending messages.
func (m *Machine) supersede(d *durableState) error {
	if d.scratch.count == 0 {
		return nil
	}
	t, r := &d.ext.table, &d.ext.record
	d.touch()
	r.touch()
	var old []message.ID
	for _, c := range t.next {
		if id := t.set(c); id != 0 {
			old = append(old, id)
		}
		d.matched += c.updates - 1
		d.acked += c.updates - 1
		r.dropped[Superseded] += c.updates - 1
	}
	m.hashKeys(d)
	slices.Sort(old)
	for len(old) > 0 {
		n := 1
		for n < len(old) && old[n] == old[0]+message.ID(n) {
			n++
		}
		gone, err := m.remove(d, old[0], old[n-1])
		if err != nil {
			return err
		}
		d.acked += gone
		r.dropped[Superseded] += gone
		old = old[n:]
	}
	return nil
}

// deleteKeys deletes the keys of d whose messages had ids in [first, last].
func (m *Machine) deleteKeys(d *durableState, first, last message.ID) {
	s, t := d.store, &d.extend().table
	var gone []keyRef
	t.byID.ascend(first, func(r keyRef) bool {
		if r.id <= last {
			gone = append(gone, r)
		}
		return r.id <= last
	})
	if len(gone) == 0 {
		return
	}
	m.storeTrack.Touch(&s.mark, s.id)
	for _, r := range gone {
		s.counter++
		m.noteDeletion(d)
		t.markDeleted(r, s.last())
	}
	m.hashKeys(d)
	m.events.touch(d)
}

// relieved returns by how much the accounted messages and bytes of s fall when the messages that
// latest found supersede older ones.
func (m *Machine) relieved(s *storeState) (messages, bytes uint64) {
	if s.spec.messageLimit == 0 && s.spec.byteLimit == 0 {
		return 0, 0
	}
	var old []message.ID
	for _, d := range m.scratch.keyed {
		if d.scratch.count == 0 {
			continue
		}
		for _, c := range d.ext.table.next {
			if c.old.present() {
				old = append(old, c.old.id)
			}
		}
	}
	slices.Sort(old)
	for len(old) > 0 {
		b, ok := s.index.get(old[0])
		if !ok {
			return messages, bytes // supersede reports such damage
		}
		n := 1
		for n < len(old) && old[n] <= b.last() {
			n++
		}
		freed := b.without(0).minus(b.without(uint64(n)))
		messages, bytes = messages+freed.messages, bytes+freed.bytes
		old = old[n:]
	}
	return messages, bytes
}

// full is storeState.full for a batch whose messages supersede others.
func (m *Machine) full(s *storeState, messages, bytes uint64) string {
	if len(s.keyed) == 0 {
		return s.full(messages, bytes)
	}
	lessMessages, lessBytes := m.relieved(s)
	before, beforeBytes := s.messages, s.bytes
	s.messages -= min(s.messages, lessMessages)
	s.bytes -= min(s.bytes, lessBytes)
	defer func() { s.messages, s.bytes = before, beforeBytes }()
	return s.full(messages, bytes)
}

// heldKey returns why a condition on a key does not hold, or a result that is OK.
func (m *Machine) heldKey(c *statepb.Condition) Result {
	d := m.byID[c.Durable]
	switch {
	case d == nil:
		return noDurable(c.Durable)
	case !d.keyed():
		return notKeyed(d)
	}
	have := message.ID(0)
	if e := d.extend().table.get(c.Key); e.present() {
		have = e.id
	}
	if uint64(have) == c.Revision {
		return Result{}
	}
	detail := fmt.Sprintf("key %q has revision %v, not %v", c.Key, have, message.ID(c.Revision))
	switch {
	case have == 0:
		detail = fmt.Sprintf("there is no key %q; revision %v was expected", c.Key, message.ID(c.Revision))
	case c.Revision == 0:
		detail = fmt.Sprintf("key %q exists already, with revision %v", c.Key, have)
	}
	return Result{Code: Conflict, Durable: d.id, First: have, Detail: detail}
}

func notKeyed(d *durableState) Result {
	return Result{Code: KindMismatch, Durable: d.id, Detail: fmt.Sprintf("durable %q is %v: it has no keys", d.name, d.options.Kind)}
}

// mayRemove returns why keys cannot be removed, or a result that is OK.
func (m *Machine) mayRemove(c *statepb.RemoveKeys) Result {
	d := m.byID[c.Durable]
	if d == nil {
		return noDurable(c.Durable)
	}
	if !d.keyed() {
		return notKeyed(d)
	}
	if r := m.access.of(d.store.id); r != nil {
		return r.Refuses("no key is deleted")
	}
	return Result{}
}

// removeKeys deletes keys from a durable, and from all others of its store whose keys are the
// same: the next message of the key would reach them, too. It returns how many of the keys the
// durable had.
func (m *Machine) removeKeys(c *statepb.RemoveKeys) (had uint32, err error) {
	target, lost := m.byID[c.Durable], m.lostDeletion(c)
	for _, d := range target.sharers() {
		if d.rules.GetKey() != target.rules.GetKey() || lost != 0 && d != target {
			continue
		}
		for _, key := range c.Keys {
			e := d.extend().table.get(key)
			if !e.present() && lost == 0 {
				m.deleteMissing(d, key)
			}
			if !e.present() || lost != 0 && e.id > lost {
				continue
			}
			if d == target {
				had++
			}
			d.touch()
			n, err := m.release(d, e.id, e.id)
			if err != nil {
				return had, err
			}
			d.acked += n
		}
	}
	return had, nil
}

// Value describes a key of a last-value or map durable.
type Value struct {
	Key     string
	ID      message.ID // of the newest message, or of the deletion
	Updates uint64     // how often the key was set or deleted, this time included
	Deleted bool
	Batch   Batch // with the message, unless the key is deleted
}

func (v Durable) value(key string, e entry) Value {
	out := Value{Key: key, ID: e.id, Updates: e.updates, Deleted: e.deleted}
	if !e.deleted {
		if b, ok := v.d.store.index.get(e.id); ok {
			out.Batch = b.place()
		}
	}
	return out
}

func (v Durable) table() *keyTable {
	if !v.d.keyed() || v.d.ext == nil {
		return new(keyTable)
	}
	return &v.d.ext.table
}

// Value returns the newest message of a key.
func (v Durable) Value(key []byte) (Value, bool) {
	e := v.table().get(string(key))
	if !e.present() {
		return Value{}, false
	}
	return v.value(string(key), e), true
}

// Values appends the keys from one on that begin with a prefix, in order, at most so many.
func (v Durable) Values(dst []Value, prefix, from string, most int) []Value {
	t := v.table()
	t.byKey.ascend(max(prefix, from), func(member []byte) bool {
		key := string(member)
		if most == 0 || !strings.HasPrefix(key, prefix) {
			return false
		}
		most--
		dst = append(dst, v.value(key, t.get(key)))
		return true
	})
	return dst
}

// Changes appends what has changed after an id, in the order of ids, at most so many keys. Each
// key is there once, with its newest message. Deletions up to the id known are left out.
func (v Durable) Changes(dst []Value, after, known message.ID, most int) []Value {
	t := v.table()
	t.after(after, known, func(r keyRef) bool {
		if most--; most < 0 {
			return false
		}
		key, p := t.follow(r)
		dst = append(dst, v.value(key, p.entry))
		return true
	})
	return dst
}

// Forgotten returns the id up to which deletions may be forgotten.
func (v Durable) Forgotten() message.ID { return v.table().floor }

// KeyField returns the name of the field that is the key; "" is the message's own key.
func (v Durable) KeyField() string { return v.d.rules.GetKey() }
