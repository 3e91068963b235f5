package client

import (
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Unsubscribe closes the subscription, and deletes its durable with all messages that it still has.
// While another subscription uses the durable, the error is ErrAlreadySubscribed. A durable that
// the realm definition lists cannot be deleted so. After an error, the subscription continues.
func (s *Subscription) Unsubscribe(ctx context.Context) error {
	s.mu.Lock()
	opened := s.mu.opened
	s.mu.leaving = true
	s.mu.Unlock()
	_, err := ask(ctx, s.c.router, "unsubscribe", repeats, func(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.UnsubscribeResponse, error) {
		// Each try names the newest stream: the subscription may have moved to another leader.
		return admin.Unsubscribe(ctx, &perdurepb.UnsubscribeRequest{
			Endpoint: s.endpoint, Durable: opened.Durable, DurableId: opened.DurableId, Subscription: s.opened().Subscription, Process: s.c.process,
			Store: opened.Store, Holders: append(s.c.closedHolders(), s.id),
		})
	})
	if err != nil {
		s.mu.Lock()
		s.mu.leaving = false
		s.mu.Unlock()
		return err
	}
	return s.Close(ctx)
}

// unsubscribed reports whether a stream ended because of Unsubscribe.
func (s *Subscription) unsubscribed(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.leaving && errors.Is(err, ErrDurableDeleted)
}
