package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// A context that ends says nothing about the trouble. So each call that ends while it waits adds why it waited.
// The reason is only text: errors.Is does not find it, because the client may still be trying. For example, a Publish at a full
// store names the full store, but matches only ErrOutcomeUnknown and the error of its context. The message may still be stored.

// waited returns the error of a call whose context has ended. why may be nil. A program that cancels a call gets the plain error.
func waited(ctx context.Context, why error) error {
	ended := context.Cause(ctx)
	if why == nil || errors.Is(ended, context.Canceled) {
		return ended
	}
	return fmt.Errorf("%w; %s", ended, sentence(why, "the call waited"))
}

// errUnanswered is the reason for a wait on a working connection.
var errUnanswered = errors.New("the leader has not answered yet")

// lastFailure has the reason why the client is still trying. It needs no lock.
type lastFailure struct{ err atomic.Pointer[error] }

func (f *lastFailure) set(err error) { f.err.Store(&err) }

func (f *lastFailure) clear() {
	if f.err.Load() != nil {
		f.err.Store(nil)
	}
}

// or returns the failure, or otherwise if there is none.
func (f *lastFailure) or(otherwise error) error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return otherwise
}
