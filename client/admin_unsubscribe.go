package client

import (
	"cmp"
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// UnsubscribeOnce is [Admin.Unsubscribe] under an idempotency key of 1 to 256 bytes. For [PublishKeyWindow], a repeat by the same
// user concerns only the durable that the first call has found. It succeeds if that one is gone, and never deletes a newer one.
// If the store was moved or loaded in between, and has a durable of this name, the error is ErrConflict.
func (a *Admin) UnsubscribeOnce(ctx context.Context, key, endpoint, durable string) error {
	if err := cmp.Or(message.ValidName(endpoint), message.ValidName(durable)); err != nil {
		return refusal(ErrInvalidName, err, "%v", err)
	}
	m := &perdurepb.UnsubscribeOnceRequest{Endpoint: endpoint, Durable: durable, Key: []byte(key), Process: a.c.process, Holders: a.c.closedHolders()}
	_, err := ask(ctx, a.c.router, "unsubscribe", repeats, rpc(perdurepb.AdminClient.UnsubscribeOnce, m))
	return err
}
