package client

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// Lock is a lock that this client holds, or has held. The client keeps it when the leader of the
// cluster changes, when a server stops, and when its token or certificate is renewed. It loses it if
// another client steals it, if its connection breaks, or if it is silent for its lease. The client may
// learn of that late, so guard writes with Fence. Many goroutines may use a Lock at once.
type Lock struct {
	membership *membership
	fence      Fence
}

// LockOption configures a request for a lock: Steal, IfFree or Lease.
type LockOption interface{ applyLock(*perdurepb.JoinRequest) }

type lockOption func(*perdurepb.JoinRequest)

func (f lockOption) applyLock(r *perdurepb.JoinRequest) { f(r) }

// Steal takes the lock from its holder. Waiting clients keep their places.
func Steal() LockOption { return lockOption(func(r *perdurepb.JoinRequest) { r.Steal = true }) }

// IfFree makes Lock fail with ErrConflict if the lock has a holder.
func IfFree() LockOption { return lockOption(func(r *perdurepb.JoinRequest) { r.NoWait = true }) }

// Lock requests a lock, and waits until the client holds it or ctx ends. Requests are granted in
// order. The lock needs no definition, and lives in the cluster of the endpoint. It is not reentrant:
// a second request of the same client waits like any other.
func (c *Client) Lock(ctx context.Context, endpoint, name string, opts ...LockOption) (*Lock, error) {
	for {
		r := &perdurepb.JoinRequest{Endpoint: endpoint, Name: name, Lock: true}
		for _, o := range opts {
			o.applyLock(r)
		}
		s, err := c.join(ctx, r)
		if err == nil {
			if _, err = s.first(ctx); s.lockToken() != 0 { // the lock may be lost already; Err tells that
				return &Lock{s, Fence{Lock: true, Name: name, Token: s.lockToken()}}, nil
			}
			_ = s.Close(ctx) // it never fails
		}
		if !errors.Is(err, ErrForceClosed) { // else the lock was stolen before the client heard of its grant
			return nil, clienterr.During(err, "request lock %q", name)
		}
	}
}

// Token returns the fencing token. Each holder of a lock has a higher one than all before it.
func (l *Lock) Token() uint64 { return l.fence.Token }

// Fence returns the condition under which the holder writes.
func (l *Lock) Fence() Fence { return l.fence }

// Done returns a channel that is closed when the lock is lost or returned.
func (l *Lock) Done() <-chan struct{} { return l.membership.ctx.Done() }

// Err returns nil until Done is closed. Then it returns ErrClosed if the client has returned the lock,
// and ErrFenced if it has lost it.
func (l *Lock) Err() error {
	err := context.Cause(l.membership.ctx)
	if err == nil || errors.Is(err, ErrClosed) || errors.Is(err, ErrFenced) {
		return err
	}
	return clienterr.Refusal(ErrFenced, err, "%s", sentence(err, "lock %q is lost", l.fence.Name))
}

// Return gives the lock back. It waits at most one second for the cluster to store that. It returns
// ErrFenced if the client knows that it had lost the lock before.
func (l *Lock) Return(ctx context.Context) error {
	_ = l.membership.Close(ctx) // it never fails
	if err := l.Err(); !errors.Is(err, ErrClosed) {
		return err
	}
	return nil
}

// lockLost reports that a client no longer holds a lock.
func (e *events) lockLost(r *perdurepb.JoinRequest, why error) {
	event := Event{Name: EventLockLost, Reason: ReasonLockDisconnected, Endpoint: r.Endpoint, Lock: r.Name, Message: sentence(why, "lock %q is lost", r.Name)}
	if errors.Is(why, ErrForceClosed) {
		event.Reason = ReasonLockStolen
	}
	e.add(event)
}
