package amqp

import (
	"container/list"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/gateway/amqp/internal/channelstate"
	"github.com/perdure/perdure/message"
)

// A worker without confirms publishes its result, and acknowledges its job at once, perhaps on another channel. It never repeats
// that publish. If the gateway applied the acknowledgement and then lost the result, the job would be in neither queue.
//
// The invariant: no settlement passes an earlier publish without confirms on its connection. So the reader numbers these publishes,
// and each settlement waits until those before it have their outcome. If a publish is lost, the gateway drops the settlements of
// all earlier deliveries. Their channels close, and their messages come again.
//
// For example, the reader gets "result 1, ack 1, result 2, ack 2". The gateway stores both results in one transaction, and then applies
// both acknowledgements. If the store is read-only, all four wait.
type publishOrder struct {
	last atomic.Uint64 // the number of the newest publish; only the reader raises it

	mu struct {
		sync.Mutex
		open    list.List // of *publish: those without an outcome, ascending
		lost    lostPublish
		waiting map[*channel]struct{} // those whose settlements wait for an open publish
		moved   chan struct{}         // closed at the next outcome, if a worker waits
	}
}

// lostPublish is the newest publish without confirms that the gateway could not store. The zero value stands for none.
type lostPublish struct {
	number  uint64
	why     error
	invalid bool // the store has refused the message for what it is, so a repeat of its job would fail again
}

// affects reports whether the publish may have been the result of a delivery.
func (l lostPublish) affects(d unacked) bool { return d.after < l.number }

// waitingSettlement is a settlement that has not taken effect.
type waitingSettlement struct {
	settlement
	after uint64 // the number of the last publish before it
}

// add numbers a publish without confirms.
func (o *publishOrder) add(p *publish) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p.number, p.place = o.last.Add(1), o.mu.open.PushBack(p)
}

// lose notes a lost publish. The caller finishes it afterwards.
func (o *publishOrder) lose(l lostPublish) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if l.number > o.mu.lost.number {
		l.invalid = l.invalid || o.mu.lost.invalid && o.mu.lost.why == l.why // the same refusal has cost further publishes
		o.mu.lost = l
	}
}

// finish takes publishes of one channel that have their outcome, and applies the settlements behind them.
// Unless they have no numbers, the caller must hold no channel's lock.
func (o *publishOrder) finish(run []*publish) {
	if len(run) == 0 || run[0].place == nil {
		return
	}
	o.mu.Lock()
	for _, p := range run {
		if p.place != nil {
			o.mu.open.Remove(p.place)
		}
	}
	if o.mu.moved != nil {
		close(o.mu.moved)
		o.mu.moved = nil
	}
	waiting := slices.Collect(maps.Keys(o.mu.waiting))
	o.mu.Unlock()
	for _, ch := range waiting {
		ch.mu.Lock()
		ch.applyDue()
		ch.mu.Unlock()
	}
}

// oldest returns the number of the first open publish that is not in run. The caller holds the lock.
func (o *publishOrder) oldest(run []*publish) uint64 {
	e := o.mu.open.Front()
	for ; len(run) > 0 && e != nil && e == run[0].place; run = run[1:] {
		e = e.Next()
	}
	if e == nil {
		return math.MaxUint64
	}
	return e.Value.(*publish).number
}

// watch returns the number of the first open publish. While that is at most after, finish looks at the settlements of the channel.
func (o *publishOrder) watch(ch *channel, after uint64) (oldest uint64, lost lostPublish) {
	o.mu.Lock()
	defer o.mu.Unlock()
	oldest = o.oldest(nil)
	switch {
	case oldest > after:
		delete(o.mu.waiting, ch)
	case o.mu.waiting == nil:
		o.mu.waiting = map[*channel]struct{}{ch: {}}
	default:
		o.mu.waiting[ch] = struct{}{}
	}
	return oldest, o.mu.lost
}

// await waits until the publishes up to a number have their outcome. It reports false if late has fired first.
func (o *publishOrder) await(number uint64, late <-chan time.Time) (lost lostPublish, ok bool) {
	for {
		o.mu.Lock()
		lost, ok = o.mu.lost, o.oldest(nil) > number
		if !ok && o.mu.moved == nil {
			o.mu.moved = make(chan struct{})
		}
		moved := o.mu.moved
		o.mu.Unlock()
		if ok {
			return lost, true
		}
		select {
		case <-moved:
		case <-late:
			return lost, false
		}
	}
}

// acksBehind returns the acknowledgements for an endpoint that wait only for some open publishes, which ascend.
// They stay in their channels until these publishes have their outcome.
func (o *publishOrder) acksBehind(run []*publish, endpoint string) (acks []waitingSettlement) {
	if len(run) == 0 {
		return nil
	}
	o.mu.Lock()
	next, lost, waiting := o.oldest(run), o.mu.lost, slices.Collect(maps.Keys(o.mu.waiting))
	o.mu.Unlock()
	for _, ch := range waiting {
		ch.mu.Lock()
		for _, s := range ch.mu.waiting {
			behind := run[0].number <= s.after && s.after < next
			if behind && s.Verdict == channelstate.Ack && s.Delivery.sub.endpoint == endpoint && !lost.affects(s.Delivery) {
				acks = append(acks, s)
			}
		}
		ch.mu.Unlock()
	}
	return acks
}

// applyInOrder is apply for settlements that follow the publishes up to a number. The caller holds the lock.
func (ch *channel) applyInOrder(settlements []settlement, after uint64) {
	if after == 0 {
		ch.apply(settlements)
		return
	}
	for _, s := range settlements {
		ch.mu.waiting = append(ch.mu.waiting, waitingSettlement{s, after})
	}
	ch.applyDue()
}

// applyDue applies or drops the settlements whose earlier publishes all have an outcome. The caller holds the lock.
func (ch *channel) applyDue() {
	waiting := ch.mu.waiting
	if len(waiting) == 0 {
		return
	}
	oldest, lost := ch.conn.order.watch(ch, waiting[len(waiting)-1].after)
	n := 0
	for ; n < len(waiting) && waiting[n].after < oldest; n++ {
		s := waiting[n].settlement
		if !lost.affects(s.Delivery) {
			ch.apply([]settlement{s})
			continue
		}
		ch.mu.dropped = append(ch.mu.dropped, s)
		ch.mu.invalid = ch.mu.invalid || lost.invalid
		ch.closeFor(lost.why)
	}
	clear(waiting[:n])
	ch.mu.waiting = waiting[n:]
	if n == len(waiting) && cap(waiting) <= 16 { // the next settlement needs no allocation
		ch.mu.waiting = waiting[:0]
	}
}

// awaitSettlements waits until the channel's present settlements are applied or dropped. It reports false if late has fired first.
func (ch *channel) awaitSettlements(late <-chan time.Time) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if len(ch.mu.waiting) == 0 {
		return true
	}
	after := ch.mu.waiting[len(ch.mu.waiting)-1].after
	ch.mu.Unlock()
	_, ok := ch.conn.order.await(after, late)
	ch.mu.Lock()
	ch.applyDue()
	return ok
}

// endSettlements waits for the settlements of a channel that ends, and gives back the messages of the dropped ones.
// If that takes long, it first gives the unsettled messages to other consumers, who may make the room that is missing.
func (ch *channel) endSettlements(stopped []*consumer) {
	ch.mu.Lock()
	ch.mu.before++ // so the reader adds no settlement from now on
	ch.mu.Unlock()
	if !ch.awaitSettlements(time.After(blockedTicks * tickEvery)) {
		ch.interrupt(stopped)
		ch.awaitSettlements(nil)
	}
	ch.mu.Lock()
	dropped := len(ch.mu.dropped) > 0
	ch.mu.Unlock()
	if dropped {
		ch.interrupt(stopped)
	}
}

// interrupt gives back the unsettled messages of a channel that ends, and those of its dropped settlements. The store has held up
// the worker, so none of these deliveries has failed. After an invalid message all have, as with any error of a channel.
func (ch *channel) interrupt(stopped []*consumer) {
	each(stopped, func(k *consumer) { _ = k.sub.SetPrefetch(ch.conn.vhost.ctx, 0) }) // a subscription that has ended gets no messages either
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for _, s := range append(ch.mu.dropped, ch.mu.state.Recover()...) {
		switch {
		case s.Delivery.instant:
			_ = s.Delivery.Reject(message.ReasonExpired)
		case ch.mu.invalid:
			_ = s.Delivery.Nack()
		default:
			_ = s.Delivery.Interrupt() // after a failure, the message comes again too
		}
		ch.letGo(s.Delivery)
	}
	ch.mu.dropped = nil
}
