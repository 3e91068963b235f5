package client

import (
	"fmt"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// maxRuns bounds the runs that a publisher remembers, at 24 bytes each. Beyond that it joins the older
// ones in pairs. A loss that begins within such a pair is counted too high.
const maxRuns = 1 << 15

// confirmed remembers what the store has confirmed to a publisher, so that the publisher can tell what a
// fork has cut off. It holds the ids of messages. Transactions may write to other stores, so for them it
// holds sequences of the session. It does no I/O. The publisher's lock guards it.
type confirmed struct{ runs []run }

// run has n of the numbers from first to last. It has all of them unless it was joined with another.
type run struct{ first, last, n uint64 }

// add adds n numbers from first on. They are higher than all earlier ones.
func (c *confirmed) add(first, n uint64) {
	if at := len(c.runs) - 1; at >= 0 && c.runs[at].last+1 == first {
		c.runs[at].last += n
		c.runs[at].n += n
		return
	}
	if len(c.runs) == maxRuns {
		kept := c.runs[:0]
		for pair := range slices.Chunk(c.runs[:maxRuns/2], 2) {
			kept = append(kept, run{pair[0].first, pair[1].last, pair[0].n + pair[1].n})
		}
		c.runs = append(kept, c.runs[maxRuns/2:]...)
	}
	c.runs = append(c.runs, run{first, first + n - 1, n})
}

// cut removes the numbers above last, and returns them as one run.
func (c *confirmed) cut(last uint64) (lost run) {
	for at := len(c.runs) - 1; at >= 0 && c.runs[at].last > last; at-- {
		r := &c.runs[at]
		lost.first, lost.last = max(r.first, last+1), max(lost.last, r.last)
		if r.first > last {
			lost.n += r.n
			c.runs = c.runs[:at]
			continue
		}
		n := min(r.n-1, r.last-last)
		lost.n += n
		r.last, r.n = last, r.n-n
	}
	return lost
}

// remember notes that the oldest batch is stored. Only events need that.
func (p *Publisher) remember(o *perdurepb.PublishOutcome) {
	switch {
	case p.c.events == nil:
	case p.cfg.confirm:
		p.mu.confirmed.add(o.Sequence, 1)
	case o.Duplicate && len(p.mu.confirmed.runs) > 0 && o.FirstId <= p.mu.confirmed.runs[len(p.mu.confirmed.runs)-1].last:
		// A repeat under a publish key has ids from before.
	case o.FirstId != 0 && o.Count > 0:
		p.mu.confirmed.add(o.FirstId, uint64(o.Count))
	}
}

// reportLoss reports the confirmed messages or transactions that the store has lost since the last
// stream. The window has not seen the new stream yet. The publisher's lock is held.
func (p *Publisher) reportLoss(o *perdurepb.PublishOpened) {
	c, was := &p.mu.confirmed, p.mu.place
	p.mu.place = storePlace{o.StoreId, o.Lineage, uint16(o.Epoch)}
	event := Event{Name: EventDataLoss, Reason: ReasonFormedAgain, Endpoint: p.endpoint, Store: o.Store}
	if p.cfg.confirm {
		if o.Crossed {
			event.Lost = int(c.cut(o.LastSequence).n)
			event.Message = fmt.Sprintf("store %q was restored or formed again, and has lost confirmed transactions or changes of maps", o.Store)
		}
		if o.Session != p.mu.win.session {
			c.runs = nil
		}
	} else {
		if len(c.runs) > 0 { // a stream that opens during a load without loss can miss that fork, and confirms ids from after it
			was.epoch = max(was.epoch, message.ID(c.runs[len(c.runs)-1].last).Epoch())
		}
		at := slices.IndexFunc(o.Forks, func(f *perdurepb.Fork) bool { return f.Epoch > uint32(was.epoch) })
		if at >= 0 && (o.Lineage == was.lineage || o.StoreId == was.store && o.Forks[at].LastId == 0) {
			lost := c.cut(o.Forks[at].LastId)
			event.Lost, event.FirstLost, event.LastLost = int(lost.n), message.ID(lost.first), message.ID(lost.last)
			event.Message = fmt.Sprintf("the cluster of store %q was formed again, and has lost the confirmed messages from %v to %v", o.Store, event.FirstLost, event.LastLost)
		}
		if o.Lineage != was.lineage {
			c.runs = nil
		}
	}
	if event.Lost > 0 {
		p.c.cfg.Log.Warn("the store has lost what it had confirmed", "endpoint", p.endpoint, "lost", event.Lost)
		p.c.events.add(event)
	}
}

// storePlace says which ids a store assigned to the publisher's last stream.
type storePlace struct {
	store, lineage uint64
	epoch          uint16
}
