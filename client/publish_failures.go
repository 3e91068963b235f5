package client

import (
	"cmp"
	"sync/atomic"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// A program may drop its Futures, and check only Close. So the publisher counts the failed batches whose Futures nobody has read.
// The invariant: if Close returns nil, each message is stored, or a call has returned its error. For example, a job publishes
// 1,000 messages in a read-only window, and Close returns ErrReadOnly. A Flush that returns an error reports all failures before it.

// unreported describes the failures since the last such Flush. The publisher's lock guards err.
type unreported struct {
	batches atomic.Int64
	err     error // the newest
}

// noteFailure records a failure that no waiting call gets, and returns where. The lock is held.
func (p *Publisher) noteFailure(err error) *unreported {
	if p.mu.unreported == nil {
		p.mu.unreported = new(unreported)
	}
	p.mu.unreported.batches.Add(1)
	p.mu.unreported.err = err
	return p.mu.unreported
}

// handOut returns a Future for the program, and records its refusal.
func (p *Publisher) handOut(f Future) Future {
	if !f.b.refused {
		return f
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.closed {
		f.b.unread.Store(p.noteFailure(f.b.err))
	}
	return f
}

// report returns the error of a complete batch to the program.
func (b *batch) report() error {
	if u := b.unread.Swap(nil); u != nil {
		u.batches.Add(-1)
	}
	return b.err
}

// takeUnreported returns a failure that no call has reported, or nil.
func (p *Publisher) takeUnreported() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := p.mu.unreported
	p.mu.unreported = nil
	if u == nil || u.batches.Load() == 0 {
		return nil
	}
	return clienterr.During(u.err, "earlier messages to %q have failed", p.endpoint)
}

// waitsFor returns why messages have no outcome yet. The lock is held.
func (p *Publisher) waitsFor() error { return cmp.Or(p.mu.down, p.mu.rejected, errUnanswered) }

// whyWaiting is waitsFor for a caller without the lock. p may be nil.
func (p *Publisher) whyWaiting() error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waitsFor()
}
