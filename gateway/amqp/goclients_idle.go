package amqp

import (
	"time"

	"github.com/perdure/perdure/realm"
)

// Many programs open a connection for each message. A new shared client for each would cost two entries in the log, for its session.
//
// So a shared client stays for a while after its last connection. The invariant: an idle client has no message under way, and gives
// nobody a right. Each connection logs in by itself, and gets only the client of its own login.
//
// For example, a script connects each second, and all its messages use one session. If the gateway gives up one of them at a full
// store, the client closes with its last connection. Otherwise it would store that message later.

const (
	// clientIdle is how long a shared client stays without a connection.
	clientIdle = 5 * time.Second
	// maxIdleClients bounds these clients, because no connection pays for their memory. Further ones close at once.
	maxIdleClients = 64
)

// putClient takes one user from a client. gaveUp says that the client may still have messages of that user.
func (g *gateway) putClient(c *sharedClient, gaveUp bool) {
	s := &g.clients
	s.Lock()
	c.users--
	c.gaveUp = c.gaveUp || gaveUp
	closes := c.users == 0 && (c.gaveUp || len(s.idle) >= maxIdleClients || !g.mayKeep(c))
	if closes {
		delete(s.open, c.key)
	} else if c.users == 0 {
		s.idle[c] = time.Now()
	}
	s.Unlock()
	if closes {
		c.close()
	}
}

// mayKeep reports whether a new connection could still publish through a client.
func (g *gateway) mayKeep(c *sharedClient) bool {
	v := c.key.vhost
	return !g.stopping.Load() && v.ctx.Err() == nil && g.server.Still(c.who) == nil && g.server.Permit(c.who, realm.MayPublish, v.Messages) == nil
}

// closeIdleClients begins to close the idle clients that may not stay. Stop waits for them.
func (g *gateway) closeIdleClients() {
	s := &g.clients
	s.Lock()
	defer s.Unlock()
	for c, since := range s.idle {
		if time.Since(since) >= clientIdle || !g.mayKeep(c) {
			delete(s.idle, c)
			delete(s.open, c.key)
			g.running.Go(c.close)
		}
	}
}

// close follows the last use.
func (s *sharedClient) close() {
	if s.mu.client != nil {
		closeNow(s.mu.client)
	}
}
