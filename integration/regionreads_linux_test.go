//go:build integration

package integration

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// traffic counts what a client receives from each address.
type traffic struct {
	mu       sync.Mutex
	received map[string]int
}

type countedConn struct {
	net.Conn
	address string
	traffic *traffic
}

func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.traffic.mu.Lock()
	defer c.traffic.mu.Unlock()
	c.traffic.received[c.address] += n
	return n, err
}

// since returns what has arrived from each address since an earlier moment.
func (tr *traffic) since(before map[string]int) map[string]int {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	now := map[string]int{}
	for address, n := range tr.received {
		now[address] = n - before[address]
	}
	return now
}

// A client that prefers its region reads from the server there, although it reaches all servers
// and another one leads. If that server is down, the client reads elsewhere.
func TestReadsStayInTheirRegion(t *testing.T) {
	testtier.Long(t)
	f := harness.NewInRegions(t, 3)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
	near := followers(f, "main")[0]
	route := func(from, to *harness.Node) { // to the clients' address of a server, over that for other servers
		t.Helper()
		host := hostOf(to.Client)
		if output, err := from.Region.Run("ip", "route", "add", host, "via", strings.Replace(host, "10.78.", "10.77.", 1)); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
	}
	for _, n := range f.Nodes {
		if n != near {
			route(near, n)
			route(n, near)
		}
	}
	ctx := within(t, 5*time.Minute)
	p, err := f.Client().Publisher(ctx, "main")
	if err != nil {
		t.Fatal(err)
	}
	const messages, size = 200, 10_000
	for range messages {
		if _, err := p.Publish(ctx, &message.Message{Body: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
	}
	count := &traffic{received: map[string]int{}}
	c := f.Client(client.WithRegion(near.Region.Name), client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := near.Region.Dial(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return &countedConn{conn, address, count}, nil
	}))
	read := func() map[string]int {
		t.Helper()
		before, got := count.since(nil), 0
		for _, err := range c.Browse(ctx, "main") {
			if err != nil {
				t.Fatal(err)
			}
			got++
		}
		if got != messages {
			t.Errorf("read %d messages, want %d", got, messages)
		}
		return count.since(before)
	}
	for address, n := range read() {
		if address == near.Client && n < messages*size || address != near.Client && n > size {
			t.Errorf("%d bytes came from %s; the server of the region is %s", n, address, near.Client)
		}
	}
	near.Kill()
	read()
}
