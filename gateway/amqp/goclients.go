package amqp

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/longlock"
	"github.com/perdure/perdure/server/access"
)

// connect opens a client within the process. It reaches other servers only through this one.
func (g *gateway) connect(ctx context.Context, name string, dial func() net.Conn) (*client.Client, error) {
	return client.Connect(ctx, g.server.Address(), client.WithName(name), client.WithProxy(client.ProxyAlways),
		client.WithDialer(func(context.Context, string) (net.Conn, error) { return dial(), nil }), client.WithLogger(slog.New(slog.DiscardHandler)))
}

// closeNow gives the calls of a client only the second that Close always gives them.
func closeNow(c *client.Client) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = c.Close(ended) // each publish has its own outcome
}

// sharedClients has a client for each login that publishes to a virtual host. So the messages of many connections share batches, or a session.
type sharedClients struct {
	sync.Mutex
	open map[sharedKey]*sharedClient
	idle map[*sharedClient]time.Time // the open ones without users, and since when; see goclients_idle.go
}

type sharedKey struct {
	login access.Login
	vhost *virtualHost
}

type sharedClient struct {
	key        sharedKey
	who        access.Principal
	optimistic groupCommit

	// The lock of sharedClients guards these.
	users  int  // connections
	gaveUp bool // it may have messages that the gateway has given up

	mu struct {
		longlock.Mutex
		client   *client.Client
		pipeline *pipeline
		resumes  time.Time // before it, the login opens no pipeline
	}
}

func (s *sharedClients) get(key sharedKey, who access.Principal) *sharedClient {
	s.Lock()
	defer s.Unlock()
	if s.open == nil {
		s.open, s.idle = map[sharedKey]*sharedClient{}, map[*sharedClient]time.Time{}
	}
	if s.open[key] == nil {
		s.open[key] = &sharedClient{key: key, who: who}
	}
	s.open[key].users++
	delete(s.idle, s.open[key])
	return s.open[key]
}

// open returns the client.
func (s *sharedClient) open(g *gateway) (_ *client.Client, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.client == nil {
		s.mu.client, err = g.connect(s.key.vhost.ctx, "amqp-publishers", func() net.Conn { return g.server.DialLean(s.who) })
	}
	return s.mu.client, err
}

// clients has the clients of a connection. Each comes with its first use, so an idle connection has none.
type clients struct {
	longlock.Mutex
	own    *client.Client
	shared []*sharedClient // several only if a new token has other roles
	ctx    context.Context // see publishContext

	aborted atomic.Bool
}

// abort begins to close the own client, which an operator or the gateway has disconnected. While it is kept out, it could not end its
// subscriptions in order, and the connection would keep its consumers and exclusive queues. closeClients waits for that close.
func (all *clients) abort() {
	if all.aborted.Swap(true) {
		return
	}
	go func() {
		all.Lock()
		own := all.own
		if all.Unlock(); own != nil {
			closeNow(own)
		}
	}()
}

// orphanTime is how long the publishes of a connection that has ended may wait without progress. Its messages and queues wait for them.
const orphanTime = 10 * time.Second

// publishContext returns the context for the connection's publishes.
func (c *connection) publishContext() context.Context {
	c.clients.Lock()
	defer c.clients.Unlock()
	if c.clients.ctx == nil {
		ctx, cancel := context.WithCancel(c.vhost.ctx)
		c.clients.ctx = ctx
		context.AfterFunc(c.ctx, func() { c.giveUpLater(orphanTime, cancel) })
	}
	return c.clients.ctx
}

// ownClient returns the client through which the connection holds messages. The leader counts a crash for each client, so nobody shares it.
func (c *connection) ownClient() (_ *client.Client, err error) {
	c.clients.Lock()
	defer c.clients.Unlock()
	if c.clients.own == nil {
		c.clients.own, err = c.gateway.connect(c.vhost.ctx, c.name, c.dial)
		if c.clients.own != nil {
			c.gateway.subscriptions.clients.Add(1)
		}
	}
	return c.clients.own, err
}

// sharedClient returns the client through which the connection publishes.
func (c *connection) sharedClient() *sharedClient {
	who := c.user()
	key, all := sharedKey{who.Login(), c.vhost}, &c.clients
	all.Lock()
	defer all.Unlock()
	for _, s := range all.shared {
		if s.key == key {
			return s
		}
	}
	s := c.gateway.clients.get(key, c.judged(c.socket.LocalAddr().String()))
	all.shared = append(all.shared, s)
	return s
}

// closeClients follows the end of all channels.
func (c *connection) closeClients() {
	if c.clients.own != nil {
		closeNow(c.clients.own)
		c.gateway.subscriptions.clients.Add(-1)
	}
	gaveUp := c.closedByServer() || c.clients.ctx != nil && c.clients.ctx.Err() != nil
	for _, s := range c.clients.shared {
		c.gateway.putClient(s, gaveUp)
	}
}
