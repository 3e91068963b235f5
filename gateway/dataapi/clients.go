package dataapi

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/meter"
)

// clientName is the name under which operators see the streams of the API. They see workers under their own names.
const clientName = "http-data-api"

// clients has the clients that requests share.
type clients struct {
	host    *inproc.Host
	address string          // of the listener; it stands for the addresses of the callers
	running context.Context // ends when the server stops
	closing sync.WaitGroup  // of clients, and the goroutine that looks for unused ones

	mu struct {
		sync.Mutex
		open map[clientKey]*sharedClient // nil after close
		busy [meter.Kinds]int            // clients that have requests of each kind
	}
}

type clientKey struct {
	login  access.Login
	retry  time.Duration
	narrow bool
}

// usage says what a request needs a client for.
type usage struct {
	kind   meter.Kind
	store  string
	narrow bool // its streams have small windows
}

// sharedClient is the client of all requests with one clientKey.
type sharedClient struct {
	*client.Client               // nil if err is not
	err            error         // of Connect
	ready          chan struct{} // closed when both are set
	maps           openMaps
	user           string

	// The lock of clients guards these.
	requests int
	of       [meter.Kinds]struct {
		requests int
		store    string // of the first of them
	}
	used bool // since the last sweep
}

func openClients(running context.Context, host *inproc.Host, address string) *clients {
	p := &clients{host: host, address: address, running: running}
	p.mu.open = map[clientKey]*sharedClient{}
	p.closing.Go(func() {
		for tick := time.Tick(clientIdle); ; {
			select {
			case <-tick:
				p.sweep()
			case <-running.Done():
				return
			}
		}
	})
	return p
}

// connect opens a client in the name of a user. It reaches other servers only through this one.
func (p *clients) connect(who access.Principal, retry time.Duration, narrow bool) (*client.Client, error) {
	options := []client.Option{
		client.WithName(clientName), client.WithRetry(retry), client.WithProxy(client.ProxyAlways), client.WithRoomWaiters(roomWaiters),
		client.WithDialer(func(context.Context, string) (net.Conn, error) { return p.host.Dial(who), nil }), client.WithoutLeanTransport(),
		client.WithLogger(slog.New(slog.DiscardHandler)),
	}
	if narrow {
		options = append(options, client.WithStreamWindow(narrowWindow))
	}
	return client.Connect(p.running, p.host.Address(), options...)
}

// get returns the client for a request. The caller passes it to put afterwards.
func (p *clients) get(who access.Principal, timeout time.Duration, u usage) (*sharedClient, error) {
	key := clientKey{who.Login(), retryDurations[0], u.narrow}
	for _, d := range retryDurations {
		if d <= timeout {
			key.retry = d
		}
	}
	s, first, err := p.find(key, who.Name, u)
	if err != nil {
		return nil, err
	}
	if first {
		if s.Client, s.err = p.connect(who.Shared(p.address), key.retry, key.narrow); s.err != nil {
			p.mu.Lock()
			delete(p.mu.open, key)
			p.mu.Unlock()
		}
		close(s.ready)
	}
	if <-s.ready; s.err != nil {
		p.put(s, u)
		return nil, s.err
	}
	return s, nil
}

// find counts a request of a client. first says that the caller must connect it.
func (p *clients) find(key clientKey, user string, u usage) (s *sharedClient, first bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.open == nil {
		return nil, false, client.ErrClosed
	}
	s = p.mu.open[key]
	if (s == nil || s.of[u.kind].requests == 0) && !p.hasRoom(user, u) {
		return nil, false, httpjson.Failuref("OVERLOADED",
			"the server has such requests of too many logins in progress, in all or of this user or store; try again soon, or ask another server")
	}
	if s == nil {
		for len(p.mu.open) >= maxClients && p.evict() {
		}
		s, first = &sharedClient{ready: make(chan struct{}), user: user}, true
		p.mu.open[key] = s
	}
	if s.of[u.kind].requests == 0 {
		s.of[u.kind].store = u.store
		p.mu.busy[u.kind]++
	}
	s.of[u.kind].requests++
	s.requests++
	return s, first, nil
}

// hasRoom reports whether one more client may have requests of a kind. The lock is held.
func (p *clients) hasRoom(user string, u usage) bool {
	busy, ofUser, ofStore := p.mu.busy[u.kind], 0, 0
	if busy < maxClients/2 {
		return true
	}
	for _, s := range p.mu.open {
		if of := &s.of[u.kind]; of.requests > 0 {
			if s.user == user {
				ofUser++
			}
			if of.store == u.store {
				ofStore++
			}
		}
	}
	return busy < maxClients && ofUser < clientsOfUser || busy < maxClients+spareClients && ofUser == 0 && ofStore < maxClients/2
}

func (p *clients) put(s *sharedClient, u usage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.requests, s.used = s.requests-1, true
	if s.of[u.kind].requests--; s.of[u.kind].requests == 0 {
		p.mu.busy[u.kind]--
	}
}

// inUse returns how many clients have requests of the kind that needs most. The others make room at once.
func (p *clients) inUse() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Max(p.mu.busy[:])
}

// evict closes a client without requests, and reports whether there was one. The lock is held.
func (p *clients) evict() bool {
	for key, s := range p.mu.open {
		if s.requests == 0 {
			p.drop(key, s)
			return true
		}
	}
	return false
}

// sweep closes the clients that had no request since the last sweep.
func (p *clients) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, s := range p.mu.open {
		if s.requests == 0 && !s.used {
			p.drop(key, s)
		}
		s.used = false
	}
}

// drop begins to close a client. The lock is held.
func (p *clients) drop(key clientKey, s *sharedClient) {
	delete(p.mu.open, key)
	p.closing.Go(func() {
		if <-s.ready; s.err == nil {
			closeNow(s.Client)
		}
	})
}

// close closes all clients, which ends their calls. running has ended.
func (p *clients) close() {
	p.mu.Lock()
	for key, s := range p.mu.open {
		p.drop(key, s)
	}
	p.mu.open = nil
	p.mu.Unlock()
	p.closing.Wait()
}

// closeNow gives the calls of a client only the second that Close always gives them.
func closeNow(c *client.Client) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = c.Close(ended) // each request has its own outcome
}
