package outcome

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
)

const (
	// publisherGrace is added to the timeout: the publisher's own error says more.
	publisherGrace = time.Second
	// interruptGrace is how long to wait for outcomes after an interruption. Servers that
	// can answer do so much sooner.
	interruptGrace = time.Second
)

// Pending is a published message or batch. [client.Future] implements it; callers embed
// one to add what they need to know about the message.
type Pending interface {
	Wait(context.Context) (client.Receipt, error)
}

// Each receives pending messages, waits for the outcome of each in order, and calls do
// with it. It returns when the channel is closed and empty.
//
// The timeout limits the wait for one outcome. It is the publisher's retry duration; Each
// adds a second, so that the publisher gives up first. A timeout of 0 means no limit.
//
// When ctx ends, Each waits for another second. Then the outcomes that are still missing
// are [client.ErrOutcomeUnknown].
func Each[P Pending](ctx context.Context, sent <-chan P, timeout time.Duration, do func(P, client.Receipt, error)) {
	waiting, end := afterInterruption(ctx)
	defer end()
	for one := range sent {
		ctx, cancel := waiting, context.CancelFunc(func() {})
		if timeout > 0 {
			ctx, cancel = context.WithTimeout(waiting, timeout+publisherGrace)
		}
		receipt, err := one.Wait(ctx)
		cancel()
		do(one, receipt, err)
	}
}

// afterInterruption returns a context that ends a moment after ctx, with its cause.
func afterInterruption(ctx context.Context) (context.Context, context.CancelFunc) {
	waiting, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		time.AfterFunc(interruptGrace, func() { cancel(context.Cause(ctx)) })
	})
	return waiting, func() { stop(); cancel(nil) }
}
