package streaming

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/idle"
)

// Outbox is the queue of one stream's outgoing items. The stream's window bounds the
// answers in it, and its credit bounds the deliveries. Any goroutine can put items and
// never blocks; one goroutine takes all of them at once.
type Outbox[T any] struct {
	mu    sync.Mutex
	items []T
	err   error // why the stream ends, once
	wake  *idle.Alarm
}

// NewOutbox returns an empty outbox.
func NewOutbox[T any]() *Outbox[T] { return &Outbox[T]{wake: idle.NewAlarm()} }

// Put adds an item.
func (o *Outbox[T]) Put(item T) {
	o.mu.Lock()
	o.items = append(o.items, item)
	o.mu.Unlock()
	o.wake.Wake()
}

// End makes the stream end with err, after the waiting items were sent. Only the first
// call counts.
func (o *Outbox[T]) End(err error) {
	o.mu.Lock()
	if o.err == nil {
		o.err = err
	}
	o.mu.Unlock()
	o.wake.Wake()
}

// Wait returns when Take may have something new, or when ctx ends.
func (o *Outbox[T]) Wait(ctx context.Context) error {
	select {
	case <-o.wake.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Take returns the waiting items. It reuses the memory of dst for the next ones.
func (o *Outbox[T]) Take(dst []T) ([]T, error) {
	clear(dst)
	o.mu.Lock()
	defer o.mu.Unlock()
	dst, o.items = o.items, dst[:0]
	return dst, o.err
}

// shrink frees the memory of an empty outbox.
func (o *Outbox[T]) shrink() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.items) == 0 {
		o.items = nil
	}
}

// Window bounds the answers that a stream owes its client: those that are not known
// yet, and those that are not sent. If the client sends without reading answers, the
// Window fills up, and the server stops reading from it.
type Window chan struct{}

// Acquire takes a place. It waits for one until ctx ends.
func (w Window) Acquire(ctx context.Context) error {
	select {
	case w <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Release frees n places.
func (w Window) Release(n int) {
	for range n {
		<-w
	}
}

// Liveness measures how long a client has been silent. Time in which this server did
// not listen does not count.
type Liveness struct {
	Heartbeat, Timeout time.Duration
	Began              time.Time
	heard              atomic.Int64 // nanoseconds after began
	held               atomic.Bool  // the receiving goroutine waits for this server
	full               atomic.Bool  // the receiving goroutine waits for answers to be sent
	sending            atomic.Int64 // start of the current send, in nanoseconds after began; 0 if none
	timer              *time.Timer  // makes Converse look at the silence
	resting            *resting     // nil if the stream never rests
}

// NewLiveness begins to measure the silence of a client.
func NewLiveness(heartbeat, timeout time.Duration) *Liveness {
	return &Liveness{Heartbeat: heartbeat, Timeout: timeout, Began: time.Now()}
}

// Beat records that data came from the client.
func (p *Liveness) Beat() { p.heard.Store(int64(time.Since(p.Began))) }

// Hold runs f, which may wait for this server.
func (p *Liveness) Hold(f func() error) error {
	p.held.Store(true)
	err := f()
	p.Beat()
	p.held.Store(false)
	return err
}

// Acquire takes a place in w. If it must wait because the client does not read its
// answers, that time counts as the client's silence.
func (p *Liveness) Acquire(ctx context.Context, w Window) error {
	select {
	case w <- struct{}{}:
		return nil
	default:
	}
	p.full.Store(true)
	err := w.Acquire(ctx)
	p.Beat()
	p.full.Store(false)
	return err
}

// Settled waits until every answer is sent, and returns io.EOF, or the error of ctx.
// After it, no more places may be acquired.
func (p *Liveness) Settled(ctx context.Context, w Window) error {
	p.full.Store(true)
	for range cap(w) {
		select {
		case w <- struct{}{}: // much cheaper than Acquire, and a window may have thousands of places
		default:
			if err := w.Acquire(ctx); err != nil {
				return err
			}
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return io.EOF
}

// silence returns for how long the client sent nothing although this server listened.
func (p *Liveness) silence() time.Duration {
	since := p.heard.Load()
	switch sending := p.sending.Load(); {
	case p.held.Load(), p.full.Load() && sending == 0:
		p.Beat()
		return 0
	case p.full.Load():
		// The client cannot have stopped reading before this send began, so measure its
		// silence from there.
		since = max(since, sending)
	}
	return time.Since(p.Began) - time.Duration(since)
}

// send runs f, which sends and may therefore wait for the client.
func (p *Liveness) send(f func() error) error {
	p.sending.Store(max(1, int64(time.Since(p.Began))))
	err := f()
	if err == nil {
		p.sending.Store(0)
	}
	return err
}

// Ended returns the error that End has got, or nil.
func (o *Outbox[T]) Ended() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}
