package process

import (
	"context"
	"sync"
	"time"
)

// Signal wakes a loop. It remembers one call of send while the loop works.
type Signal chan struct{}

// NewSignal returns a signal that has not been sent.
func NewSignal() Signal { return make(Signal, 1) }

// Send does not block.
func (s Signal) Send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Busy lets one goroutine at a time work on each key. The zero value is ready for use.
type Busy[K comparable] struct{ keys sync.Map }

// Begin reports whether the caller may work on a key. Then it must call end.
func (b *Busy[K]) Begin(key K) bool {
	_, taken := b.keys.LoadOrStore(key, true)
	return !taken
}

// End frees a key.
func (b *Busy[K]) End(key K) { b.keys.Delete(key) }

// Has reports whether a goroutine works on a key.
func (b *Busy[K]) Has(key K) bool {
	_, taken := b.keys.Load(key)
	return taken
}

// Pause waits for some time. It returns false if ctx ends before.
func Pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// answerMargin is how long before its deadline a call is answered.
const answerMargin = 500 * time.Millisecond

// BeforeDeadline returns a context that ends shortly before ctx, so that an answer reaches the client in time.
func BeforeDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, end.Add(-min(answerMargin, time.Until(end)/4)))
	}
	return context.WithCancel(ctx)
}
