package store

import (
	"cmp"
	"slices"
	"strings"

	"github.com/perdure/perdure/message"
)

const (
	// maxReplaced bounds the replaced values that all cursors of a machine keep.
	maxReplaced = 500_000
	// maxResumed bounds the changes that ResumeCursor looks through.
	maxResumed = 50_000
	// changesAtOnce is how many changes EachChange looks up at once.
	changesAtOnce = 256
)

// Holder keeps log entries readable after they have died. It counts the calls for each entry, and
// does not block.
type Holder interface {
	Hold(index uint64)
	Release(index uint64)
}

// Cursor reads the keys of a durable in order, as they were at one moment, while the machine goes on
// applying entries. It keeps the old value of each key that changes before the cursor has passed it.
// A cursor is no part of the state, and any replica can have one.
type Cursor struct {
	m        *Machine
	d        *durableState
	log      Holder
	moment   message.ID
	prefix   string
	from     string              // the cursor has passed the keys before it
	replaced tree[string, Value] // the log holds their entries
}

// OpenCursor returns a cursor at the present moment. It has the keys that begin with prefix, and are not
// less than from. The caller must close it.
func (m *Machine) OpenCursor(v Durable, prefix, from string, log Holder) *Cursor {
	c := &Cursor{m: m, d: v.d, log: log, moment: v.d.store.last(), prefix: prefix, from: from}
	m.events.cursors = append(m.events.cursors, c)
	return c
}

// ResumeCursor is OpenCursor for an earlier moment. It returns nil if one of the keys may have changed
// since then.
func (m *Machine) ResumeCursor(v Durable, prefix, from string, log Holder, moment message.ID) *Cursor {
	if st := (Store{v.d.store}); moment > st.LastID() || st.ForkedSince(moment) || v.Forgotten() > moment {
		return nil
	}
	same, n := true, 0
	v.EachChange(moment, func(changed *Value) bool {
		n++
		same = n <= maxResumed && (changed.Key < from || !strings.HasPrefix(changed.Key, prefix))
		return same
	})
	if !same {
		return nil
	}
	c := m.OpenCursor(v, prefix, from, log)
	c.moment = moment
	return c
}

// EachChange calls yield with what Changes would append, until yield returns false. yield must not keep
// the pointer.
func (v Durable) EachChange(after message.ID, yield func(*Value) bool) {
	var found []Value
	for most := 2; ; most = min(4*most, changesAtOnce) { // most callers need only one or two
		found = v.Changes(found[:0], after, 0, most)
		for i := range found {
			if !yield(&found[i]) {
				return
			}
		}
		if len(found) < most {
			return
		}
		after = found[most-1].ID
	}
}

// Moment returns the last id of the store at the cursor's moment.
func (c *Cursor) Moment() message.ID { return c.moment }

// Valid reports whether the cursor can still read. It cannot if its durable was deleted or replaced, or if
// too many keys have changed.
func (c *Cursor) Valid() bool {
	return c.m.byID[c.d.id] == c.d && slices.Contains(c.m.events.cursors, c)
}

// Page returns the keys from one on that the cursor has not passed, and does not move the cursor. It looks at about
// most keys, and returns fewer if some are new. next is the key at which the next page begins, or "" if there is none.
func (c *Cursor) Page(from string, most int) (page []Value, next string) {
	from = max(from, c.from)
	page = Durable{c.d}.Values(make([]Value, 0, most), c.prefix, from, most)
	if len(page) == most {
		next = page[most-1].Key + "\x00"
	}
	page = slices.DeleteFunc(page, func(v Value) bool { return v.ID > c.moment })
	unchanged := len(page)
	treeOf(&c.replaced).Ascend(from, func(key string, v Value) bool {
		if next != "" && key >= next {
			return false
		}
		if len(page) == unchanged+most {
			next = key
			return false
		}
		page = append(page, v)
		return true
	})
	if len(page) > unchanged {
		page = slices.DeleteFunc(page, func(v Value) bool { return next != "" && v.Key >= next })
		slices.SortFunc(page, func(a, b Value) int { return cmp.Compare(a.Key, b.Key) })
	}
	return page, next
}

// Pass moves the cursor forward to a key. The caller has read the messages of the keys before it.
func (c *Cursor) Pass(next string) {
	c.from = max(c.from, next)
	for key, v, ok := treeOf(&c.replaced).Min(); ok && key < c.from; key, v, ok = treeOf(&c.replaced).Min() {
		treeOf(&c.replaced).PopMin()
		c.log.Release(v.Batch.Index)
	}
}

// Close ends the cursor. It may be called again.
func (c *Cursor) Close() {
	c.m.events.cursors = slices.DeleteFunc(c.m.events.cursors, func(o *Cursor) bool { return o == c })
	for _, v := range treeOf(&c.replaced).Scan {
		c.log.Release(v.Batch.Index)
	}
	c.replaced = tree[string, Value]{}
}

// hasCursor reports whether a cursor reads d.
func (m *Machine) hasCursor(d *durableState) bool {
	return slices.ContainsFunc(m.events.cursors, func(c *Cursor) bool { return c.d == d })
}

// beforeSupersede gives the cursors of d the values that the messages in d.scratch will replace. b has these
// messages, and its ids begin at first.
func (m *Machine) beforeSupersede(d *durableState, b message.Batch, first message.ID) {
	if !m.hasCursor(d) {
		return
	}
	keys := b.Keys(d.rules.GetKey())
	var key []byte
	for _, id := range m.wantedIDs(d, first) {
		key = keys.Key(int(id-first), key[:0])
		if old, ok := (Durable{d}).Value(key); ok {
			m.keepReplaced(d, &old)
		}
	}
}

// beforeDelete gives the cursors of d the values whose messages have ids in [first, last].
func (m *Machine) beforeDelete(d *durableState, first, last message.ID) {
	if !m.hasCursor(d) {
		return
	}
	Durable{d}.EachChange(max(first, 1)-1, func(old *Value) bool {
		if old.ID <= last && !old.Deleted {
			m.keepReplaced(d, old)
		}
		return old.ID < last
	})
}

// keepReplaced gives a value to the cursors that still need it. At the limit, it closes the cursor that keeps
// the most.
func (m *Machine) keepReplaced(d *durableState, old *Value) {
	kept := 0
	for _, c := range m.events.cursors {
		if c.d == d && old.ID <= c.moment && old.Key >= c.from && strings.HasPrefix(old.Key, c.prefix) {
			if _, again := treeOf(&c.replaced).Set(old.Key, *old); !again {
				c.log.Hold(old.Batch.Index)
			}
		}
		kept += treeOf(&c.replaced).Len()
	}
	if kept > maxReplaced {
		slices.MaxFunc(m.events.cursors, func(a, b *Cursor) int { return cmp.Compare(treeOf(&a.replaced).Len(), treeOf(&b.replaced).Len()) }).Close()
	}
}
