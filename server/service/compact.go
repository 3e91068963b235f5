package service

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const (
	// pinnedSlack is how many more bytes than it needs a cluster may pin before its leader compacts.
	pinnedSlack = 4 << 20
	// A sweep takes only entries that are older than sweepDelay, in nanoseconds. So it leaves alone the
	// batches that subscribers are working through. The delay doubles after each sweep that moved
	// nothing, up to sweepDelayMost.
	sweepDelay     = 1e9
	sweepDelayMost = 32e9
	// shortGain is how many bytes a sweep must free for each one that it writes to a nearly full disk.
	shortGain = 8
)

// compacting is the leader's part in compaction. Times are in Now.Mono.
type compacting struct {
	asked bool // OnPinned has run, and NextSparse has not reported the end yet
	sweep store.Sweep
	due   int64 // when the sweep begins; 0 if there is none
	delay int64 // before the last sweep; 0 if that one has moved something
}

// wasteful reports whether this service leads, and should compact.
func (s *Core) wasteful() bool {
	pinned, needed := s.Machine.Pinned()
	return pinned > needed+pinnedSlack && s.led && !s.Machine.Suspended()
}

// notePinned asks for compaction if it is due.
func (s *Core) notePinned() {
	if c := &s.compacting; !c.asked && s.wasteful() {
		c.asked = true
		s.OnPinned()
	}
}

// NextSparse returns batches to compact. The caller proposes them, calls Compacted if that succeeds, and
// asks again. Without batches, wait is the time until the next call, in nanoseconds. If ok is false, there
// is nothing to do until OnPinned runs. short says that a disk of the cluster is nearly full.
func (s *Core) NextSparse(short bool, now cluster.Now) (list []store.Sparse, wait int64, ok bool) {
	c := &s.compacting
	begun := c.due != 0 && c.sweep.Begun() // such a sweep goes to its end, so that the next one is not due soon
	if !s.wasteful() && (!begun || !s.led || s.Machine.Suspended()) {
		*c = compacting{}
		return nil, 0, false
	}
	if c.due == 0 {
		c.delay = min(max(2*c.delay, sweepDelay), sweepDelayMost)
		c.sweep, c.due = store.Sweep{Before: s.Machine.Applied() + 1}, now.Mono+c.delay
	}
	if now.Mono < c.due {
		return nil, c.due - now.Mono, true
	}
	if c.sweep.Gain = 1; short {
		c.sweep.Gain = shortGain
	}
	list, more := s.Machine.Sparse(&c.sweep)
	if !more {
		c.due = 0
	}
	return list, 0, true
}

// Compacted tells the service that batches from NextSparse have moved.
func (s *Core) Compacted() { s.compacting.delay = 0 }

// Relocate is for a delivery whose entry the log has freed. Its messages were settled meanwhile, or
// compaction has moved them. Relocate returns a delivery of those that are still pending, at their present
// place, and gives the subscriber the credit for the others. ok is false if no message is left.
func (s *Core) Relocate(subscription uint64, d Delivery) (_ Delivery, ok bool) {
	sub := s.subs[subscription]
	if sub == nil {
		return d, false
	}
	was := d.Messages()
	d = s.StillPending(sub.Durable, d)
	gone := dispatch.Credit{Messages: was - d.Messages()}
	gone.Bytes = d.Bytes / was * gone.Messages
	d.Bytes -= gone.Bytes
	s.Grant(subscription, gone)
	return d, len(d.Ranges) > 0
}

// StillPending returns a delivery of those messages of d that a durable still has, at their present place.
func (s *Core) StillPending(durable uint64, d Delivery) Delivery {
	ranges := d.runs()
	d.Ranges = []Range{}
	if v, there := s.Machine.Durable(durable); there {
		for _, r := range ranges {
			v.Pending().Runs(r.First, r.Last, func(id message.ID, n uint64) bool {
				d.Ranges = append(d.Ranges, Range{First: id, Last: id + message.ID(n-1)})
				return true
			})
		}
		d.Counts = slices.DeleteFunc(slices.Clone(d.Counts), func(c Count) bool { return !v.Pending().Contains(c.ID) })
		b, _ := s.Machine.Batch(v.Store(), d.Batch.First)
		d.Batch = dispatch.Batch(b)
	}
	return d
}
