package store

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/perdure/perdure/message"
)

// ranges holds the undecoded ranges of a command.
type ranges []byte

// valid reports whether r consists of whole ranges whose first id is not above the
// last.
func (r ranges) valid() bool {
	if len(r)%rangeLen != 0 {
		return false
	}
	for ; len(r) > 0; r = r[rangeLen:] {
		if at := r.first(); at.First == 0 || at.First > at.Last {
			return false
		}
	}
	return true
}

func (r ranges) first() Range {
	le := binary.LittleEndian
	return Range{First: message.ID(le.Uint64(r)), Last: message.ID(le.Uint64(r[8:]))}
}

// applySettle applies a Settle.
func (m *Machine) applySettle(c []byte) (Result, error) {
	if len(c) < settleHeader || !ranges(c[settleHeader:]).valid() {
		return invalid("settle is cut off or has a bad range"), nil
	}
	id := binary.LittleEndian.Uint64(c[1:])
	d := m.byID[id]
	if d == nil {
		return noDurable(id), nil
	}
	for r := ranges(c[settleHeader:]); len(r) > 0; r = r[rangeLen:] {
		if _, err := m.acknowledge(d, r.first()); err != nil {
			return Result{}, err
		}
	}
	return Result{Durable: id}, nil
}

// acknowledge settles the messages of r that are pending in d, and returns their number.
func (m *Machine) acknowledge(d *durableState, r Range) (uint64, error) {
	n, err := m.release(d, r.First, r.Last)
	if n > 0 {
		d.touch()
		d.acked += n
		m.tallyAcknowledged(d, n)
	}
	return n, err
}

// release is discharge for messages that a subscriber has settled.
func (m *Machine) release(d *durableState, first, last message.ID) (uint64, error) {
	if d.replays(first, last) {
		m.progress(d)
	}
	return m.discharge(d, first, last)
}

// discharge removes the pending ids in [first, last] from d and from the index. In a keyed
// durable, it deletes their keys.
func (m *Machine) discharge(d *durableState, first, last message.ID) (uint64, error) {
	m.beforeDelete(d, first, last)
	n, err := m.remove(d, first, last)
	if n > 0 && d.keyed() {
		m.deleteKeys(d, first, last)
	}
	return n, err
}

// remove is discharge without the deletion of keys.
func (m *Machine) remove(d *durableState, first, last message.ID) (uint64, error) {
	s := d.store
	var err error
	s.crammed = false
	d.noteLeaving(first, last)
	d.pending.Runs(first, last, func(id message.ID, n uint64) bool {
		d.relieveOpen(id, n)
		s.spare.leave(d, id, n)
		err = m.releaseRun(s, id, n)
		return err == nil
	})
	if err != nil {
		return 0, fmt.Errorf("durable %d: %w", d.id, err)
	}
	n := d.pending.RemoveRange(first, last)
	if n > 0 {
		if !d.counts.Empty() {
			d.counts.RemoveRange(first, last)
		}
		d.prune()
		if d.ext != nil {
			d.ext.held.set.Delete(first, last)
			d.ext.owners.remove(first, last)
			d.ext.leases.remove(first, last)
			d.leaveSets(first, last, n)
		}
		d.unsort(first, last)
	}
	return n, nil
}

// releaseRun removes one pair from each of the n messages of s from first on.
func (m *Machine) releaseRun(s *storeState, first message.ID, n uint64) (err error) {
	var dead Range // from the first to the last batch that died
	messages, bytes, ok := s.index.release(first, n, func(b *batch, needed uint32) {
		if b.live == 0 {
			dead = Range{cmp.Or(dead.First, b.first), b.last()}
		}
		if !m.entries.change(b, needed, m.applied) {
			err = fmt.Errorf("%w: entry %d has a batch of store %d but is not live", ErrState, b.entry, s.id)
		}
	})
	s.messages -= messages
	s.bytes -= bytes
	if ok && dead.First != 0 {
		s.sweep(dead)
	}
	if !ok && err == nil {
		err = fmt.Errorf("%w: %d messages from %v on are pending but not in the index of store %d", ErrState, n, first, s.id)
	}
	return err
}

// applyRelease applies a Release. It skips messages that are not pending.
func (m *Machine) applyRelease(c []byte) Result {
	if len(c) < releaseHeader || c[9] > 1 || !ranges(c[releaseHeader:]).valid() {
		return invalid("release is cut off or has a bad range")
	}
	id := binary.LittleEndian.Uint64(c[1:])
	d := m.byID[id]
	if d == nil {
		return noDurable(id)
	}
	if c[9] == 0 {
		return Result{Durable: id}
	}
	for r := ranges(c[releaseHeader:]); len(r) > 0; r = r[rangeLen:] {
		at := r.first()
		d.pending.Runs(at.First, at.Last, func(id message.ID, n uint64) bool {
			for k := range n {
				d.counts.Add(id + message.ID(k))
			}
			return true
		})
	}
	return Result{Durable: id}
}

// applyWatermark applies a Watermark. The watermark never falls. The command also
// announces that the leader delivers, which matters for the counts after a change of
// leader.
func (m *Machine) applyWatermark(c []byte) Result {
	if len(c) != watermarkLen {
		return invalid("watermark has the wrong length")
	}
	id := binary.LittleEndian.Uint64(c[1:])
	d := m.byID[id]
	if d == nil {
		return noDurable(id)
	}
	at := message.ID(binary.LittleEndian.Uint64(c[9:]))
	if at > d.watermark || !d.handing {
		d.touch()
		d.watermark, d.handing = max(d.watermark, at), true
	}
	return Result{Durable: id}
}
