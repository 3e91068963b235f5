//go:build integration

package integration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

var moveMB = flag.Int("move-mb", 4, "size of the store that TestMoveUnderLoad moves, in MB")

// eachCluster repeats a call for east and west until it succeeds.
func eachCluster(t *testing.T, what string, do func(ctx context.Context, cluster string) error) {
	t.Helper()
	for _, cluster := range []string{"east", "west"} {
		harness.Await(t, 3*time.Minute, what+" "+cluster, func(ctx context.Context) error { return do(ctx, cluster) })
	}
}

// move suspends east and west, applies a definition, calls meanwhile, and resumes both.
func move(t *testing.T, admin *admin.Client, definition string, meanwhile func()) {
	t.Helper()
	harness.Await(t, time.Minute, "the move to begin", func(ctx context.Context) error {
		eachCluster(t, "suspend", func(ctx context.Context, cluster string) error {
			_, err := admin.SuspendCluster(ctx, cluster)
			return err
		})
		_, err := admin.ApplyRealm(ctx, []byte(definition), "realm.yaml", client.NoWait())
		if errors.Is(err, client.ErrNotSuspended) { // a cluster had not adopted the last definition
			eachCluster(t, "resume", admin.ResumeCluster)
		}
		return err
	})
	meanwhile()
	eachCluster(t, "resume", admin.ResumeCluster)
}

// TestMoveUnderLoad moves a store with a backlog to another cluster, and kills the leader of each cluster
// during the copy. The history checks that each message is stored once and keeps its id.
func TestMoveUnderLoad(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const size = 16 << 10
	east, west := harness.Cluster{Name: "east", Stores: []string{"orders"}}, harness.Cluster{Name: "west"}
	f := harness.Start(t, 3, harness.Definition(east, west))
	h := harness.NewHistory(t)
	h.Subscribe(f.Client(), "orders")
	if err := h.Publish(f.Client(), "orders", harness.Load{Size: size, Limit: *moveMB << 20 / size}).Wait(within(t, 3*time.Minute)); err != nil {
		t.Fatal(err)
	}
	steady := h.Publish(f.Client(), "orders", harness.Load{Rate: testtier.Size(500, 2000), Size: 200}, client.WithRetry(3*time.Minute))
	h.AwaitProgress(time.Minute)

	east.Stores, west.Stores = nil, east.Stores
	began := time.Now()
	move(t, admin.New(f.Client()), harness.Definition(east, west), func() {
		for _, step := range [][2]string{{"east", "store sealed for its move"}, {"west", "state is being loaded"}} {
			harness.Await(t, 3*time.Minute, step[1], func(context.Context) error {
				if !slices.ContainsFunc(f.Nodes, func(n *harness.Node) bool { return strings.Contains(n.LogText(), step[1]) }) {
					return errors.New("no server has logged it")
				}
				return nil
			})
			n := f.Leader(step[0])
			n.Kill()
			n.Start() // it is not ready while its clusters are suspended
		}
	})
	paused := time.Since(began)
	h.Subscribe(f.Client(), "orders", client.SubscriberName(harness.Worker)) // it has the whole backlog
	h.AwaitProgress(time.Minute)
	h.Finish()
	f.AwaitPending("orders", harness.Shared, 0)
	f.AwaitIdentical("east")
	f.AwaitIdentical("west")
	t.Logf("%d MB moved with two kills: the clusters were suspended for %v, and a publisher waited for %v", *moveMB, paused.Round(time.Millisecond), steady.Longest().Round(time.Millisecond))
}

// TestMoveKeepsEverything moves a store with every kind of state to another cluster, and back.
func TestMoveKeepsEverything(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const (
		stores = `{name: orders, endpoint: {templates: [ftl.standard.template]}, durables: [{name: jobs, type: shared, dead_letter: failed}]},
      {name: seats, endpoint: true, durables: [{name: seats, type: map}]}, {name: failed}`
		definition = `realm: tests
clusters:
  - {name: east, suspend_grace: 20ms, services: [{name: e, server: s1}], stores: [%s]}
  - {name: west, suspend_grace: 20ms, services: [{name: w, server: s1}], stores: [%s]}
  - {name: north, services: [{name: n, server: s1}], stores: [{name: shop, endpoint: true}, {name: hq, endpoint: true, durables: [{name: all, type: standard}]}]}
links:
  - {name: in, from: shop, to: orders, message_limit: 100}
  - {name: out, from: orders, to: hq, relay: true, message_limit: 100}
`
	)
	f := harness.Start(t, 1, fmt.Sprintf(definition, stores, ""))
	c, ctx := f.Client(), within(t, 3*time.Minute)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	made, err := c.Subscribe(ctx, "orders", client.Durable("made"))
	check(err)
	hq, err := c.Subscribe(ctx, "hq", client.Durable("all"))
	check(err)
	arrives := func(body string) {
		t.Helper()
		for _, s := range []*client.Subscription{made, hq} {
			d, err := s.Receive(ctx)
			if check(err); string(d.Body()) != body {
				t.Fatalf("store %s delivers %q, want %q", s.Store(), d.Body(), body)
			}
			check(d.AckSync(ctx))
		}
	}
	p, err := c.Publisher(ctx, "orders")
	check(err)
	seats, err := c.Map(ctx, "seats", "seats")
	check(err)
	for round, next := range []string{fmt.Sprintf(definition, "", stores), fmt.Sprintf(definition, stores, "")} {
		key := fmt.Sprint("round ", round)
		once, err := p.PublishOnce(ctx, key, &message.Message{Body: []byte(key)})
		check(err)
		arrives(key)
		taken, err := c.Take(ctx, "orders", "jobs", client.TakeOptions{Lease: time.Hour, Wait: time.Minute})
		check(err)
		revision, err := seats.Put(ctx, key, []byte("taken"))
		check(err)
		lock, err := c.Lock(ctx, "orders", key)
		check(err)

		move(t, admin.New(c), next, func() {
			_, err := c.Publish(ctx, "shop", &message.Message{Body: []byte("meanwhile")})
			check(err)
		})

		arrives("meanwhile")
		again, err := p.PublishOnce(ctx, key, &message.Message{Body: []byte(key)})
		if check(err); again[0].ID != once[0].ID {
			t.Errorf("the publish key gives %v, and gave %v", again[0].ID, once[0].ID)
		}
		results, err := c.Settle(ctx, "orders", "jobs", client.Extend(taken[0].Receipt(), time.Hour))
		check(errors.Join(append(results, err)...))
		entry, err := seats.Get(ctx, key)
		if check(err); entry.Revision != revision {
			t.Errorf("the key has revision %v, and had %v", entry.Revision, revision)
		}
		<-lock.Done()
		later, err := c.Lock(ctx, "orders", key)
		if check(err); later.Token() <= lock.Token() {
			t.Errorf("token %d follows %d", later.Token(), lock.Token())
		}
	}
	_, err = p.Publish(ctx, &message.Message{Body: []byte("last")})
	check(err)
	arrives("last")
}
