package client

import (
	"context"
	"errors"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// Flush sends the settlements made so far at once, and waits until they have taken effect. Admin.Durable then counts them, and
// ReceiveNow finds a message that was given back, also in another subscription. Flush needs no round trip if all of them are confirmed.
// It waits while there is no leader. If ctx or the subscription ends first, the error is ErrOutcomeUnknown.
//
// Like Drain, Flush does not report acknowledgements that have no effect. AckSync reports them.
func (s *Subscription) Flush(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := &s.mu.ledger
	var on *subscribeLink // a new stream sends the settlements again, under other tokens
	var token uint64      // the last one that matters; 0 until the settlements are sent
	for !g.idle() {
		if on != s.mu.link {
			on, token = s.mu.link, 0
			g.hurry = true
			s.nudgeLocked()
		} else if token == 0 && g.hurried != 0 && !g.hurry {
			token = g.hurried
		}
		if on != nil && token != 0 && g.confirmed(token) {
			return nil
		}
		s.mu.flushers++
		err := s.awaitSettled(ctx)
		if s.mu.flushers--; err != nil {
			return clienterr.During(clienterr.Unknown(err), "flush of %q", s.endpoint)
		}
	}
	if s.mu.unflushed {
		return clienterr.During(clienterr.Unknown(s.mu.endErr), "flush of %q", s.endpoint)
	}
	return nil
}

// Abandon is for gateways; applications can ignore it.
//
// It flushes, and then ends the subscription as a crash does. Use it if the program cannot say which of its messages it has begun.
// All of them are delivered again with a higher DeliveryCount, also those that were only prefetched. They count as lost, and a delivery
// fails only if the client held no other message. The client's other subscriptions continue.
//
// Abandon waits until the leader has the messages back, also while there is no leader. If ctx ends first, the subscription ends all the same,
// and the error is ErrOutcomeUnknown.
func (s *Subscription) Abandon(ctx context.Context) error {
	s.mu.Lock()
	s.mu.ending.advance(abandoning)
	s.halt(ErrClosed)
	keyed := kindOf(s.mu.opened.Kind).keyed()
	s.mu.Unlock()
	if keyed {
		return s.Close(ctx)
	}
	err := s.Flush(ctx)
	s.mu.Lock()
	s.mu.ending.advance(crashing)
	s.nudgeLocked()
	s.mu.Unlock()
	select {
	case <-s.done:
	case <-ctx.Done():
		s.stop(ErrClosed)
		<-s.done
	}
	s.stop(ErrClosed)
	s.c.release(s)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && !s.mu.left && s.mu.handed > 0 && errors.Is(s.mu.endErr, ErrClosed) {
		err = clienterr.During(clienterr.Unknown(errors.Join(ErrClosed, context.Cause(ctx))), "abandon %q", s.endpoint)
	}
	return err
}
