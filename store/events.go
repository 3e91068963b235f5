package store

import "slices"

// events is what the leader's dispatch must know about applied entries. It is not part
// of the state.
type events struct {
	touched  []*durableState
	attached []*durableState
	removed  []uint64
	adopted  []uint64
	sealed   []uint64
	lost     []Lost
	rewound  []uint64
	due      []Lost
	revised  []RosterName
	cursors  []*Cursor // the open ones
	thin     thinBatches
	replaced bool
	out      []uint64
}

func (e *events) touch(d *durableState) {
	if !d.touched {
		d.touched = true
		e.touched = append(e.touched, d)
	}
}

func (e *events) attach(d *durableState) {
	if !d.attached {
		d.attached = true
		e.attached = append(e.attached, d)
	}
}

// forget drops the events of a durable that is deleted.
func (e *events) forget(d *durableState) {
	same := func(o *durableState) bool { return o == d }
	if d.touched {
		e.touched = slices.DeleteFunc(e.touched, same)
	}
	if d.attached {
		e.attached = slices.DeleteFunc(e.attached, same)
	}
}

// Lost says that a durable no longer wants some messages.
type Lost struct {
	Durable uint64
	Range
}

func (e *events) lose(durable uint64, r Range) {
	if n := len(e.lost); n > 0 {
		if l := &e.lost[n-1]; l.Durable == durable && r.First != 0 && l.Last+1 == r.First {
			l.Last = r.Last
			return
		}
	}
	e.lost = append(e.lost, Lost{durable, r})
}

// drain empties a list, and returns its elements. They are valid until the list grows again.
func drain[T any](list *[]T) []T {
	all := *list
	*list = all[:0]
	return all
}

// report empties a list of durables, and returns a copy in out.
func (e *events) report(list *[]uint64) []uint64 {
	e.out = append(e.out[:0], drain(list)...)
	return e.out
}

// Rewound returns the durables that were rewound since the last call, as Touched does. Their
// subscribers must start again.
func (m *Machine) Rewound() []uint64 { return m.events.report(&m.events.rewound) }

// Lost returns the messages that were dropped, or settled by a transaction, since the last call. The
// slice is valid until the next Apply.
func (m *Machine) Lost() []Lost { return drain(&m.events.lost) }

// Touched returns the durables that gained pending messages since the last call, in the
// order in which they first did. The slice is valid until the next call of any method
// that returns events. Call these methods after each Apply, even without leading, so
// that events do not pile up.
func (m *Machine) Touched() []uint64 {
	out := m.events.out[:0]
	for _, d := range m.events.touched {
		d.touched = false
		out = append(out, d.id)
	}
	m.events.touched, m.events.out = m.events.touched[:0], out
	return out
}

// Attached returns the standard durables whose attachment changed since the
// last call, as Touched does.
func (m *Machine) Attached() []uint64 {
	out := m.events.out[:0]
	for _, d := range m.events.attached {
		d.attached = false
		out = append(out, d.id)
	}
	m.events.attached, m.events.out = m.events.attached[:0], out
	return out
}

// Removed returns the durables deleted since the last call, as Touched does.
func (m *Machine) Removed() []uint64 { return m.events.report(&m.events.removed) }

// Adopted returns the dynamic durables that a definition adopted since the last call,
// as Touched does. Removed returns them too: their subscribers continue with the
// durable that has the name now.
func (m *Machine) Adopted() []uint64 { return m.events.report(&m.events.adopted) }

// Replaced reports whether, since the last call, a load has begun or was committed, so
// that dispatch must restart. It restarts at the beginning of a load too, so that no
// acknowledgement of an earlier delivery follows the commit.
func (m *Machine) Replaced() bool {
	replaced := m.events.replaced
	m.events.replaced = false
	return replaced
}

// ripe notes that the wait of messages of d has ended.
func (e *events) ripe(d *durableState, r Range) {
	if d.pending.Overlaps(r.First, r.Last) {
		e.due = append(e.due, Lost{d.id, r})
	}
}

// Ripe returns the messages whose wait has ended since the last call, as Lost does.
func (m *Machine) Ripe() []Lost { return drain(&m.events.due) }
