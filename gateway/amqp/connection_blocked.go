package amqp

import (
	"cmp"
	"strings"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// noteEndpoint remembers the last endpoint to which the connection has published through its exchange.
func (c *connection) noteEndpoint(name string) {
	if last := c.endpoint.Load(); last == nil || *last != name {
		c.endpoint.Store(new(strings.Clone(name)))
	}
}

// whyBlocked returns the reason for connection.blocked. The gateway's client retries by itself, so the gateway sees no refusal, and asks its server.
func (c *connection) whyBlocked() string {
	why := c.gateway.server.MemoryRefusal(c.vhost.Messages)
	if last := c.endpoint.Load(); last != nil {
		why = cmp.Or(c.gateway.server.MemoryRefusal(*last), why)
	}
	why = cmp.Or(why, "the store is full or read-only, its cluster is suspended or has no leader, or other large messages hold the memory")
	return strings.ToValidUTF8(why[:min(len(why), wire.MaxShort)], "")
}
