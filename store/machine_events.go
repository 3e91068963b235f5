package store

import "slices"

// Events is what the leader's dispatch must know about applied entries. It is not part of the state.
// Each list of numbers has ids of durables.
type Events struct {
	Touched []uint64 // have gained pending messages; in the order in which they first did
	Removed []uint64 // were deleted
	// Adopted are dynamic durables that a definition has adopted. They are in Removed too: their
	// subscribers continue with the durable that has the name now.
	Adopted []uint64
	Sealed  []uint64     // their store was sealed
	Rewound []uint64     // their subscribers must start again
	Changed []uint64     // got another matcher or other own rules
	Lost    []Lost       // messages that were dropped, or settled by a transaction
	Ripe    []Lost       // messages whose wait has ended
	Revised []RosterName // rosters that have changed; see [Machine.Renewed]
	// Condemned have new messages in [Durable.Condemned].
	Condemned []uint64
	// Overfull may have an excess: see [Machine.Excess].
	Overfull []uint64
	// Unused were deleted by their durable_ttl. They are in Removed too.
	Unused []Unused
	// Replaced says that a load has begun or was committed, so that dispatch must restart. It restarts at
	// the beginning of a load too, so that no acknowledgement of an earlier delivery follows the commit.
	Replaced bool
}

// events collects the next [Events], and has the other things that only this replica knows.
type events struct {
	Events
	touched []*durableState // become Events.Touched
	cursors []*Cursor       // the open ones
	thin    thinBatches
}

// Events returns the events since the last call. Their lists are valid until the next Apply. Call it after
// each Apply, even without leading, so that events do not pile up.
func (m *Machine) Events() Events {
	e := m.events.Events
	for _, d := range m.events.touched {
		d.touched = false
		e.Touched = append(e.Touched, d.id)
	}
	m.events.touched = m.events.touched[:0]
	m.events.Events = Events{
		Touched: e.Touched[:0], Removed: e.Removed[:0], Adopted: e.Adopted[:0], Sealed: e.Sealed[:0], Rewound: e.Rewound[:0],
		Lost: e.Lost[:0], Ripe: e.Ripe[:0], Revised: e.Revised[:0], Condemned: e.Condemned[:0], Changed: e.Changed[:0], Overfull: e.Overfull[:0],
		Unused: e.Unused[:0],
	}
	m.rosters.before, m.rosters.reported = m.rosters.reported, m.rosters.token
	return e
}

func (e *events) touch(d *durableState) {
	if !d.touched {
		d.touched = true
		e.touched = append(e.touched, d)
	}
}

// forget drops the events of a durable that is deleted.
func (e *events) forget(d *durableState) {
	if d.touched {
		e.touched = slices.DeleteFunc(e.touched, func(o *durableState) bool { return o == d })
	}
}

// Unused describes a durable that its durable_ttl has deleted.
type Unused struct {
	Store, Name string
	Messages    uint64 // that were pending
	TTL         int64  // in nanoseconds
}

// Lost is some messages of one durable.
type Lost struct {
	Durable uint64
	Range
}

func (e *events) lose(durable uint64, r Range) {
	if n := len(e.Lost); n > 0 {
		if l := &e.Lost[n-1]; l.Durable == durable && r.First != 0 && l.Last+1 == r.First {
			l.Last = r.Last
			return
		}
	}
	e.Lost = append(e.Lost, Lost{durable, r})
}

// ripe notes that the wait of messages of d has ended.
func (e *events) ripe(d *durableState, r Range) {
	if d.pending.Overlaps(r.First, r.Last) {
		e.Ripe = append(e.Ripe, Lost{d.id, r})
	}
}
