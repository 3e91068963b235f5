package store

import (
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// The message_ttl of a durable bounds how long a message waits for a subscriber. If it counted from the publish, a message with a
// longer delay would be confirmed and never delivered. So from LevelDeliverable on, it counts from the end of the message's wait.
//
// Messages expire in a scan of the batches, oldest first. That scan skips the messages that wait or have waited, and remembers how far
// it has come. The durable notes when each wait has ended, and these messages expire in the order of those times.
//
// Invariant: each open message up to the end of the scan still waits, or is among the ripened ones.
//
// For example, a durable has a message_ttl of 3 s, and a message has a delay of 4 s. The scan passes it after 3 s. It
// ripens after 4 s, and expires after 7 s.

// scanned says how far the scan for expired messages has come. It has a page only while it has skipped an open message.
type scanned struct {
	singlePage
	through message.ID
}

// AppendPage implements [extension].
func (x *scanned) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	return putInts(dst, uint64(x.through)), x.has(page)
}

// LoadPage implements [extension].
func (x *scanned) LoadPage(page uint64, value []byte) error {
	err := x.loaded(page)
	if err != nil {
		return err
	}
	d := decoder{b: value}
	x.through = message.ID(d.uint64())
	return d.end()
}

// CountsFromDue reports whether the message_ttl of a durable counts from the end of a wait. Keyed durables, retention and links do not wait.
func (m *Machine) CountsFromDue(v Durable) bool {
	return m.level >= LevelDeliverable && !v.d.keyed() && !v.d.retains() && !v.d.outlet()
}

// noteRipe notes that the wait of the messages of r has ended now.
func (m *Machine) noteRipe(d *durableState, r Range) {
	if !m.CountsFromDue(Durable{d}) {
		return
	}
	if d.rules.GetMessageTtl() <= 0 {
		d.rescan(r.First) // for a later message_ttl
		return
	}
	w := &d.extend().ripened
	d.pending.Runs(r.First, r.Last, func(first message.ID, n uint64) bool {
		w.add(m.now(d.store), first, first+message.ID(n-1))
		return true
	})
	w.sweep(func(r Range) bool { return d.pending.Overlaps(r.First, r.Last) })
}

// rescan makes the scan look at the messages from an id on again.
func (d *durableState) rescan(from message.ID) {
	if from <= d.extensions().scanned.through {
		d.endScan(from - 1)
	}
}

// endScan records that the scan has passed the messages up to an id.
func (d *durableState) endScan(through message.ID) {
	skipped := through > 0 && d.open().Overlaps(1, through)
	switch {
	case skipped:
		d.extend().scanned.touch()
		d.ext.scanned.through = through
	case d.ext != nil:
		d.ext.scanned.drop()
		d.ext.scanned.through = 0
	}
}

// expireRipened expires the messages of d whose wait has ended a message_ttl ago, and sets the next alarm.
func (m *Machine) expireRipened(d *durableState, work *budget) error {
	if d.extensions().ripened.Len() == 0 {
		return nil
	}
	w, ttl := &d.ext.ripened, d.rules.MessageTtl
	before := m.now(d.store) - ttl
	reprieved := d.reprieve().last != 0 && d.reprieve().since > before
	for work.mayExpire() {
		r, ok := w.TakePart(before, m.stride())
		if !ok {
			break
		}
		w.set.Delete(r.First, r.Last)
		work.spend(0)
		if reprieved { // the scan knows what the reprieve covers
			d.rescan(r.First)
			continue
		}
		for from := r.First; from <= r.Last; {
			from = work.expiry.visit(&d.store.index, Range{from, r.Last}, 1) + 1
		}
		err := m.shed(d, r.First, r.Last, Expired)
		if err != nil {
			return err
		}
	}
	if at, ok := w.Next(); ok {
		m.alarmTTL(d, at+ttl)
	}
	return nil
}

// expireScanned expires the messages of d that the scan has found in old batches, except those that wait or have waited.
func (m *Machine) expireScanned(d *durableState, found Range) error {
	if !m.CountsFromDue(Durable{d}) {
		return m.shed(d, 0, found.Last, Expired)
	}
	var runs []Range
	outside(&d.store.ext.timed.set, found, func(r Range) {
		outside(&d.store.ext.delayed.set, r, func(r Range) {
			outside(&d.extensions().ripened.set, r, func(r Range) { runs = append(runs, r) })
		})
	})
	for _, r := range runs {
		err := m.shed(d, r.First, r.Last, Expired)
		if err != nil {
			return err
		}
	}
	d.endScan(found.Last)
	return nil
}

// hasRipened reports whether the message_ttl of d counts from the end of a wait for some message of b.
func (d *durableState) hasRipened(b *batch) bool {
	return d.extensions().ripened.set.Overlaps(b.first, b.last())
}
