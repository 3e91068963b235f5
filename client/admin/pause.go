package admin

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// PauseDurable stops the deliveries of a durable, until ResumeDurable is called. Subscribers stay
// connected, and can settle the messages that they hold.
func (a *Client) PauseDurable(ctx context.Context, store, name string) error {
	return a.pause(ctx, store, name, true)
}

// ResumeDurable ends a pause.
func (a *Client) ResumeDurable(ctx context.Context, store, name string) error {
	return a.pause(ctx, store, name, false)
}

func (a *Client) pause(ctx context.Context, store, name string, paused bool) error {
	_, err := route.Ask(ctx, a.router, "pause or resume durable", route.Repeats,
		route.RPC(perdurepb.AdminClient.PauseDurable, &perdurepb.PauseDurableRequest{Store: store, Durable: name, Paused: paused}))
	return err
}

// HoldLinks pauses links for 30 seconds, as package backup does. holder is a random number. A later call with the same one replaces
// the list, and starts the time again. The pauses of PauseLink and of other holders do not change.
//
// Each server keeps the hold in its memory. So one that does not answer or restarts may let messages cross, which is no error.
func (a *Client) HoldLinks(ctx context.Context, holder uint64, links []string) error {
	const what = "hold links"
	servers, err := a.everyServer(ctx, what, "")
	if err != nil {
		return err
	}
	call := route.RPC(perdurepb.AdminClient.HoldLinks, &perdurepb.HoldLinksRequest{Holder: holder, Links: links})
	_, _, err = askServers(ctx, a.router, what, servers, func(namedServer) route.Call[*perdurepb.HoldLinksResponse] { return call })
	return err
}
