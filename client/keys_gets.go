package client

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const (
	// maxFlights is how many requests for keys are under way at once. The keys that are asked for
	// meanwhile travel together in the next one. With more flights there would be fewer keys in
	// each, and each costs the servers a round of messages.
	maxFlights = 1
	// maxGets bounds the keys of one request. The others wait for the next one.
	maxGets = 1024
)

// gets collects the keys that many goroutines ask for.
type gets struct {
	m  *Map
	mu struct {
		sync.Mutex
		waiting []*oneGet
		flights int
	}
}

// oneGet is a caller of Get.
type oneGet struct {
	key  string
	omit uint64 // see OmitAbove
	done chan struct{}
	v    Entry
	err  error

	request atomic.Pointer[getting]
	left    atomic.Bool // the caller has given up
	counted atomic.Bool // and the request knows
}

// leave tells the request of a caller that has given up, once.
func (o *oneGet) leave() {
	if r := o.request.Load(); r != nil && o.left.Load() && o.counted.CompareAndSwap(false, true) {
		r.unwanted()
	}
}

// getting is a request for keys. It ends early if all callers have given up.
type getting struct {
	cancel context.CancelFunc
	wanted atomic.Int64
}

func (f *getting) unwanted() {
	if f.wanted.Add(-1) == 0 {
		f.cancel()
	}
}

func (g *gets) get(ctx context.Context, key string, omit uint64) (Entry, error) {
	if ctx.Err() != nil {
		return Entry{}, context.Cause(ctx)
	}
	if err := checkKeys(key); err != nil { // it would spoil the request for the others
		return Entry{}, err
	}
	one := &oneGet{key: key, omit: omit, done: make(chan struct{})}
	g.mu.Lock()
	g.mu.waiting = append(g.mu.waiting, one)
	fly := g.mu.flights < maxFlights
	if fly {
		g.mu.flights++
	}
	g.mu.Unlock()
	if fly && !g.m.c.spawn(g.fly) {
		return Entry{}, ErrClosed
	}
	select {
	case <-one.done:
		return one.v, one.err
	case <-ctx.Done():
		one.left.Store(true)
		one.leave()
		return Entry{}, waited(ctx, g.m.seen.down.or(errUnanswered))
	}
}

// fly asks for keys until nobody waits for any.
func (g *gets) fly() {
	for {
		runtime.Gosched() // those who just got an answer may ask for the next key
		g.mu.Lock()
		n := min(len(g.mu.waiting), maxGets)
		if n == 0 {
			g.mu.flights--
			g.mu.Unlock()
			return
		}
		now := g.mu.waiting[:n:n]
		g.mu.waiting = g.mu.waiting[n:]
		g.mu.Unlock()
		g.ask(now)
	}
}

func (g *gets) ask(now []*oneGet) {
	ctx, cancel := context.WithCancel(g.m.c.ctx)
	defer cancel()
	f := &getting{cancel: cancel}
	f.wanted.Store(int64(len(now)) + 1)
	r := &perdurepb.GetKeysRequest{Durable: g.m.opened.GetDurable(), Keys: make([]string, len(now))}
	for i, one := range now {
		if r.Keys[i] = one.key; one.omit != 0 {
			if r.MaxBytes == nil {
				r.MaxBytes = make([]uint64, len(now))
			}
			r.MaxBytes[i] = one.omit
		}
		one.request.Store(f)
		one.leave()
	}
	f.unwanted()
	answer, err := g.m.get(ctx, r)
	if (errors.Is(err, ErrInvalidArgument) || isLost(err)) && len(now) > 1 {
		// Together the values are too large for one answer, or one of them is lost.
		g.ask(now[:len(now)/2])
		g.ask(now[len(now)/2:])
		return
	}
	for i, one := range now {
		if one.err = err; err == nil {
			one.v = g.m.entry(one.key, answer.GetValues()[i], answer.GetLineage())
		}
		close(one.done)
	}
}
