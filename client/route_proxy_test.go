//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// borders are the addresses that a client does not reach, and what it has dialed.
type borders struct {
	servers *perduretest.Cluster

	mu     sync.Mutex
	closed []string
	dialed []string
}

func (b *borders) dial(ctx context.Context, address string) (net.Conn, error) {
	b.mu.Lock()
	b.dialed = append(b.dialed, address)
	closed := slices.Contains(b.closed, address)
	b.mu.Unlock()
	if closed {
		return nil, syscall.ECONNREFUSED
	}
	return b.servers.Dial(ctx, address)
}

func (b *borders) set(closed ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed, b.dialed = closed, nil
}

func (b *borders) attempts(address string) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range b.dialed {
		if a == address {
			n++
		}
	}
	return n
}

// relays follows the log of a client. It remembers through which server each kind of stream was
// opened last.
type relays struct {
	slog.Handler
	mu   sync.Mutex
	last map[string]string // by message

	keysMoved atomic.Bool
}

func (r *relays) Enabled(context.Context, slog.Level) bool { return true }

func (r *relays) Handle(_ context.Context, record slog.Record) error {
	if record.Message == "following keys continues" {
		r.keysMoved.Store(true)
	}
	record.Attrs(func(a slog.Attr) bool {
		if a.Key == "relay" {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.last[record.Message] = a.Value.String()
		}
		return true
	})
	return nil
}

func (r *relays) any() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, relay := range r.last {
		if relay != "" {
			return true
		}
	}
	return false
}

// behind starts three servers, and returns their borders and the addresses of the leader and of another one.
func behind(t *testing.T) (b *borders, leader, near string) {
	t.Helper()
	c := startServers(t, 3)
	name := c.Leader()
	for i, address := range strings.Split(c.Addresses(), ",") {
		if fmt.Sprintf("s%d", i+1) == name {
			leader = address
		} else {
			near = address
		}
	}
	return &borders{servers: c}, leader, near
}

func connect(t *testing.T, addresses string, opts ...client.Option) *client.Client {
	t.Helper()
	c, err := client.Connect(t.Context(), addresses, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return c
}

// exchange publishes a message, and receives and acknowledges it.
func exchange(t *testing.T, p *client.Publisher, s *client.Subscription, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := p.Publish(ctx, &message.Message{Body: []byte(text)}); err != nil {
		t.Fatal(err)
	}
	d, err := s.Receive(ctx)
	if err != nil || string(d.Body()) != text {
		t.Fatalf("received %q, %v, want %q", d.Body(), err, text)
	}
	if err := d.AckSync(ctx); err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, c *client.Client) (*client.Publisher, *client.Subscription) {
	t.Helper()
	p, err := c.Publisher(t.Context(), "default")
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Subscribe(t.Context(), "default")
	if err != nil {
		t.Fatal(err)
	}
	return p, s
}

// With ProxyAlways, a client connects to the given server only, and can do everything through
// it.
func TestProxyAlways(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testProxyAlways)
}

func testProxyAlways(t *testing.T) {
	b, _, near := behind(t)
	c := connect(t, near, client.WithDialer(b.dial), client.WithProxy(client.ProxyAlways))
	p, s := open(t, c)
	exchange(t, p, s, "far")
	status, err := c.Admin().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, server := range status.Servers {
		if server.Process == nil {
			t.Errorf("server %s did not answer", server.Name)
		}
	}
	if _, err := admin.New(c).SuspendCluster(t.Context(), "main"); err != nil {
		t.Error(err)
	}
	if err := admin.New(c).ResumeCluster(t.Context(), "main"); err != nil {
		t.Error(err)
	}
	if len(b.dialed) != b.attempts(near) {
		t.Errorf("dialed %v, want only %s", b.dialed, near)
	}
}

// While another server relays, a client seldom tries to connect to the leader. When that is
// possible again, the streams move there.
func TestProxyFallback(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testProxyFallback)
}

func testProxyFallback(t *testing.T) {
	b, leader, near := behind(t)
	b.set(leader)
	log := &relays{last: map[string]string{}}
	c := connect(t, near, client.WithDialer(b.dial), client.WithLogger(slog.New(log)))
	p, s := open(t, c)
	exchange(t, p, s, "far")
	if !log.any() {
		t.Fatal("no server relays")
	}
	b.set(leader) // until it had a relay, the client may have tried often
	began := time.Now()
	for i := range 10 {
		another, err := c.Publisher(t.Context(), "default") // each one looks for its way
		if err != nil {
			t.Fatal(err)
		}
		exchange(t, another, s, fmt.Sprint("again ", i))
		if err := another.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n, most := b.attempts(leader), 2+2*int(time.Since(began)/time.Second); n > most {
		t.Errorf("the leader was dialed %d times, want at most %d", n, most)
	}
	b.set()
	if pass(time.Minute); log.any() { // the subscriber has settled everything, and waits in no Receive
		t.Fatal("the streams have not moved")
	}
	exchange(t, p, s, "direct")
}

// When the server that relays falls silent, the streams move to another relay. They do not wait for the timeout of the cluster.
func TestStreamsLeaveASilentRelay(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		b, leader, near := behind(t)
		b.set(leader)
		log := &relays{last: map[string]string{}}
		deaf, over := map[string]chan struct{}{}, make(chan struct{})
		defer close(over)
		for address := range strings.SplitSeq(b.servers.Addresses(), ",") {
			deaf[address] = make(chan struct{})
		}
		c := connect(t, near, client.WithLogger(slog.New(log)), client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := b.dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return deafConn{conn, deaf[address], over}, nil
		}))
		p, s := open(t, c)
		exchange(t, p, s, "first relay")
		log.mu.Lock()
		relay := slices.Max(slices.Collect(maps.Values(log.last)))
		log.mu.Unlock()
		close(deaf[relay])
		began := time.Now()
		if exchange(t, p, s, "second relay"); time.Since(began) >= 5*time.Second {
			t.Errorf("the streams have moved after %v", time.Since(began))
		}
	})
}

// Without a relay, a client reports why it does not reach the leader.
func TestProxyNever(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testProxyNever)
}

func testProxyNever(t *testing.T) {
	b, leader, near := behind(t)
	b.set(leader)
	c := connect(t, near, client.WithDialer(b.dial), client.WithProxy(client.ProxyNever), client.WithRetry(client.RetryNever))
	if _, err := c.Publisher(t.Context(), "default"); !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrNotLeader) {
		t.Errorf("a publisher: %v", err)
	}
}

// When the leader can be reached again, a subscription of last values moves there. Streams with RetryNever
// stay with the server that relays, because a move would make them fail.
func TestWhichStreamsLeaveTheRelay(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testWhichStreamsLeaveTheRelay)
}

func testWhichStreamsLeaveTheRelay(t *testing.T) {
	b, leader, near := behind(t)
	b.set(leader)
	log := &relays{last: map[string]string{}}
	c := connect(t, near, client.WithDialer(b.dial), client.WithLogger(slog.New(log)))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	_, err := c.Admin().EnsureEndpoint(ctx, client.Endpoint{Name: "prices", Store: "default", Templates: []string{"ftl.lastvalue.template"}})
	check(t, "endpoint", err, nil)
	p, err := c.Publisher(ctx, "default")
	check(t, "publisher", err, nil)
	if _, err := c.Subscribe(ctx, "prices", client.Durable("latest"), client.LastValue()); err != nil {
		t.Fatal(err)
	}
	s, err := c.Subscribe(ctx, "default", client.WithRetry(client.RetryNever))
	if err != nil {
		t.Fatal(err)
	}
	b.set()
	for !log.keysMoved.Load() {
		select {
		case <-ctx.Done():
			t.Fatal("the subscription of last values has not moved")
		case <-time.After(10 * time.Millisecond):
		}
	}
	idle, stop := context.WithTimeout(ctx, 2*time.Second) // several heartbeats
	defer stop()
	if _, err := s.Receive(idle); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the subscription with RetryNever: %v", err)
	}
	exchange(t, p, s, "still relayed")
}
