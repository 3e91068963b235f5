package perduretest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const lifetimeRealm = `realm: test
clusters:
  - name: main
    durability: async
    profile: fast
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2}
      - {name: main-3, server: s3}
    stores:
      - name: jobs
        durables:
          - {name: idle, type: standard}
          - {name: recent, type: standard, message_limit: 5, discard: oldest}
          - {name: first, type: standard, message_limit: 5, discard: newest}
          - {name: work, type: shared, matcher: '{"to":"work"}', backoff: [2s], ack_timeout: 10s}
          - {name: quick, type: shared, matcher: '{"to":"quick"}', ack_timeout: 1s}
endpoints:
  - {name: jobs, store: jobs}
`

// inTime returns the next message, which must be the one that is wanted, and must not come before a time.
func inTime(t *testing.T, s *client.Subscription, want string, from time.Time) client.Delivery {
	t.Helper()
	d, err := s.Receive(limited(t))
	if err != nil {
		t.Fatalf("wait for %s: %v", want, err)
	}
	late := time.Since(from)
	if got := string(d.Body()); got != want || late < 0 {
		t.Fatalf("received %s %v after its time, want %s", got, late, want)
	}
	t.Logf("%s came %v after its time", want, late)
	return d
}

// durable waits until the status of a durable is as it must be.
func durable(t *testing.T, c *client.Client, name string, right func(client.DurableStatus) bool) {
	t.Helper()
	var last client.DurableStatus
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for ctx := limited(t); ctx.Err() == nil; <-tick.C {
		s, err := c.Admin().Status(ctx)
		if err != nil || len(s.Clusters) == 0 || len(s.Clusters[0].Stores) == 0 {
			continue
		}
		for _, d := range s.Clusters[0].Stores[0].Durables {
			if d.Name == name {
				last = d
			}
		}
		if right(last) {
			return
		}
	}
	t.Fatalf("durable %s is %+v", name, last)
}

// startJobs starts three servers with lifetimeRealm. It also returns a client, and a function that publishes for a durable.
func startJobs(t *testing.T) (*perduretest.Cluster, *client.Client, func(to string, m message.Message)) {
	cluster := perduretest.StartCluster(t, 3, perduretest.Realm(lifetimeRealm), perduretest.MemoryNetwork())
	c := cluster.Connect(t)
	p := publisher(t, c, "jobs")
	return cluster, c, func(to string, m message.Message) {
		t.Helper()
		m.Body = []byte(to + " " + m.Key)
		m.SetString("to", to)
		if _, err := p.Publish(limited(t), &m); err != nil {
			t.Fatalf("publish %s: %v", m.Body, err)
		}
	}
}

func TestLifetime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testLifetime)
	t.Run("ack timeout", func(t *testing.T) { synctest.Test(t, testAckTimeout) })
}

// Messages expire, wait for their time and are redelivered when they must be, although the leader is
// killed meanwhile.
func testLifetime(t *testing.T) {
	cluster, c, send := startJobs(t)
	work := subscribe(t, c, "jobs", client.Durable("work"))

	start := time.Now()
	send("nobody", message.Message{Key: "expires", TTL: 3 * time.Second})
	send("work", message.Message{Key: "waits", DeliverAfter: 3 * time.Second})
	send("work", message.Message{Key: "fails"})
	send("work", message.Message{Key: "rests"})
	d := inTime(t, work, "work fails", start)
	failed := time.Now()
	if err := d.Nack(); err != nil {
		t.Fatal(err)
	}
	d = inTime(t, work, "work rests", start)
	rested := time.Now()
	if err := d.NackAfter(2500 * time.Millisecond); err != nil {
		t.Fatal(err)
	}
	durable(t, c, "work", func(d client.DurableStatus) bool { return d.Unacked == 0 }) // both were given back
	cluster.Kill(cluster.Leader())

	for _, want := range []struct {
		body string
		from time.Time
	}{
		{"work fails", failed.Add(2 * time.Second)},
		{"work rests", rested.Add(2500 * time.Millisecond)},
		{"work waits", start.Add(3 * time.Second)},
	} {
		if err := inTime(t, work, want.body, want.from).AckSync(limited(t)); err != nil {
			t.Fatal(err)
		}
	}
	durable(t, c, "idle", func(d client.DurableStatus) bool { return d.Pending == 3 && d.Dropped.Expired == 1 })

	send("quick", message.Message{Key: "slow"})
	for range 4 {
		send("nobody", message.Message{Key: "more"})
	}
	durable(t, c, "first", func(d client.DurableStatus) bool { return d.Pending == 5 && d.Dropped.Discarded == 3 })
	recent := subscribe(t, c, "jobs", client.Durable("recent"))
	receive(t, recent, "quick slow")
}

func testAckTimeout(t *testing.T) {
	cluster, c, send := startJobs(t)
	start := time.Now()
	one := subscribe(t, c, "jobs", client.Durable("quick"), client.Prefetch(1))
	two := subscribe(t, cluster.Connect(t), "jobs", client.Durable("quick"), client.Prefetch(1))
	send("quick", message.Message{Key: "slow"})
	holder, other := one, two
	short, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	d, err := one.Receive(short)
	if cancel(); err != nil {
		holder, other = two, one
		d = inTime(t, holder, "quick slow", start)
	}
	// While the time is extended, nobody else gets the message.
	for range 4 {
		if err := d.Extend(time.Minute); err != nil {
			t.Fatal(err)
		}
		short, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
		if d, err := other.Receive(short); err == nil {
			t.Errorf("another subscriber received %s", d.Body())
		}
		cancel()
	}
	extended := time.Now()
	if err := d.Extend(time.Second); err != nil {
		t.Fatal(err)
	}
	again := inTime(t, other, "quick slow", extended.Add(time.Second-100*time.Millisecond))
	if n := again.FailedDeliveries(); n != 1 {
		t.Errorf("%d failed deliveries, want 1", n)
	}
	if err := d.AckSync(limited(t)); !errors.Is(err, client.ErrNotOwner) {
		t.Errorf("the subscriber that was too slow acknowledges: %v", err)
	}
	if err := holder.Close(limited(t)); err != nil { // else it may get the message again
		t.Fatal(err)
	}
	if err := again.Release(); err != nil {
		t.Fatal(err)
	}
	if again = inTime(t, other, "quick slow", extended); again.FailedDeliveries() != 1 {
		t.Errorf("%d failed deliveries after a release, want 1", again.FailedDeliveries())
	}
	if err := again.AckSync(limited(t)); err != nil {
		t.Error(err)
	}
}

// A store retains the newest messages within each kind of limit, although no durable wants them.
func TestRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testRetention)
}

func testRetention(t *testing.T) {
	stores := []struct{ name, retention, want string }{
		{"brief", "time: 1s", ""}, {"long", "time: 1h", "abcde"}, {"small", "bytes: 3500", "cde"}, {"few", "messages: 2", "de"},
	}
	definition := "realm: test\nclusters:\n  - name: main\n    durability: async\n    stores:\n"
	for _, s := range stores {
		definition += "      - {name: " + s.name + ", endpoint: true, retention: {" + s.retention + "}}\n"
	}
	c := perduretest.Start(t, perduretest.Realm(definition), perduretest.MemoryNetwork()).Connect(t)
	for _, s := range stores {
		p := publisher(t, c, s.name)
		for _, letter := range "abcde" {
			publish(t, p, strings.Repeat(string(letter), 1000))
		}
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for _, s := range stores {
		for ctx, got := limited(t), ""; ; <-tick.C {
			var letters []byte
			for m, err := range c.Browse(ctx, s.name) {
				if err != nil {
					t.Fatalf("with %s the store has %q, want %q: %v", s.retention, got, s.want, err)
				}
				letters = append(letters, m.Body()[0])
			}
			if got = string(letters); got == s.want {
				break
			}
		}
	}
}
