package client

import (
	"errors"
	"fmt"
	"io"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// kick sends the next batch if it may be sent now. If nothing is in flight, sending
// cannot block, so kick sends the batch itself; otherwise it wakes the sender. It
// also wakes the sender if the endpoint confirms nothing, because then it is
// unknown what is in flight.
func (p *Publisher) kick() {
	l := p.mu.link
	if l == nil || l.sending || !p.ready() {
		return
	}
	if l.opened.Noconfirm || l.inFlight > 0 || len(p.mu.win.batches) > 1 {
		l.wake.nudge()
		return
	}
	p.sendNext(l)
	if p.mu.link == l && p.ready() {
		l.wake.nudge()
	}
}

// ready reports whether a batch may be handed to the stream now.
func (p *Publisher) ready() bool {
	if !p.mu.hold.IsZero() {
		left := time.Until(p.mu.hold)
		if left > 0 {
			return false
		}
		p.mu.hold = time.Time{}
	}
	if most := p.mu.throttle.inFlight; most > 0 && p.mu.win.handed >= most {
		return false
	}
	if p.mu.win.waiting() {
		return !p.mu.win.needsTime() || !p.mu.link.asking
	}
	if p.mu.opening == nil {
		return false
	}
	size := p.mu.open.Size()
	return len(p.mu.win.batches) == 0 ||
		(p.mu.flush || size >= p.cfg.batchTarget || p.mu.link.due(&p.mu.win)) && p.mu.win.room(size)
}

// sendNext hands one batch to the stream, without the lock, or asks for the time that the batch
// needs. The caller has checked that one is ready and that nobody else sends.
func (p *Publisher) sendNext(l *publishLink) {
	if !p.mu.win.waiting() {
		p.seal()
		p.wakeWaiting()
	}
	if l.opened.Noconfirm && p.mu.win.handed == 0 && p.mu.win.batches[0].transaction {
		p.settle(p.mu.win.pop(), Receipt{}, errLostSession)
		return
	}
	if p.mu.win.needsTime() {
		if !l.asking {
			p.askTime(l)
		}
		return
	}
	if p.mu.throttle.inFlight > 0 {
		p.cutNext()
	}
	b, sequence, attempt := p.mu.win.take()
	b.left = time.Now()
	if b.delays != nil {
		b.schedule(origin{p.mu.clock.now().UnixNano(), b.left})
	}
	b.mark(&l.request)
	if l.opened.ReportsDone && p.c.events != nil {
		p.mu.unheard.add(sequence, b.count)
	}
	l.request.Sequence, l.request.Attempt, l.request.Batch = sequence, attempt, b.data
	l.request.Transaction, b.outlived = b.transaction, l.outlived(b, sequence)
	if b.outlived {
		l.request.Batch = withheld
	}
	l.owe()
	p.mu.Unlock()
	err := l.stream.Send(&l.request)
	p.mu.Lock()
	l.finishSend()
	// A failed Send has cancelled the stream; receive finds out why.
	if err == nil && l.opened.Noconfirm && len(p.mu.win.batches) > 0 {
		l.inFlight--
		l.handed, p.mu.cut = sequence, nil
		p.settle(p.mu.win.confirm(), p.mu.receipt, nil)
	} else if p.mu.link == l {
		p.mu.unheard.undo(sequence)
	}
}

// sendLoop sends what is ready when woken, and heartbeats.
func (p *Publisher) sendLoop(l *publishLink) {
	tick := time.NewTicker(route.Beat(l.opened.HeartbeatMs))
	defer tick.Stop()
	for {
		silent := false
		select {
		case <-l.wake:
		case <-tick.C:
			silent = true
		case <-l.Ctx.Done():
			return
		}
		p.mu.Lock()
		if l.inFlight > 0 && time.Since(l.progress) > 2*l.Silence {
			// The server sends heartbeats, but no outcomes. Open another stream: that does
			// no harm, since a batch that is sent twice is stored once.
			l.Cancel(route.Silence(l.Address, 2*l.Silence))
		}
		if silent && l.inFlight > 0 {
			l.Late(l.progress)
		}
		if silent && !l.opened.Noconfirm && l.MayMove(l.inFlight > 0) {
			l.Move()
		}
		if silent && !l.sending {
			if !l.sent {
				p.beat(l)
			}
			l.sent = false
		}
		for l.Ctx.Err() == nil && !l.sending && p.mu.link == l && p.ready() {
			p.sendNext(l)
		}
		p.mu.Unlock()
	}
}

// owe records that a Send begins, to which the server owes an answer. The publisher's lock is held.
func (l *publishLink) owe() {
	l.sending, l.sent = true, true
	if l.inFlight == 0 {
		l.progress = time.Now()
	}
	l.inFlight++
}

// finishSend records that Send has returned. The publisher's lock is held.
func (l *publishLink) finishSend() {
	l.sending = false
	if l.idle != nil {
		close(l.idle)
		l.idle = nil
	}
}

func (p *Publisher) beat(l *publishLink) {
	l.sending = true
	p.mu.Unlock()
	_ = l.stream.Send(&perdurepb.PublishRequest{Heartbeat: true}) // receive finds out why it failed
	p.mu.Lock()
	l.finishSend()
}

// receive reads outcomes until the stream ends, and returns why it did.
func (p *Publisher) receive(l *publishLink) error {
	for {
		if err := l.stream.RecvMsg(&l.received); err != nil {
			l.over = errors.Is(err, io.EOF)
			return l.Reason(err)
		}
		l.Heard()
		if l.received.Time != 0 {
			p.mu.Lock()
			p.mu.clock.set(l.received.Time)
			p.mu.Unlock()
		}
		if l.received.AskedTime != 0 {
			p.hearTime(l, l.received.AskedTime)
		}
		if l.opened.Noconfirm {
			l.done = max(l.done, l.received.Done)
			p.tells(&l.received.PublishResponse)
			continue
		}
		if len(l.received.Outcomes) == 0 {
			continue
		}
		p.mu.Lock()
		l.inFlight = max(0, l.inFlight-len(l.received.Outcomes))
		l.progress = time.Now()
		for _, o := range l.received.Outcomes {
			if err := p.outcome(l, o); err != nil {
				// From here on, no batch may be handed to this stream: its session may have
				// been given up.
				p.mu.link, p.mu.down = nil, err
				p.mu.Unlock()
				return err
			}
		}
		p.kick()
		why := p.mu.unlogged
		p.mu.unlogged = nil
		p.mu.Unlock()
		if why != nil {
			p.c.logRefusal(p.endpoint, why)
		}
	}
}

// outcome handles one outcome. If it returns an error, the stream ends, and the
// next one resumes the session.
func (p *Publisher) outcome(l *publishLink, o *perdurepb.PublishOutcome) error {
	w := &p.mu.win
	last := w.first + uint64(w.handed) - 1
	if o.Sequence > w.first && o.Sequence <= last && o.Attempt == w.attempt {
		return &Error{
			Reason: "SEQUENCE_GAP", Retryable: true, LastSequence: w.first - 1,
			Message: fmt.Sprintf("server %s answered batch %d and not %d", l.Address, o.Sequence, w.first),
		}
	}
	if o.Sequence != w.first || w.handed == 0 {
		return nil // the batch has been sent again since
	}
	if o.Error != nil && w.batches[0].transaction && p.transactionEnded(o) {
		return nil
	}
	if o.Error == nil || o.Error.Reason == perdurepb.Reason_REASON_RECEIPT_FORGOTTEN {
		p.mu.rejections = route.Retries{}
		p.remember(o)
		b := w.confirm()
		l.measure(l.progress.Sub(b.left))
		if p.mu.throttle.inFlight > 0 {
			p.mu.throttle.confirmed(p.cfg.windowBatches, l.progress)
		}
		r := p.mu.receipt
		r.Duplicate, r.Interested = o.Duplicate || o.Error != nil, o.Interested
		r.ID, b.posts, b.stores, b.unwanted = message.ID(o.FirstId), o.Posts, o.Stores, o.Unwanted
		p.mu.missed += o.Missed
		p.settle(b, r, nil)
		p.recycle(b)
		return nil
	}
	if o.Attempt != w.attempt {
		return nil // the attempt is over
	}
	err := clienterr.Of(o.Error)
	switch o.Error.Reason {
	case perdurepb.Reason_REASON_SESSION_UNKNOWN:
		w.sessionEnded()
		fallthrough
	case perdurepb.Reason_REASON_EPOCH_CHANGED, perdurepb.Reason_REASON_SEQUENCE_REUSED:
		p.endUnknown(w.abandon(), err)
		p.broken(err)
		err.Retryable = true
		return err
	case perdurepb.Reason_REASON_STORE_FULL, perdurepb.Reason_REASON_OVERLOADED, perdurepb.Reason_REASON_SUSPENDED:
		w.reject()
		cut := p.keepWithin(o.Error.MessageLimit, o.Error.ByteLimit)
		if waits := !p.cfg.impatient || !errors.Is(err, ErrStoreFull); waits && !p.cfg.failFast && p.retryLater(l, err) {
			if errors.Is(err, ErrStoreFull) {
				p.mu.throttle.inFlight = 1
			}
			if !cut { // the smaller batch may fit at once
				p.mu.unlogged = err
			}
			return nil
		}
	case perdurepb.Reason_REASON_ABORTED:
		// A rejection on the last stream has closed the attempt.
		w.reject()
		return nil
	case perdurepb.Reason_REASON_SEQUENCE_GAP:
		// The client's numbers differ from the server's. Opening a stream corrects them.
		err.Retryable = true
		return err
	default:
		if err.Retryable {
			return err // not this server, or not now: find the leader again
		}
		w.reject()
		if b := w.batches[0]; b.outlived {
			p.settle(w.pop(), Receipt{}, errOutlived(b))
			p.broken(errOutlived(b))
			return nil
		}
	}
	p.settle(w.pop(), Receipt{}, err)
	p.broken(err)
	return nil
}

// retryLater delays the next attempt, after the server has rejected the oldest batch with err.
// It returns false if the retry duration of that batch is over.
func (p *Publisher) retryLater(l *publishLink, err error) bool {
	oldest, tries := p.mu.win.batches[0], &p.mu.rejections
	tries.Duration, tries.Since = p.cfg.retry, p.mu.throttle.waitsSince(oldest)
	pause, ok := tries.Next()
	if !ok {
		p.mu.rejections = route.Retries{}
		p.c.events.gaveUp(p, oldest.count, err)
		return false
	}
	p.mu.hold, p.mu.rejected = time.Now().Add(pause), err
	time.AfterFunc(pause, l.wake.nudge)
	return true
}

// compressionOf returns the compression that a store asks for. This client ignores one that it does not know.
func compressionOf(asked uint32) message.Compression {
	if asked > uint32(message.CompressZstd) {
		return message.CompressNone
	}
	return message.Compression(asked)
}

// compressionAt returns the compression of a publisher at a store.
func (c *publisherConfig) compressionAt(asked uint32) message.Compression {
	if c.compresses {
		return c.compression
	}
	return compressionOf(asked)
}

// encoding returns the options of one batch. delayed has the positions of its messages with a delay.
// Only a compression that the program has chosen may shrink a batch without a bound.
func encoding(how message.Compression, chosen bool, delayed []int) message.Options {
	o := message.Options{Head: how, Body: how, Bounded: !chosen && how != message.CompressNone}
	if len(delayed) > 0 {
		o.Head = message.CompressNone // the times are set in place
	}
	return o
}
