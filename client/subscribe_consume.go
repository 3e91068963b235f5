package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// Handler processes one message. Consume calls it from its worker goroutines.
type Handler func(ctx context.Context, d Delivery) error

// ConsumeOption configures Consume.
type ConsumeOption interface{ applyConsume(*consumeConfig) }

type consumeConfig struct {
	workers     int
	failed      func(Delivery, error)
	first, most time.Duration // of the pauses between tries
	cancels     bool          // see CancelOnLoss
}

type consumeOption func(*consumeConfig)

func (f consumeOption) applyConsume(c *consumeConfig) { f(c) }

// Workers sets how many handlers run at once. The default is 1; with more, messages
// are not handled in order, unless the durable orders them by key.
func Workers(n int) ConsumeOption {
	return consumeOption(func(c *consumeConfig) { c.workers = n })
}

// OnFailure sets a function that is called for each handler that returned an error
// or panicked. It runs in the worker's goroutine. A panic is a *PanicError, with its stack.
func OnFailure(report func(d Delivery, err error)) ConsumeOption {
	return consumeOption(func(c *consumeConfig) { c.failed = report })
}

// CancelOnLoss ends the context of a handler whose message is lost to it: the durable's ack_timeout has passed, another subscriber
// has taken over, or the subscription has ended. context.Cause then says why, and matches ErrNotOwner. So one job that hangs cannot
// occupy one worker after the other. That needs an ack_timeout, such as the AckTimeout of [WithRules]; by default there is none.
// [Delivery.Extend] gives a handler more time. The context also ends when its handler returns.
//
// Without the option, the handler runs on, and the client only logs a warning.
func CancelOnLoss() ConsumeOption {
	return consumeOption(func(c *consumeConfig) { c.cancels = true })
}

// Backoff sets how long to wait before a message is redelivered after its handler
// failed: first after the first failure, then twice as long after each further
// failure, up to most. most is at most MaxNackDelay. The defaults are 100 ms and 30
// s; 0 and 0 redeliver at once. Other messages of the durable do not wait.
// If the durable has a backoff in the realm definition, the longer wait counts.
func Backoff(first, most time.Duration) ConsumeOption {
	return consumeOption(func(c *consumeConfig) { c.first, c.most = first, most })
}

// delay returns how long to wait before a message is redelivered, if its handler has
// failed the given number of times before.
func (c *consumeConfig) delay(failed int) time.Duration {
	d := c.first
	for ; failed > 0 && d < c.most; failed-- {
		d *= 2
	}
	return min(d, c.most)
}

// PanicError reports a panic of a handler.
type PanicError struct {
	Value any
	Stack []byte
}

// Error returns a text with the value of the panic.
func (e *PanicError) Error() string { return fmt.Sprintf("client: handler panicked: %v", e.Value) }

// Consume calls handle for each message until ctx or the subscription ends. If
// handle returns nil, Consume acknowledges the message. If it returns an error or
// panics, Consume gives the message back, to be redelivered after the backoff. A
// dead letter carries the last error. A handler may also settle its message itself.
// The client logs each failure as a warning, and a panic with its stack: see [WithLogger] and [OnFailure].
//
// On a shared durable, the prefetch follows the pace of the handler, so that other subscribers get their share of slow jobs. It begins
// at Workers, and grows by what the workers finish in 100 ms, up to 256. That ends if the program sets a prefetch or calls Receive,
// or if the definition has another prefetch than 256.
//
// The end of ctx cancels the running handlers. If they return an error then, their deliveries
// have not failed. To let them finish, keep ctx alive and call Drain.
//
// When Consume returns, all handlers have returned. Consume also waits up to one
// second for the server to confirm the acknowledgements. It returns the reason for
// its end, or nil after Drain or Close. Only Drain reports a missing confirmation.
func (s *Subscription) Consume(ctx context.Context, handle Handler, opts ...ConsumeOption) error {
	return consume(ctx, s, []*Subscription{s}, handle, opts)
}

// source is a Subscription or a Merged.
type source interface {
	// next is Receive, and also returns the subscription of the message.
	next(context.Context) (*Subscription, Delivery, error)
	flushed(context.Context)
}

func (s *Subscription) next(ctx context.Context) (*Subscription, Delivery, error) {
	d, err := s.receiveFor(ctx, true)
	return s, d, err
}

// consumer is one call of Consume.
type consumer struct {
	consumeConfig
	ctx    context.Context
	from   source
	subs   []*Subscription // of from
	handle Handler
	paced  *Subscription // whose prefetch follows the handlers, or nil

	drains   sync.WaitGroup // that handlers have begun
	mu       sync.Mutex
	drainErr error
}

func consume(ctx context.Context, from source, subs []*Subscription, handle Handler, opts []ConsumeOption) error {
	cfg := consumeConfig{workers: 1, failed: func(Delivery, error) {}, first: 100 * time.Millisecond, most: 30 * time.Second}
	for _, o := range opts {
		o.applyConsume(&cfg)
	}
	if cfg.workers < 1 {
		return clienterr.Refusal(ErrInvalidArgument, nil, "%d workers: there must be at least 1", cfg.workers)
	}
	if cfg.first < 0 || cfg.most < cfg.first || cfg.most > MaxNackDelay {
		return clienterr.Refusal(ErrInvalidArgument, nil, "backoff from %v to %v: want 0 <= first <= most <= %v", cfg.first, cfg.most, MaxNackDelay)
	}
	c := &consumer{consumeConfig: cfg, ctx: ctx, from: from, subs: subs, handle: handle}
	if s, alone := from.(*Subscription); alone {
		if s.addWorkers(cfg.workers) {
			c.paced = s
		}
		defer s.addWorkers(-cfg.workers)
	}
	return c.run()
}

func (c *consumer) run() error {
	errs := make(chan error, c.workers) // one each, so that none blocks
	workers := make([]*worker, c.workers)
	var working sync.WaitGroup
	for i := range workers {
		workers[i] = newWorker(c)
		working.Go(func() { errs <- workers[i].work() })
	}
	working.Wait()
	for _, w := range workers { // together, so that the server counts one possible delivery
		if w.cancelled.c != nil {
			w.cancelled.giveUp(&nack{release: true, begun: true})
		}
	}
	c.drains.Wait()
	c.from.flushed(c.ctx)
	err := <-errs // all end for the same reason
	if errors.Is(err, ErrClosed) {
		return c.drainErr
	}
	return err
}

// drainLater finishes the Drain of a handler, which cannot wait for its own message.
// The handler's context may end when it returns, so only its deadline counts.
func (c *consumer) drainLater(caller context.Context, s *Subscription) {
	c.drains.Go(func() {
		ctx := c.ctx
		if deadline, ok := caller.Deadline(); ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
		err := s.drainFrom(ctx, nil)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.drainErr = cmp.Or(c.drainErr, err)
	})
}

// goroutineID tells the calling goroutine from all others. A context cannot: OnFailure has none, and a handler may use another one.
func goroutineID() string {
	var head [40]byte // "goroutine 123 [running]:"
	id, _, _ := bytes.Cut(head[:runtime.Stack(head[:], false)], []byte("["))
	return string(id)
}

// enrol records that the calling goroutine is that of w, until it calls the result.
func (s *Subscription) enrol(w *worker) (leave func()) {
	id := goroutineID()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.workers == nil {
		s.mu.workers = map[string]*worker{}
	}
	s.mu.workers[id] = w
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.workers, id)
	}
}

// callingConsumer returns the consumer for which the calling goroutine holds an unsettled message of s, or nil.
func (s *Subscription) callingConsumer() *consumer {
	id := goroutineID()
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.mu.workers[id]
	if w == nil {
		return nil
	}
	d := w.current
	if d.c.sub != s || d.c.passed || d.event() != nil || d.c.marked(d.pos) {
		return nil
	}
	return w.consumer
}

// giveUp gives back a message that its handler has not finished. Values of keys come only once.
func (d Delivery) giveUp(how *nack) {
	if d.event() == nil {
		_ = d.c.sub.settle(d, how) // as in work
	}
}

// protect turns a panic into an error.
func protect(ctx context.Context, handle Handler, d Delivery) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &PanicError{Value: v, Stack: debug.Stack()}
		}
	}()
	return handle(ctx, d)
}
