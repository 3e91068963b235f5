package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/flow"
)

// A handler can lose its message in many ways, and the server does not tell of an ack_timeout. So one rule covers all ways:
// while a handler runs, a timer looks at its delivery every checkEvery. An idle worker has no timer, and a quick one never resets it.
//
// For example, a handler hangs at a dead service. Its ack_timeout passes, and the next look logs that and may cancel the handler.

const checkEvery = flow.PaceHorizon

// Reading the clock twice costs a twentieth of a message with an empty handler. So after a call that took less than quickCall, a worker
// does not measure the next untimedCalls, unless its timer comes first.
const (
	quickCall    = 10 * time.Microsecond
	untimedCalls = 15
)

// worker is one goroutine of Consume.
type worker struct {
	*consumer
	born      time.Time // reading the time since then is cheaper than time.Now
	current   Delivery  // the last one; only the worker's goroutine uses it
	cancelled Delivery  // whose handler the end of Consume has cancelled

	spent        time.Duration // in the handler, since the last report of the pace
	handled, due int           // messages since then, and at the next report

	mu struct { // taken before the lock of a subscription
		sync.Mutex
		timer   *time.Timer
		armed   bool
		running Delivery // zero if no handler runs, or if its loss is reported
		began   time.Duration
		untimed int                     // how many further calls are not measured
		respite time.Time               // until then, no ack_timeout passes
		stood   bool                    // the cluster was suspended when the timeout last passed
		cancel  context.CancelCauseFunc // nil without CancelOnLoss
	}
}

func newWorker(c *consumer) *worker {
	w := &worker{consumer: c, born: time.Now()}
	w.mu.timer = time.AfterFunc(time.Hour, w.check)
	w.mu.timer.Stop()
	return w
}

// work handles messages until the context or the source ends.
func (w *worker) work() error {
	defer w.mu.timer.Stop()
	for _, s := range w.subs {
		defer s.enrol(w)()
	}
	for {
		s, d, err := w.from.next(w.ctx)
		if err != nil {
			return err
		}
		w.current = d
		err = w.call(d)
		switch {
		case err == nil:
			_ = d.Ack() // fails only when the subscription has ended: Receive says so
		case w.ctx.Err() != nil && !errors.As(err, new(*PanicError)):
			w.cancelled = d
		default:
			delay := w.delay(d.FailedDeliveries())
			s.logFailure(d, delay, err)
			w.failed(d, err)
			d.giveUp(&nack{delay: delay, reason: boundedReason(err.Error())})
		}
	}
}

// logFailure logs the error or the panic of a handler.
func (s *Subscription) logFailure(d Delivery, delay time.Duration, err error) {
	attrs := []any{"endpoint", s.endpoint, "id", d.ID().String(), "count", d.DeliveryCount(), "again_after", delay, "err", err}
	if panicked, ok := errors.AsType[*PanicError](err); ok {
		attrs = append(attrs, "stack", string(panicked.Stack))
	}
	s.c.cfg.Log.Warn("handler failed", attrs...)
}

// call runs the handler under the timer, and measures it.
func (w *worker) call(d Delivery) error {
	ctx, cancel := w.ctx, context.CancelCauseFunc(nil)
	if w.cancels {
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
	}
	w.mu.Lock()
	timed := w.paced != nil && w.mu.untimed == 0
	w.mu.untimed = max(w.mu.untimed-1, 0)
	var began, took time.Duration
	if timed || d.c.timeout > 0 {
		began = time.Since(w.born)
	}
	w.mu.running, w.mu.began, w.mu.cancel, w.mu.stood = d, began, cancel, false
	if !w.mu.armed {
		w.mu.armed = true
		w.mu.timer.Reset(checkEvery)
	}
	w.mu.Unlock()

	err := protect(ctx, w.handle, d)

	w.mu.Lock()
	w.mu.running = Delivery{}
	if timed {
		took = time.Since(w.born) - began
	}
	if timed && took < quickCall {
		w.mu.untimed = untimedCalls
	}
	w.mu.Unlock()
	if cancel != nil && errors.Is(err, context.Canceled) && w.ctx.Err() == nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", err, context.Cause(ctx)) // so a dead letter names the loss
	}
	if timed {
		w.measure(took)
	}
	return err
}

// measure reports the mean time of the handler now and then.
func (w *worker) measure(took time.Duration) {
	w.spent += took
	w.handled++
	if w.handled >= w.due || w.spent >= flow.PaceHorizon {
		w.due = w.paced.notePace(w.spent / time.Duration(w.handled))
		w.spent, w.handled = 0, 0
	}
}

// check looks at the running handler.
func (w *worker) check() {
	w.mu.Lock()
	w.mu.untimed = 0
	why := w.loss()
	d, cancel := w.mu.running, w.mu.cancel
	w.mu.armed = d.c != nil && why == ""
	if w.mu.armed {
		w.mu.timer.Reset(checkEvery)
	} else {
		w.mu.running = Delivery{}
	}
	w.mu.Unlock()
	if why == "" {
		return
	}
	s := d.c.sub
	if cancel != nil {
		cancel(clienterr.Refusal(ErrNotOwner, nil, "the handler has lost message %v: %s", d.id, why))
	}
	s.c.cfg.Log.Warn("a running handler has lost its message", "endpoint", s.endpoint, "id", d.id.String(), "why", why)
}

// loss returns why the running handler no longer has its message, or "". The caller holds the lock, but not during a question.
//
// A suspension stops the ack_timeout, and only the leader knows of it. So the worker asks before it trusts its own clock.
// After a suspension, the handler gets a whole ack_timeout again.
func (w *worker) loss() string {
	d := w.mu.running
	if d.c == nil {
		return ""
	}
	s := d.c.sub
	why, byClock := s.lossOf(d, w.born.Add(w.mu.began))
	if !byClock {
		return why
	}
	if time.Now().Before(w.mu.respite) {
		return ""
	}
	w.mu.Unlock()
	route, err := s.c.askLeader(s.endpoint, d.c.link.Address)
	w.mu.Lock()
	if w.mu.running != d {
		return ""
	}
	stands := clienterr.IsRetryable(err) || route.GetState().GetSuspended()
	if stands || w.mu.stood {
		w.mu.stood, w.mu.respite = stands, time.Now().Add(d.c.timeout)
		return ""
	}
	why, _ = s.lossOf(d, w.born.Add(w.mu.began)) // the handler may have settled or extended it meanwhile
	return why
}

// lossOf returns why the program no longer has a delivery that it got at some time, or "". byClock says that only the time tells so.
func (s *Subscription) lossOf(d Delivery, got time.Time) (why string, byClock bool) {
	if d.c.passed || d.event() != nil { // nobody else gets these
		return "", false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.mu.link
	switch {
	case d.c.marked(d.pos):
		return "", false
	case s.mu.endErr != nil:
		return sentence(s.mu.endErr, "the subscription has ended"), false
	case d.c.lapsed(d.pos), d.stands() && l != nil && s.overdue(d, got):
		return fmt.Sprintf("its ack_timeout of %v has passed", d.c.timeout), !d.c.lapsed(d.pos)
	case !d.stands(), l != nil && l != d.c.link && l.opened.Resumed && l.opened.Kept == 0:
		return "the leader has taken the message back, and may deliver it to another subscriber", false
	}
	return "", false
}

// overdue reports whether the ack_timeout of a delivery has passed. A new stream starts it again. The caller holds the lock.
func (s *Subscription) overdue(d Delivery, got time.Time) bool {
	if d.c.timeout == 0 {
		return false
	}
	if n := d.c.notes[d.pos]; n != nil && !n.until.IsZero() {
		return time.Until(n.until) < 0
	}
	return min(time.Since(got), time.Since(s.mu.termSeen)) > d.c.timeout
}
