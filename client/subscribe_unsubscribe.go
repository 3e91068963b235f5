package client

import (
	"cmp"
	"context"
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// Unsubscribe closes the subscription, and deletes its durable with all messages that it still has.
// While another subscription uses the durable, the error is ErrAlreadySubscribed. A durable that
// the realm definition lists cannot be deleted so. After an error, the subscription continues.
func (s *Subscription) Unsubscribe(ctx context.Context) error {
	s.mu.Lock()
	opened := s.mu.opened
	s.mu.leaving = true
	s.mu.Unlock()
	_, err := route.Ask(ctx, s.c.router, "unsubscribe", route.Repeats,
		func(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.UnsubscribeResponse, error) {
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

// Unsubscribe is [Subscription.Unsubscribe] without a subscription. Unlike DeleteDurable, it needs only the permission
// create-durables on the endpoint. The error is ErrNoSuchDurable if there is no such durable.
func (a *Admin) Unsubscribe(ctx context.Context, endpoint, durable string) error {
	if err := cmp.Or(message.ValidName(endpoint), message.ValidName(durable)); err != nil {
		return clienterr.Refusal(ErrInvalidName, err, "%v", err)
	}
	found, err := route.Ask(ctx, a.c.router, "unsubscribe", route.Repeats,
		route.RPC(perdurepb.AdminClient.EnsureDurable, &perdurepb.SubscribeOpen{Endpoint: endpoint, Durable: durable, MustExist: true}))
	if err != nil {
		return err
	}
	_, err = route.Ask(ctx, a.c.router, "unsubscribe", route.Repeats, route.RPC(perdurepb.AdminClient.Unsubscribe, &perdurepb.UnsubscribeRequest{
		Endpoint: endpoint, Durable: durable, DurableId: found.GetDurableId(), Store: found.GetStore(), Process: a.c.process, Holders: a.c.closedHolders(),
	}))
	return err
}

// unsubscribed reports whether a stream ended because of Unsubscribe.
func (s *Subscription) unsubscribed(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.leaving && errors.Is(err, ErrDurableDeleted)
}

// UnsubscribeOnce is [Admin.Unsubscribe] under an idempotency key of 1 to 256 bytes. For [PublishKeyWindow], a repeat by the same
// user concerns only the durable that the first call has found. It succeeds if that one is gone, and never deletes a newer one.
// If the store was moved or loaded in between, and has a durable of this name, the error is ErrConflict.
func (a *Admin) UnsubscribeOnce(ctx context.Context, key, endpoint, durable string) error {
	if err := cmp.Or(message.ValidName(endpoint), message.ValidName(durable)); err != nil {
		return clienterr.Refusal(ErrInvalidName, err, "%v", err)
	}
	m := &perdurepb.UnsubscribeOnceRequest{Endpoint: endpoint, Durable: durable, Key: []byte(key), Process: a.c.process, Holders: a.c.closedHolders()}
	_, err := route.Ask(ctx, a.c.router, "unsubscribe", route.Repeats, route.RPC(perdurepb.AdminClient.UnsubscribeOnce, m))
	return err
}
