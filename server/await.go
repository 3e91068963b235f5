package server

import (
	"context"
	"sync"
	"time"
)

// signal wakes a loop. It remembers one call of send while the loop works.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

// send does not block.
func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// busy lets one goroutine at a time work on each key. The zero value is ready for use.
type busy[K comparable] struct{ keys sync.Map }

// begin reports whether the caller may work on a key. Then it must call end.
func (b *busy[K]) begin(key K) bool {
	_, taken := b.keys.LoadOrStore(key, true)
	return !taken
}

// end frees a key.
func (b *busy[K]) end(key K) { b.keys.Delete(key) }

// has reports whether a goroutine works on a key.
func (b *busy[K]) has(key K) bool {
	_, taken := b.keys.Load(key)
	return taken
}

// pause waits for some time. It returns false if ctx ends before.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// answerMargin is how long before its deadline a call is answered.
const answerMargin = 500 * time.Millisecond

// beforeDeadline returns a context that ends shortly before ctx, so that an answer reaches the client in time.
func beforeDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, end.Add(-min(answerMargin, time.Until(end)/4)))
	}
	return context.WithCancel(ctx)
}
