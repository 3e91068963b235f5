package streaming

import (
	"context"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/idle"
	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/server/fault"
)

// Converse sends the items of the outbox until the stream ends: with the error that was
// given to end, with that of ctx, or because the client was silent for too long. send
// gets all waiting items; idle sends a heartbeat. The sending half runs on its own
// goroutine, which spawn starts, because it blocks while the client does not read. That
// goroutine ends at the latest when the stream does. A stream that rests has none.
func Converse[T any](ctx context.Context, spawn func(func()), o *Outbox[T], p *Liveness, send func([]T) error, idle func() error) error {
	t := &transmitter[T]{ctx: ctx, out: o, liveness: p, send: send, idle: idle, ended: make(chan error, 1)}
	p.startTimer()
	defer t.stop()
	o.wake.Start = func() { t.start(spawn) }
	o.wake.Start()
	for {
		select {
		case err := <-t.ended:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-p.timer.C:
			if err := p.check(); err != nil {
				return err
			}
		}
	}
}

func (p *Liveness) startTimer() {
	if p.timer == nil {
		p.timer = time.NewTimer(p.Timeout)
	}
}

// check follows the end of the timer. It returns an error if the client was silent for too long.
func (p *Liveness) check() error {
	if p.resting.shared().Covered() && !p.resting.lost.Load() {
		return nil // the pulse or the next frame sets the timer again
	}
	silent := p.silence()
	if silent >= p.Timeout {
		return fault.Newf(perdurepb.Reason_REASON_CLIENT_TIMEOUT, "nothing came from the client for %v; reconnect", p.Timeout)
	}
	p.timer.Reset(p.Timeout - silent)
	return nil
}

// transmitter is the sending half of Converse.
type transmitter[T any] struct {
	ctx      context.Context
	out      *Outbox[T]
	liveness *Liveness
	send     func([]T) error
	idle     func() error
	ended    chan error
	due      atomic.Bool // a heartbeat
	over     atomic.Bool // Converse has returned; set under the lock of out
}

// start spawns the sender. It does not after stop, because the server may already wait for its last goroutines.
func (t *transmitter[T]) start(spawn func(func())) {
	o := t.out
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case t.over.Load():
	case o.err == nil || len(o.items) > 0:
		spawn(t.run)
	case t.liveness.resting.shared().Covered() && endsAllStreams(o.err):
		idle.Spread(t.liveness.Timeout, func() { t.ended <- o.err }) // it never changes again
	default:
		t.ended <- o.err
	}
}

// endsAllStreams reports whether all streams of a cluster get this error at once: its leader has changed, or this server's disk hangs.
func endsAllStreams(err error) bool {
	reason := fault.Of(err).Reason
	return reason == perdurepb.Reason_REASON_NOT_LEADER || reason == perdurepb.Reason_REASON_OUTCOME_UNKNOWN
}

func (t *transmitter[T]) stop() {
	t.out.mu.Lock()
	t.over.Store(true)
	t.out.mu.Unlock()
	t.out.wake.Interrupt()
	t.liveness.resting.leave()
	t.liveness.timer.Stop()
}

func (t *transmitter[T]) run() {
	err := fault.ErrPanicked
	defer func() {
		if err != nil {
			t.ended <- err
		}
	}()
	err = t.transmit()
}

// transmit returns why the stream ends, or nil if the sender sleeps. It waits for a single channel: a select with a timer
// would put that timer into the runtime's heap, and take it out again, for each message.
func (t *transmitter[T]) transmit() error {
	o, p := t.out, t.liveness
	beat := time.AfterFunc(p.Heartbeat, func() {
		t.due.Store(true)
		o.wake.Wake()
	})
	defer beat.Stop()
	var items []T
	cork, quiet := lean.CorkOf(t.ctx), true
	for {
		<-o.wake.C
		if t.over.Load() || t.ctx.Err() != nil {
			return context.Cause(t.ctx)
		}
		var end error
		items, end = o.Take(items)
		if len(items) > 0 {
			quiet = false
			if err := t.sendItems(cork, items); err != nil {
				return err
			}
		}
		if end != nil {
			return end
		}
		asked := p.resting.begins() || p.resting.shared().Quiet()
		if !t.due.Swap(false) && !asked {
			continue
		}
		beat.Reset(p.Heartbeat)
		if quiet || asked {
			if err := p.send(t.heartbeat); err != nil {
				return err
			}
		}
		quiet = true
		if p.resting.shared().Quiet() {
			o.shrink()
			if o.wake.Sleep() {
				return nil
			}
		}
	}
}

// sendItems ends a rest first. So the client watches this stream again, also if loading the items hangs.
func (t *transmitter[T]) sendItems(cork lean.Cork, items []T) error {
	share := t.liveness.resting.shared()
	rested := share.Quiet()
	if rested || len(items) > 1 {
		cork.Hold()
	}
	defer cork.Flush()
	if rested {
		share.SetQuiet(false)
		if err := t.liveness.send(t.idle); err != nil {
			return err
		}
	}
	return t.liveness.send(func() error { return t.send(items) })
}

// heartbeat sends a shared heartbeat if the client rests, and otherwise one of this stream.
func (t *transmitter[T]) heartbeat() error {
	share := t.liveness.resting.shared()
	if !share.Covered() {
		share.SetQuiet(false)
		return t.idle()
	}
	sent, err := t.liveness.resting.send()
	share.SetQuiet(sent)
	return err
}
