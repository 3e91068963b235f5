//go:build integration

package integration

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// reaching returns a client's option that lets it connect to some servers only. Other
// attempts fail at once or, if silent, get no answer, as behind a firewall.
func reaching(silent bool, servers ...*harness.Node) client.Option {
	return client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if slices.ContainsFunc(servers, func(n *harness.Node) bool { return n.Client == address }) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
		if silent {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return nil, syscall.ECONNREFUSED
	})
}

// followers returns the servers that do not lead a cluster.
func followers(f *harness.Fleet, cluster string) []*harness.Node {
	leader := f.Leader(cluster)
	return slices.DeleteFunc(slices.Clone(f.Nodes), func(n *harness.Node) bool { return n == leader })
}

// TestRelayingServersAreKilled has clients that reach only one server, which does not lead.
// It kills that server, and then the leader. No confirmed message may be lost, and clients
// make progress after each kill.
func TestRelayingServersAreKilled(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for name, tc := range map[string]struct{ silent, secure bool }{"refused": {}, "silent": {silent: true}, "TLS": {secure: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := harness.New(t, 3)
			options := []client.Option{client.WithName("far")}
			start := (*harness.Node).Start
			if tc.secure {
				k := newPKI(t)
				for _, n := range f.Nodes {
					k.issue(n)
				}
				// The harness itself uses no TLS.
				start = func(n *harness.Node) { n.StartWith(append(k.flags(n), "--insecure")...) }
				options = append(options, client.WithTLS(k.config()))
			}
			for _, n := range f.Nodes {
				start(n)
			}
			for _, n := range f.Nodes {
				n.Ready()
			}
			f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
			near := followers(f, "main")[0]
			options = append(options, reaching(tc.silent, near))
			h := harness.NewHistory(t)
			for _, c := range []*client.Client{f.Client(options...), f.Client(append(options, client.WithProxy(client.ProxyAlways))...)} {
				h.Subscribe(c, "main", client.SubscriberName(harness.Worker))
				h.Publish(c, "main", harness.Load{Rate: 1000, Size: 200})
			}
			h.Subscribe(f.Client(options...), "main")
			h.AwaitProgress(30 * time.Second)
			near.Kill()
			start(near)
			near.Ready()
			h.AwaitProgress(30 * time.Second)
			for range 2 { // the leader may be the near server once
				leader := f.Leader("main")
				leader.Kill()
				if leader != near {
					h.AwaitProgress(30 * time.Second)
				}
				start(leader)
				leader.Ready()
				h.AwaitProgress(30 * time.Second)
			}
			h.Finish()
			f.AwaitIdentical("main")
		})
	}
}

// TestPausedRelays has clients that reach the leader through two servers, and pauses one after
// the other. Their connections stay open, and clients continue through the other server.
func TestPausedRelays(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
	near := followers(f, "main")
	h := harness.NewHistory(t)
	h.Subscribe(f.Client(reaching(false, near...)), "main")
	h.Publish(f.Client(reaching(false, near...)), "main", harness.Load{Rate: 1000, Size: 200})
	for _, n := range near {
		h.AwaitProgress(30 * time.Second)
		n.Pause()
		h.AwaitProgress(30 * time.Second)
		n.Resume()
		n.Ready()
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()
}

// TestUnreachableAdvertisedAddresses has servers that advertise addresses which clients do not
// reach, as in containers whose ports are mapped. Clients use the given addresses instead.
func TestUnreachableAdvertisedAddresses(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.New(t, 3)
	for _, n := range f.Nodes {
		unused := harness.FreeAddresses(t, 1)[0]
		n.StartWith("--advertise-client", unused)
	}
	for _, n := range f.Nodes {
		n.Ready()
	}
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "async"}))
	h := harness.NewHistory(t)
	load(f, h, "main")
	h.AwaitProgress(30 * time.Second)
	status, err := f.Client().Admin().Status(within(t, 30*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range status.Servers {
		if !s.Up {
			t.Errorf("server %s counts as down", s.Name)
		}
	}
	if _, err := admin.New(f.Client()).SuspendCluster(within(t, 30*time.Second), "main"); err != nil {
		t.Error(err)
	}
	if err := admin.New(f.Client()).ResumeCluster(within(t, 30*time.Second), "main"); err != nil {
		t.Error(err)
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()

	// A client that connects to every server itself finds none that leads.
	c := f.Client(client.WithProxy(client.ProxyNever), client.WithRetry(client.RetryNever))
	if _, err := c.Publisher(within(t, 30*time.Second), "main"); !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "refused") {
		t.Errorf("without a relay: %v", err)
	}
}
