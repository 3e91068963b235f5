//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
	"github.com/perdure/perdure/realm"
)

// classRealm has a store of each storage class in one cluster, with an endpoint of the same name.
func classRealm(sync, async, memory string) string {
	text := `realm: shop
clusters:
  - name: main
    durability: sync
    suspend_grace: 50ms
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2}
      - {name: main-3, server: s3}
    stores:
`
	for i, class := range []string{sync, async, memory} {
		if class != "" {
			class = ", durability: " + class
		}
		text += fmt.Sprintf("      - {name: %s%s, durables: [{name: d, type: standard}]}\n", classStores[i], class)
	}
	text += "endpoints:\n"
	for _, name := range classStores {
		text += fmt.Sprintf("  - {name: %s, store: %[1]s, default_durable: d}\n", name)
	}
	return text
}

var classStores = []string{"orders", "views", "quotes"}

// shopClient is a client of a realm in which each endpoint has one publisher and one subscriber.
type shopClient struct {
	t          *testing.T
	ctx        context.Context
	publishers map[string]*client.Publisher
	received   map[string]*client.Subscription
}

func newShopClient(t *testing.T, c *client.Client) *shopClient {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	s := &shopClient{t, ctx, map[string]*client.Publisher{}, map[string]*client.Subscription{}}
	for _, name := range classStores {
		var err error
		if s.publishers[name], err = c.Publisher(ctx, name); err != nil {
			t.Fatal(err)
		}
		if s.received[name], err = c.Subscribe(ctx, name); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (s *shopClient) publish(name, body string) {
	s.t.Helper()
	if _, err := s.publishers[name].Publish(s.ctx, &message.Message{Body: []byte(body)}); err != nil {
		s.t.Fatalf("publish %s to %s: %v", body, name, err)
	}
}

func (s *shopClient) receive(name, want string) {
	s.t.Helper()
	d, err := s.received[name].Receive(s.ctx)
	if err != nil {
		s.t.Fatalf("wait for %s from %s: %v", want, name, err)
	}
	if got := string(d.Body()); got != want {
		s.t.Fatalf("received %s from %s, want %s", got, name, want)
	}
	if err := d.AckSync(s.ctx); err != nil {
		s.t.Fatal(err)
	}
}

// closeSubscriptions leaves the durables to others.
func (s *shopClient) closeSubscriptions() {
	s.t.Helper()
	for _, x := range s.received {
		if err := x.Close(s.ctx); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestStorageClasses(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStorageClasses)
}

func testStorageClasses(t *testing.T) {
	servers := startServers(t, 3, perduretest.Realm(classRealm("", "async", "memory")))
	c := servers.Connect(t)
	s := newShopClient(t, c)
	for _, name := range classStores {
		s.publish(name, "first of "+name)
		s.receive(name, "first of "+name)
	}
	status, err := c.Admin().Status(s.ctx)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"main sync ", "main/async async main", "main/memory memory main"} {
		if len(status.Clusters) != 3 {
			t.Fatalf("the status has %d clusters", len(status.Clusters))
		}
		part := status.Clusters[i]
		var stores []string
		for _, store := range part.Stores {
			stores = append(stores, store.Name)
		}
		if part.Name+" "+part.Durability+" "+part.PartOf != want || !slices.Equal(stores, []string{classStores[i], realm.BuiltinLetters(part.Name)}) {
			t.Errorf("part %d is %+v", i, part)
		}
	}

	if _, err := c.Tx().Publish("orders", body("x")).Publish("views", body("y")).Commit(s.ctx); !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), `"main/async" (async)`) {
		t.Errorf("a transaction over two storage classes: %v", err)
	}

	// The parts have different leaders, and are one cluster for commands all the same.
	for part, service := range map[string]string{"main/sync": "main-1", "main/async": "main-2", "main/memory": "main-3"} {
		if _, err := admin.New(c).LeadCluster(s.ctx, part, service); err != nil {
			t.Fatal(err)
		}
	}
	suspended := func(want bool) {
		t.Helper()
		status, err := c.Admin().Status(s.ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range status.Clusters {
			if part.Suspended != want {
				t.Errorf("%s is suspended: %v", part.Name, part.Suspended)
			}
		}
	}
	for _, name := range classStores {
		s.publish(name, "second of "+name)
	}
	if _, err := admin.New(c).SuspendCluster(s.ctx, "main"); err != nil {
		t.Fatal(err)
	}
	suspended(true)
	if _, err := admin.New(c).SaveCluster(s.ctx, "main", admin.SaveRequest{}); !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), "main/sync, main/async, main/memory") {
		t.Errorf("saved a part for the whole: %v", err)
	}
	if err := admin.New(c).ResumeCluster(s.ctx, "main"); err != nil {
		t.Fatal(err)
	}
	suspended(false)
	if _, err := admin.New(c).SetReadOnly(s.ctx, "main", "quotes", true); err != nil {
		t.Fatal(err)
	}
	if _, err := s.publishers["quotes"].Publish(s.ctx, &message.Message{}); !errors.Is(err, client.ErrReadOnly) {
		t.Errorf("published into a read-only store: %v", err)
	}
	if _, err := admin.New(c).SetReadOnly(s.ctx, "main", "quotes", false); err != nil {
		t.Fatal(err)
	}

	s.closeSubscriptions()

	// The store in memory loses its messages when all processes end at the same time.
	for _, name := range []string{"s1", "s2", "s3"} {
		servers.Kill(name)
	}
	for _, name := range []string{"s1", "s2", "s3"} {
		servers.Restart(name)
	}
	s = newShopClient(t, servers.Connect(t))
	s.receive("orders", "second of orders")
	s.receive("views", "second of views")
	s.publish("quotes", "third of quotes")
	s.receive("quotes", "third of quotes")
}

// A store that gets another storage class keeps its messages and durables, and its publishers continue.
func TestStoreChangesItsClass(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStoreChangesItsClass)
}

func testStoreChangesItsClass(t *testing.T) {
	servers := startServers(t, 3, perduretest.Realm(classRealm("", "", "memory")))
	c := servers.Connect(t)
	s := newShopClient(t, c)
	admin := admin.New(c)
	for _, name := range classStores {
		s.publish(name, "first of "+name)
		s.receive(name, "first of "+name)
		s.publish(name, "second of "+name)
	}
	for i, next := range []string{
		classRealm("", "async", "memory"),  // to a new part
		classRealm("", "memory", "memory"), // to a part that has another store, and from one that is empty then
		classRealm("", "", "memory"),
	} {
		if _, err := admin.ApplyRealm(s.ctx, []byte(next), "next"); !errors.Is(err, client.ErrNotSuspended) {
			t.Fatalf("step %d: applied to a cluster that runs: %v", i, err)
		}
		if _, err := admin.SuspendCluster(s.ctx, "main"); err != nil {
			t.Fatal(err)
		}
		confirmed := s.publishers["views"].PublishAsync(s.ctx, &message.Message{Body: fmt.Appendf(nil, "%d while it moves", i)})
		if _, err := admin.ApplyRealm(s.ctx, []byte(next), "next"); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
		killed := ""
		if i == 0 { // the next leaders continue
			killed = servers.Leader()
			servers.Kill(killed)
		}
		if err := admin.ResumeCluster(s.ctx, "main"); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
		if _, err := confirmed.Wait(s.ctx); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
		s.publish("views", fmt.Sprint(i, " after it"))
		if killed != "" {
			servers.Restart(killed)
		}
	}
	for _, name := range classStores {
		s.receive(name, "second of "+name)
	}
	for i := range 3 {
		s.receive("views", fmt.Sprint(i, " while it moves"))
		s.receive("views", fmt.Sprint(i, " after it"))
	}
}
