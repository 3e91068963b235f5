package client

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// Admin creates and describes endpoints, stores and durables, applies definitions, and reads the status. Requests go to any
// server, or to the leader where only the leader can answer. Temporary failures, such as a missing
// leader during an election, are retried until the client's retry duration is over or the context ends.
type Admin struct{ c *Client }

// Admin returns the client's administrative interface.
func (c *Client) Admin() *Admin { return &Admin{c} }

// StopServer stops a server as SIGTERM does: the server hands over leadership and
// ends. StopServer returns when the server begins to stop.
func (a *Admin) StopServer(ctx context.Context, server string) error {
	_, err := route.Ask(ctx, a.c.router, "stop server", route.Repeats,
		route.RPC(perdurepb.AdminClient.StopServer, &perdurepb.StopServerRequest{Server: server}))
	return err
}
