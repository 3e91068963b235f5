package server

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// outbox is the queue of one stream's outgoing items. The stream's window bounds the
// answers in it, and its credit bounds the deliveries. Any goroutine can put items and
// never blocks; one goroutine takes all of them at once.
type outbox[T any] struct {
	mu    sync.Mutex
	items []T
	err   error // why the stream ends, once
	wake  signal
}

func newOutbox[T any]() *outbox[T] { return &outbox[T]{wake: newSignal()} }

func (o *outbox[T]) put(item T) {
	o.mu.Lock()
	o.items = append(o.items, item)
	o.mu.Unlock()
	o.wake.send()
}

// end makes the stream end with err, after the waiting items were sent. Only the first
// call counts.
func (o *outbox[T]) end(err error) {
	o.mu.Lock()
	if o.err == nil {
		o.err = err
	}
	o.mu.Unlock()
	o.wake.send()
}

// take returns the waiting items. It reuses the memory of dst for the next ones.
func (o *outbox[T]) take(dst []T) ([]T, error) {
	clear(dst)
	o.mu.Lock()
	defer o.mu.Unlock()
	dst, o.items = o.items, dst[:0]
	return dst, o.err
}

// window bounds the answers that a stream owes its client: those that are not known
// yet, and those that are not sent. If the client sends without reading answers, the
// window fills up, and the server stops reading from it.
type window chan struct{}

// acquire takes a place. It waits for one until ctx ends.
func (w window) acquire(ctx context.Context) error {
	select {
	case w <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// release frees n places.
func (w window) release(n int) {
	for range n {
		<-w
	}
}

// liveness measures how long a client has been silent. Time in which this server did
// not listen does not count.
type liveness struct {
	heartbeat, timeout time.Duration
	began              time.Time
	heard              atomic.Int64 // nanoseconds after began
	held               atomic.Bool  // the receiving goroutine waits for this server
	full               atomic.Bool  // the receiving goroutine waits for answers to be sent
	sending            atomic.Int64 // start of the current send, in nanoseconds after began; 0 if none
}

func newLiveness(heartbeat, timeout time.Duration) *liveness {
	return &liveness{heartbeat: heartbeat, timeout: timeout, began: time.Now()}
}

// beat records that data came from the client.
func (p *liveness) beat() { p.heard.Store(int64(time.Since(p.began))) }

// hold runs f, which may wait for this server.
func (p *liveness) hold(f func() error) error {
	p.held.Store(true)
	err := f()
	p.beat()
	p.held.Store(false)
	return err
}

// acquire takes a place in w. If it must wait because the client does not read its
// answers, that time counts as the client's silence.
func (p *liveness) acquire(ctx context.Context, w window) error {
	select {
	case w <- struct{}{}:
		return nil
	default:
	}
	p.full.Store(true)
	err := w.acquire(ctx)
	p.beat()
	p.full.Store(false)
	return err
}

// settled waits until every answer is sent, and returns io.EOF, or the error of ctx.
// After it, no more places may be acquired.
func (p *liveness) settled(ctx context.Context, w window) error {
	p.full.Store(true)
	for range cap(w) {
		if err := w.acquire(ctx); err != nil {
			return err
		}
	}
	return io.EOF
}

// silence returns for how long the client sent nothing although this server listened.
func (p *liveness) silence() time.Duration {
	since := p.heard.Load()
	switch sending := p.sending.Load(); {
	case p.held.Load(), p.full.Load() && sending == 0:
		p.beat()
		return 0
	case p.full.Load():
		// The client cannot have stopped reading before this send began, so measure its
		// silence from there.
		since = max(since, sending)
	}
	return time.Since(p.began) - time.Duration(since)
}

// send runs f, which sends and may therefore wait for the client.
func (p *liveness) send(f func() error) error {
	p.sending.Store(max(1, int64(time.Since(p.began))))
	err := f()
	if err == nil {
		p.sending.Store(0)
	}
	return err
}

// spawnThen runs f as spawn does, and passes its error to end, also after a panic.
func (s *Server) spawnThen(end func(error), f func() error) {
	s.spawn(func() {
		err := fault.ErrPanicked
		defer func() { end(err) }()
		err = f()
	})
}

// sendUntil runs send, and returns its error or that of ctx. Sending blocks while the client does not read, and
// this server must be able to stop. The goroutine of send ends at the latest when the stream does.
func (s *Server) sendUntil(ctx context.Context, send func(context.Context) error) error {
	ended := make(chan error, 1)
	s.spawnThen(func(err error) { ended <- err }, func() error { return send(ctx) })
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// converse sends the items of the outbox until the stream ends: with the error that was
// given to end, with that of ctx, or because the client was silent for too long. send
// gets all waiting items; idle sends a heartbeat. The sending half runs on its own
// goroutine, which spawn starts, because it blocks while the client does not read. That
// goroutine ends at the latest when the stream does.
func converse[T any](ctx context.Context, spawn func(func()), o *outbox[T], p *liveness, send func([]T) error, idle func() error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sent := make(chan error, 1)
	spawn(func() {
		err := fault.ErrPanicked
		defer func() { sent <- err }()
		err = transmit(ctx, o, p, send, idle)
	})
	timer := time.NewTimer(p.timeout)
	defer timer.Stop()
	for {
		select {
		case err := <-sent:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
			silent := p.silence()
			if silent >= p.timeout {
				return fault.Newf(perdurepb.Reason_REASON_CLIENT_TIMEOUT, "nothing came from the client for %v; reconnect", p.timeout)
			}
			timer.Reset(p.timeout - silent)
		}
	}
}

// transmit is the sending half of converse.
func transmit[T any](ctx context.Context, o *outbox[T], p *liveness, send func([]T) error, idle func() error) error {
	beat := time.NewTicker(p.heartbeat)
	defer beat.Stop()
	var items []T
	quiet := true
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-beat.C:
			if quiet {
				if err := p.send(idle); err != nil {
					return err
				}
			}
			quiet = true
			continue
		case <-o.wake:
		}
		var end error
		if items, end = o.take(items); len(items) > 0 {
			quiet = false
			if err := p.send(func() error { return send(items) }); err != nil {
				return err
			}
		}
		if end != nil {
			return end
		}
	}
}

// streams are the open streams. The server ends them when it stops.
type streams struct {
	most int // that may be open at once

	mu   sync.Mutex
	next uint64
	ends map[uint64]func(error)
	uses map[uint64]uint64 // the stores of those that use one
	over error             // why no more may be opened
}

func newStreams(most int) *streams {
	return &streams{most: most, ends: map[uint64]func(error){}, uses: map[uint64]uint64{}}
}

// add registers a stream, and release removes it.
func (s *streams) add(end func(error)) (release func(), err error) { return s.addTo(0, end) }

// addTo registers a stream that uses a store.
func (s *streams) addTo(store uint64, end func(error)) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over != nil {
		return nil, s.over
	}
	if len(s.ends) >= s.most {
		return nil, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "this server has %d open streams, which is its limit; close some, or try later", s.most)
	}
	s.next++
	id := s.next
	s.ends[id] = end
	if store != 0 {
		s.uses[id] = store
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.ends, id)
		delete(s.uses, id)
	}, nil
}

// endStore ends all streams that use a store.
func (s *streams) endStore(store uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, used := range s.uses {
		if used == store {
			s.ends[id](err)
		}
	}
}

// endAll ends all streams with err, and refuses new ones.
func (s *streams) endAll(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = err
	for _, end := range s.ends {
		end(err)
	}
}

// count returns the number of open streams.
func (s *streams) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.ends)
}
