package perduretest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// TestMain also finds what a test leaves running.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience bounds what a test waits for on a loaded machine.
const patience = time.Minute

func limited(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func publisher(t *testing.T, c *client.Client, endpoint string) *client.Publisher {
	t.Helper()
	p, err := c.Publisher(limited(t), endpoint)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func subscribe(t *testing.T, c *client.Client, endpoint string, opts ...client.SubscribeOption) *client.Subscription {
	t.Helper()
	s, err := c.Subscribe(limited(t), endpoint, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func publish(t *testing.T, p *client.Publisher, body string) {
	t.Helper()
	if _, err := p.Publish(limited(t), &message.Message{Body: []byte(body)}); err != nil {
		t.Fatalf("publish %s: %v", body, err)
	}
}

// receive acknowledges the next message, which must be the one that is wanted.
func receive(t *testing.T, s *client.Subscription, want string) {
	t.Helper()
	d, err := s.Receive(limited(t))
	if err != nil {
		t.Fatalf("wait for %s: %v", want, err)
	}
	if got := string(d.Body()); got != want {
		t.Fatalf("received %s, want %s", got, want)
	}
	if err := d.AckSync(limited(t)); err != nil {
		t.Fatalf("acknowledge %s: %v", want, err)
	}
}

func TestOneServer(t *testing.T) {
	t.Parallel()
	testOneServer(t)
}

func testOneServer(t *testing.T, opts ...perduretest.Option) {
	cluster := perduretest.Start(t, opts...)
	c := cluster.Connect(t, client.WithName("shop"))
	p := publisher(t, c, "default")
	publish(t, p, "kept")
	if leader := cluster.Leader(); leader != "s1" {
		t.Errorf("%s leads", leader)
	}
	before := cluster.Addresses()
	cluster.Kill("s1")
	cluster.Restart("s1")
	if now := cluster.Addresses(); now != before {
		t.Errorf("it is at %s, and was at %s", now, before)
	}
	publish(t, p, "new")
	s := subscribe(t, c, "default")
	receive(t, s, "kept")
	receive(t, s, "new")

	// AckSync has settled these two. Receive settles nothing, and Ack does it later.
	publish(t, p, "held")
	d, err := s.Receive(limited(t))
	if err != nil {
		t.Fatal(err)
	}
	if info, err := c.Admin().Durable(limited(t), "default", "default"); err != nil || info.Pending != 1 {
		t.Errorf("with one unacknowledged message: %+v, %v", info, err)
	}
	if err := d.Ack(); err != nil {
		t.Fatal(err)
	}
	durable(t, c, "default", func(d client.DurableStatus) bool { return d.Name != "" && d.Pending == 0 })
}

// A publisher and a worker go on while leaders are killed: nothing that was confirmed
// is lost.
func TestKilledLeaders(t *testing.T) {
	t.Parallel()
	testKilledLeaders(t)
}

func testKilledLeaders(t *testing.T, opts ...perduretest.Option) {
	const messages, kills = 300, 3
	cluster := perduretest.StartCluster(t, 3, opts...)
	c := cluster.Connect(t)
	p := publisher(t, c, "default")
	s := subscribe(t, cluster.Connect(t), "default", client.Durable("work"), client.Shared())

	confirmed := make(chan int, messages)
	ctx := limited(t)
	var publishing sync.WaitGroup
	defer publishing.Wait()
	publishing.Go(func() {
		defer close(confirmed)
		for i := range messages {
			if _, err := p.Publish(ctx, &message.Message{Body: fmt.Append(nil, i)}); err != nil {
				t.Errorf("publish %d: %v", i, err)
				return
			}
			confirmed <- i
		}
	})
	done := map[string]bool{}
	work := func(i int) {
		for want := fmt.Sprint(i); !done[want]; {
			d, err := s.Receive(ctx)
			if err != nil {
				t.Fatalf("wait for %s: %v", want, err)
			}
			done[string(d.Body())] = true
			if err := d.Ack(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i := range confirmed {
		if i%(messages/kills) == messages/kills/2 {
			leader := cluster.Leader()
			cluster.Kill(leader)
			work(i)
			cluster.Restart(leader)
		}
		work(i)
	}
	if len(done) != messages {
		t.Errorf("%d messages were received, want %d", len(done), messages)
	}
}

// TestMinority cuts the leader off. The majority continues, and the old leader takes
// part again when the partition heals.
func TestMinority(t *testing.T) {
	t.Parallel()
	testMinority(t)
}

func testMinority(t *testing.T, opts ...perduretest.Option) {
	cluster := perduretest.StartCluster(t, 3, opts...)
	c := cluster.Connect(t)
	p := publisher(t, c, "default")
	publish(t, p, "before")
	old := cluster.Leader()
	cluster.Partition(old)
	if now := cluster.Leader(); now == old {
		t.Errorf("%s leads, and reaches nobody", old)
	}
	publish(t, p, "meanwhile")
	cluster.Heal()
	for _, name := range []string{"s1", "s2", "s3"} {
		if name != old { // a majority needs it now
			cluster.Kill(name)
			break
		}
	}
	publish(t, p, "after")
	s := subscribe(t, c, "default")
	for _, want := range []string{"before", "meanwhile", "after"} {
		receive(t, s, want)
	}
}

// Clusters of tests that run at the same time do not affect each other.
func TestTwoClusters(t *testing.T) {
	for _, name := range []string{"one", "other"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := perduretest.StartCluster(t, 3)
			c := cluster.Connect(t)
			publish(t, publisher(t, c, "default"), name)
			receive(t, subscribe(t, c, "default"), name)
		})
	}
}

const orders = `
realm: shop
clusters:
  - name: main
    durability: sync
    services:
      - {name: main-1, server: s1}
    stores:
      - name: orders
        durables:
          - {name: billing, type: standard}
endpoints:
  - {name: orders, store: orders, default_durable: billing}
`

func TestDefinition(t *testing.T) {
	t.Parallel()
	cluster := perduretest.Start(t, perduretest.Realm(orders))
	c := cluster.Connect(t)
	publish(t, publisher(t, c, "orders"), "pizza")
	if _, err := c.Publisher(limited(t), "default"); !errors.Is(err, client.ErrNoSuchEndpoint) {
		t.Errorf("default beside a definition: %v", err)
	}
	cluster.Apply(strings.Replace(orders, "{name: orders, store", "{name: food, store", 1))
	receive(t, subscribe(t, c, "food"), "pizza")
}

// failure is a t that notes how it failed.
type failure struct {
	perduretest.Example
	said []string
}

func (f *failure) Logf(format string, args ...any) {
	f.said = append(f.said, fmt.Sprintf(format, args...))
}

// A failure says what to do, and shows the logs of the servers.
func TestFailures(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		do   func(t perduretest.TB)
		want string
		logs bool
	}{
		{"two servers", func(t perduretest.TB) { perduretest.StartCluster(t, 2) }, "start 1, 3, 5 or 7", false},
		{"bad definition", func(t perduretest.TB) { perduretest.Start(t, perduretest.Realm("realm: x\nstore: y\n")) }, "line 2, column 1: ", true},
		{"no such server", func(t perduretest.TB) { perduretest.Start(t).Kill("s2") }, `no server "s2"`, true},
		{"restart of what runs", func(t perduretest.TB) { perduretest.Start(t).Restart("s1") }, "call Kill first", true},
		{"no leader", func(t perduretest.TB) {
			cluster := perduretest.Start(t)
			cluster.Kill("s1")
			cluster.Leader()
		}, "call Restart or Heal first", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			f := &failure{}
			func() {
				defer func() {
					if got := fmt.Sprint(recover()); !strings.Contains(got, tc.want) {
						t.Errorf("it says %q, want %q", got, tc.want)
					}
				}()
				defer f.End()
				tc.do(f)
			}()
			if logs := strings.Join(f.said, "\n"); strings.Contains(logs, "msg=listening") != tc.logs {
				t.Errorf("logs shown, want %v: %q", tc.logs, logs)
			}
		})
	}
}
