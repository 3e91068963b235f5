package store

import (
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// The machine usually deletes a message that expires, or that a limit discards. It cannot do that if the message must
// become a dead letter, because it has no bodies. Nor does it know which messages subscribers hold. With such rules it
// condemns the message instead, and the leader removes it when nobody holds it.
//
// A condemned message is still pending, so its holder can acknowledge it. It is not due, has no rank, and counts for
// no limit of the durable. The set of a condemned message is its [Why].

// open returns the pending messages of d that are not condemned.
func (d *durableState) open() *durable.Pending {
	x := d.ext
	if x == nil || x.open == nil && x.condemned.Len() == 0 {
		return &d.pending
	}
	if x.open == nil {
		x.open = new(durable.Set)
		x.open.AddAll(&d.pending)
		for first, n, ok := x.condemned.NextRun(0); ok; first, n, ok = x.condemned.NextRun(first + message.ID(n)) {
			x.open.Delete(first, first+message.ID(n-1))
		}
	}
	return &x.open.Pending
}

// opened notes that messages are pending in d, and not condemned.
func (d *durableState) opened(r Range) {
	if d.ext != nil && d.ext.open != nil {
		d.pending.Runs(r.First, r.Last, func(first message.ID, n uint64) bool {
			d.ext.open.Add(first, first+message.ID(n-1))
			return true
		})
	}
}

// leaveSets removes ids from the sets that d has beside its pending messages. So many of them were pending.
func (d *durableState) leaveSets(first, last message.ID, n uint64) {
	x := d.ext
	x.condemned.Remove(first, last, n, nil)
	if x.open != nil {
		x.open.Delete(first, last)
	}
	if x.ranks.there {
		d.leaveRanks(first, last, n)
	}
}

// letters reports whether the rules of d make dead letters of the messages that leave for a reason.
func (d *durableState) letters(why Why) bool {
	return why == Expired && d.rules.GetDeadLetterExpired() || why == Discarded && d.rules.GetDeadLetterDiscarded()
}

// shed applies a time to live or a limit to the messages of d from first to last: it deletes or condemns them.
// It leaves those alone that are condemned already.
func (m *Machine) shed(d *durableState, first, last message.ID, why Why) error {
	return m.shedSparing(d, first, last, why, d.watermark)
}

// shedSparing is shed for a caller who knows that no subscriber holds any of these messages above held.
func (m *Machine) shedSparing(d *durableState, first, last message.ID, why Why, held message.ID) error {
	var spared message.ID // the messages up to it are condemned
	switch {
	case d.keyed():
	case d.letters(why):
		spared = last
	case d.rules.GetSpareHeld():
		spared = min(last, held)
	}
	if (spared == 0 || spared < first) && d.open().Len() == d.pending.Len() {
		_, err := m.drop(d, first, last, why)
		return err
	}
	for {
		id, n, ok := d.open().NextRun(first)
		if !ok || id > last {
			return nil
		}
		end := min(id+message.ID(n-1), last)
		if id <= spared {
			end = min(end, spared)
			m.condemn(d, Range{id, end}, why)
		} else if _, err := m.drop(d, id, end, why); err != nil {
			return err
		}
		first = end + 1
	}
}

// condemn condemns a run of open messages.
func (m *Machine) condemn(d *durableState, r Range, why Why) {
	n := uint64(r.Last-r.First) + 1
	d.relieve(r.First, n)
	d.extend()
	d.leaveSets(r.First, r.Last, n)
	d.ext.condemned.Add(int(why), r.First, n)
	if list := m.events.Condemned; len(list) == 0 || list[len(list)-1] != d.id {
		m.events.Condemned = append(list, d.id)
	}
}

// pardon makes the condemned messages of r open again, because a replay wants them.
func (d *durableState) pardon(r Range, rank int) {
	for d.ext.condemned.Len() > 0 {
		id, n, ok := d.ext.condemned.NextRun(r.First)
		if !ok || id > r.Last {
			return
		}
		n = min(n, uint64(r.Last-id)+1)
		d.ext.condemned.Remove(id, id+message.ID(n-1), n, nil)
		d.regain(id, n, rank)
	}
}

// regain notes that a replay has made n messages from first on pending and open.
func (d *durableState) regain(first message.ID, n uint64, rank int) {
	d.burden(first, n)
	d.rescan(first)
	if d.opened(Range{first, first + message.ID(n-1)}); d.ranked() {
		d.ext.ranked.Add(min(rank, len(d.ext.ranks.list)-1), first, n)
	}
}

// Condemned returns the messages that have expired or were discarded, and wait for the leader. Only read them.
func (v Durable) Condemned() *durable.Sets { return &v.d.extensions().condemned }

// Letters reports whether the messages that leave the durable for a reason become dead letters.
func (v Durable) Letters(why Why) bool { return why == Failed || v.d.letters(why) }

// WithCondemned returns the durables that have condemned messages.
func (m *Machine) WithCondemned() (ids []uint64) {
	for _, d := range m.durables {
		if d.ext != nil && d.ext.condemned.Len() > 0 {
			ids = append(ids, d.id)
		}
	}
	return ids
}
