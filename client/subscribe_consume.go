package client

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

// Handler processes one message. Consume calls it from its worker goroutines.
type Handler func(ctx context.Context, d Delivery) error

// ConsumeOption configures Consume.
type ConsumeOption interface{ applyConsume(*consumeConfig) }

type consumeConfig struct {
	workers     int
	failed      func(Delivery, error)
	first, most time.Duration // of the pauses between tries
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
// Consume prints nothing, even for a panic: OnFailure and WithLogger show the failures.
//
// The end of ctx cancels the running handlers. If they return an error then, their deliveries
// have not failed. To let them finish, keep ctx alive and call Drain.
//
// When Consume returns, all handlers have returned. Consume also waits up to one
// second for the server to confirm the acknowledgements. It returns the reason for
// its end, or nil after Drain or Close. Only Drain reports a missing confirmation.
func (s *Subscription) Consume(ctx context.Context, handle Handler, opts ...ConsumeOption) error {
	return consume(ctx, s, handle, opts)
}

// source is a Subscription or a Merged.
type source interface {
	// next is Receive, and also returns the subscription of the message.
	next(context.Context) (*Subscription, Delivery, error)
	flushed(context.Context)
}

func (s *Subscription) next(ctx context.Context) (*Subscription, Delivery, error) {
	d, err := s.Receive(ctx)
	return s, d, err
}

func consume(ctx context.Context, from source, handle Handler, opts []ConsumeOption) error {
	cfg := consumeConfig{workers: 1, failed: func(Delivery, error) {}, first: 100 * time.Millisecond, most: 30 * time.Second}
	for _, o := range opts {
		o.applyConsume(&cfg)
	}
	if cfg.workers < 1 {
		return refusal(ErrInvalidArgument, nil, "%d workers: there must be at least 1", cfg.workers)
	}
	if cfg.first < 0 || cfg.most < cfg.first || cfg.most > MaxNackDelay {
		return refusal(ErrInvalidArgument, nil, "backoff from %v to %v: want 0 <= first <= most <= %v", cfg.first, cfg.most, MaxNackDelay)
	}
	errs := make(chan error, cfg.workers) // one each, so that none blocks
	cancelled := make([]Delivery, cfg.workers)
	var workers sync.WaitGroup
	for i := range cfg.workers {
		workers.Go(func() { errs <- work(ctx, from, handle, &cfg, &cancelled[i]) })
	}
	workers.Wait()
	for _, d := range cancelled { // together, so that the server counts one possible delivery
		if d.c != nil {
			d.giveUp(&nack{release: true, begun: true})
		}
	}
	from.flushed(ctx)
	err := <-errs // all end for the same reason
	if errors.Is(err, ErrClosed) {
		return nil
	}
	return err
}

// work handles messages. It puts the one whose handler it has cancelled into cancelled.
func work(ctx context.Context, from source, handle Handler, cfg *consumeConfig, cancelled *Delivery) error {
	for {
		s, d, err := from.next(ctx)
		if err != nil {
			return err
		}
		switch err := protect(ctx, handle, d); {
		case err == nil:
			_ = d.Ack() // fails only when the subscription has ended: Receive says so
		case ctx.Err() != nil && !errors.As(err, new(*PanicError)):
			*cancelled = d
		default:
			delay := cfg.delay(d.FailedDeliveries())
			s.c.cfg.log.Warn("handler failed", "endpoint", s.endpoint, "id", d.ID().String(), "count", d.DeliveryCount(), "again_after", delay, "err", err)
			cfg.failed(d, err)
			d.giveUp(&nack{delay: delay, reason: boundedReason(err.Error())})
		}
	}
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
