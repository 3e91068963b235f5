package route

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// refusedFor is how long a client does not send a password that a server has refused. It is not
// for ever, because the server may not have heard of a new user yet.
const refusedFor = 2 * time.Second

// noteRefusal takes the error with which a call or stream has ended.
func (c *connection) noteRefusal(err error) {
	if c.login.Password && errors.Is(clienterr.FromStatus(c.Address, err), clienterr.ErrUnauthenticated) {
		c.suspected.Store(true)
	}
}

// tryPassword returns an error if the server refuses the password in ctx. It does nothing until the
// server has ended a call or stream because of the password. Then one caller asks, and the others
// share the answer. Otherwise each stream would try the old password for itself.
func (c *connection) tryPassword(ctx context.Context) error {
	if !c.suspected.Load() {
		return nil
	}
	select {
	case c.trying <- struct{}{}:
		defer func() { <-c.trying }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if c.suspected.Load() && time.Since(c.refusedAt) >= refusedFor {
		c.mu.Lock()
		l := c.mu.lines[0]
		c.mu.Unlock()
		err := c.greet(ctx, l)
		if errors.Is(err, context.DeadlineExceeded) {
			return Silence(c.Address, OpenTimeout) // it has not decided, so the next caller asks again
		}
		if !errors.Is(err, clienterr.ErrUnauthenticated) || !errors.As(err, &c.refused) {
			c.suspected.Store(false) // the call itself meets any other error
			return nil
		}
		c.refusedAt = time.Now()
	}
	if !c.suspected.Load() {
		return nil
	}
	own := *c.refused // callers may change it
	return &own
}
