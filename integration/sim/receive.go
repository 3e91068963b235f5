package sim

import (
	"errors"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/integration/model"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// deliver is Subscription.Deliver. It runs in a turn of the leader's group.
func (l *link) deliver(d service.Delivery) {
	w := l.w
	w.note(l.node.id, "deliver", l.sub.Durable, uint64(d.Batch.First), d.Messages())
	if l.node.svc.Suspended() {
		w.judge.Failf("suspended: replica %d hands out messages of durable %d", l.node.id, l.sub.Durable)
	}
	if v, ok := l.node.svc.Durable(l.sub.Durable); ok {
		l.store = v.Store()
	}
	counts := d.Counts
	current := w.judge.AppliedBy(l.node.replicaID) == w.judge.Last()
	late := 30 * second // an Advance waits for the one before, and that for slow disks
	if w.healed {
		late = second
	}
	eachID(&d, func(id message.ID) {
		if current {
			w.judge.Overdue(l.sub.Durable, uint64(id), late)
		}
		x := model.Dispatch{Term: l.node.leads, Durable: l.sub.Durable, Subscription: l.sub.ID, Attach: l.sub.Attach, ID: uint64(id)}
		if len(counts) > 0 && counts[0].ID == id {
			x.Ended, x.Possible = counts[0].Ended, counts[0].Possible
			counts = counts[1:]
			if x.Possible > 0 {
				w.seen.hit(PossibleCount)
			}
		}
		if w.judge.Dispatched(x) {
			w.seen.hit(Redelivered)
			if x.Possible > 0 {
				w.seen.hit(RedeliveredAfterFailover)
			}
		}
	})
	l.spend(int(d.Messages()))
	l.out = append(l.out, d)
	if !l.busy {
		l.busy = true
		l.node.after(w.draw(ms+l.slow), l.pump)
	}
}

func eachID(d *service.Delivery, yield func(message.ID)) {
	if d.Ranges == nil {
		for i := range message.ID(d.Batch.Count) {
			yield(d.Batch.First + i)
		}
		return
	}
	for _, r := range d.Ranges {
		for id := r.First; id <= r.Last; id++ {
			yield(id)
		}
	}
}

// pump reads the bodies of waiting deliveries and sends them, as the goroutine of a
// stream would.
func (l *link) pump() {
	for len(l.out) > 0 && !l.serverDone {
		d := l.out[0]
		data, err := l.node.log.Command(d.Batch.Index)
		if errors.Is(err, cluster.ErrCollected) {
			l.node.call(l.relocate)
			return
		}
		if err != nil {
			l.w.judge.Failf("replica %d: entry %d of durable %d: %w", l.node.id, d.Batch.Index, l.sub.Durable, err)
			return
		}
		l.out = l.out[1:]
		l.send(&d, data)
	}
	l.busy, l.out = false, nil
	l.sendAnswers()
}

// relocate looks for the messages of the first waiting delivery, whose entry the log has freed.
func (l *link) relocate(cluster.Now) {
	was := l.out[0]
	if d, ok := l.node.svc.Relocate(l.sub.ID, was); !ok {
		l.w.seen.hit(SettledMeanwhile)
		l.takeBack(was.Messages())
		l.out = l.out[1:]
	} else if d.Batch.Index == was.Batch.Index {
		l.w.judge.Failf("dead entry: %v of durable %d is pending on replica %d, entry %d was collected", d.Ranges, l.sub.Durable, l.node.id, d.Batch.Index)
	} else {
		l.w.seen.hit(DeliveryMoved)
		l.takeBack(was.Messages() - d.Messages())
		l.out[0] = d
	}
	l.node.after(0, l.pump)
}

// send sends a delivery. data is that of its entry.
func (l *link) send(d *service.Delivery, data []byte) {
	w := l.w
	var published bool
	var err error
	eachID(d, func(id message.ID) {
		if !published && err == nil {
			published, err = w.readable(l.store, store.Batch(d.Batch), data, id, id)
		}
	})
	data = data[min(len(data), int(d.Batch.Offset)):min(len(data), int(d.Batch.Offset+d.Batch.Bytes))]
	b := w.batches[xxhash.Sum64(data)]
	if !published {
		b = w.firsts[w.judge.NumberOf(l.store, uint64(d.Batch.First))]
	}
	if err != nil || b == nil {
		w.judge.Failf("phantom: replica %d: entry %d holds no batch that anybody made at %d: %v", l.node.id, d.Batch.Index, d.Batch.Offset, err)
		return
	}
	if stamp := w.stamps[b]; stamp != d.Batch.Stamp {
		w.judge.Failf("a batch in entry %d is delivered with stamp %d; it was stored with %d", d.Batch.Index, d.Batch.Stamp, stamp)
	}
	if d.Ranges != nil && w.chance(0.1) {
		w.cutOut(data, d, b)
	}
	l.toClient(func() { l.s.received(l, d, b) })
}

// cutOut selects messages of a batch, as a server does, and compares them with the
// published ones.
func (w *world) cutOut(data []byte, d *service.Delivery, want *model.Batch) {
	var sel []int
	eachID(d, func(id message.ID) { sel = append(sel, int(id-d.Batch.First)) })
	cut, err := message.AppendSelection(nil, data, sel)
	if err != nil {
		w.judge.Failf("no messages can be cut out of a stored batch: %w", err)
		return
	}
	b, err := message.ParseBatch(cut)
	if err != nil || b.Count() != len(sel) {
		w.judge.Failf("messages cut out of a batch do not parse: %v", err)
		return
	}
	for i, at := range sel {
		m, err := b.Message(i)
		if err != nil || contentSum(&m) != want.Messages[at].Sum {
			w.judge.Failf("message %d cut out of a batch differs (%v)", at, err)
		}
	}
}

// received processes a frame of messages at the client.
func (s *subscriber) received(l *link, d *service.Delivery, b *model.Batch) {
	w := s.w
	if l != s.last {
		return
	}
	count := d.Messages()
	each := d.Bytes / count
	s.hold(int(count), d.Bytes)
	s.credit.Shed(d.Bytes % count)
	var now, later []uint64
	eachID(d, func(id message.ID) {
		c := b.Messages[id-d.Batch.First]
		w.judge.Received(s.durable, uint64(id), c.Number, c.Sum)
		if _, ok := s.echoes[uint64(id)]; ok {
			// The message was acknowledged on an earlier stream. Another subscriber may
			// have held it when that acknowledgement arrived. So the copy needs its own
			// acknowledgement.
			s.pending = append(s.pending, uint64(id))
			s.giveBack(l, each)
		} else if w.chance(0.1) {
			later = append(later, uint64(id))
		} else {
			now = append(now, uint64(id))
		}
	})
	w.after(w.draw(w.setup.think), func() { s.handle(l, now, each) })
	for _, id := range later {
		w.after(w.draw(10*w.setup.think), func() { s.handle(l, []uint64{id}, each) })
	}
	s.flushSoon()
}

// handle is the application: it acknowledges messages, gives them back, or forgets
// them.
func (s *subscriber) handle(l *link, ids []uint64, each uint64) {
	w := s.w
	if l.process != s.process {
		return
	}
	sync := false
	for _, id := range ids {
		switch {
		case s.over:
		case w.fault(w.setup.forget):
			w.after(w.draw(3*second), func() { s.handle(l, []uint64{id}, each) })
			continue
		case w.fault(w.setup.nack):
			s.nack(l, id, 0)
		case w.fault(w.setup.delayNack):
			s.nack(l, id, w.draw(200*ms))
		default:
			s.ack(l, id)
			sync = sync || w.chance(w.setup.sync)
		}
		s.giveBack(l, each)
	}
	s.changeLimit()
	if sync && s.open {
		s.flush(s.last)
		return
	}
	s.flushSoon()
}

// nack gives a message back. If the stream has ended, that has already happened.
func (s *subscriber) nack(l *link, id uint64, delay int64) {
	if l == s.last {
		at := message.ID(id)
		l.nacks = append(l.nacks, service.Nack{Range: service.Range{First: at, Last: at}, Delay: delay})
	}
}

func (s *subscriber) idle() bool { return len(s.pending) == 0 && len(s.tokens) == 0 }
