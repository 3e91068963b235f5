package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// RewindDurable makes a durable deliver messages again that its store retains: those from a
// position on that match its matcher, in the order of the store. It returns the id of the first
// message that may come again, or the highest message.ID if the store retains none from there on.
// Subscribers stay subscribed. Messages that they hold are delivered again too. An acknowledgement
// from before does not remove a message from the replay.
//
// The replayed messages do not count for the limits of the durable, and its message_ttl begins again
// for them. A replay that is under way continues.
func (a *Admin) RewindDurable(ctx context.Context, store, name string, from StartOption) (message.ID, error) {
	if err := from.check(); err != nil {
		return 0, err
	}
	r, err := ask(ctx, a.c.router, "rewind durable", once,
		rpc(perdurepb.AdminClient.RewindDurable, &perdurepb.RewindDurableRequest{Store: store, Durable: name, From: from.position()}))
	return message.ID(r.GetFromId()), err
}
