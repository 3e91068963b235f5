package admin

import (
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/route"
)

// Client makes the calls of operators. It retries as [client.Admin] does. Its methods may be called concurrently.
type Client struct {
	*client.Admin
	router *route.Router
}

// New returns a Client that works until c is closed.
func New(c *client.Client) *Client {
	a := &Client{Admin: c.Admin()}
	c.ShareRouter(&a.router)
	return a
}
