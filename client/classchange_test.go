//go:build integration

package client_test

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// movingRealm has the stores a and b in one class. The store resident is always in the part for memory.
func movingRealm(class string) string {
	return fmt.Sprintf(`realm: shop
clusters:
  - name: main
    suspend_grace: 50ms
    services: [{name: main-1, server: s1}]
    stores:
      - {name: a, durability: %[1]s, maps: shared, durables: [{name: m, type: map}]}
      - {name: b, durability: %[1]s}
      - {name: resident, durability: memory, durables: [{name: m, type: map}]}
      - {name: stays}
endpoints:
  - {name: a, store: a}
  - {name: b, store: b, templates: [ftl.standard.template, ftl.shared.template]}
  - {name: resident, store: resident}
`, class)
}

// Every kind of client continues while its store moves, and while another store moves into its part.
func TestClientsContinueThroughClassChanges(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClientsContinueThroughClassChanges)
}

func testClientsContinueThroughClassChanges(t *testing.T) {
	c := startServers(t, 1, perduretest.Realm(movingRealm("sync"))).Connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	check := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	var maps []*client.Map
	var watchers []func() (client.Delivery, error, bool)
	for _, endpoint := range []string{"a", "resident"} {
		m, err := c.Map(ctx, endpoint, "m")
		check("map", err)
		next, stop := iter.Pull2(m.Watch(ctx))
		defer stop()
		_, err, _ = next()
		check("snapshot", err)
		maps, watchers = append(maps, m), append(watchers, next)
	}
	table, err := c.Table(ctx, "b")
	check("table", err)
	work, err := c.Subscribe(ctx, "b", client.Durable("work"))
	check("subscribe", err)
	p, err := c.Publisher(ctx, "b")
	check("publisher", err)

	// The id of a session comes from the time. In virtual time, two parts would give the same id to the sessions that the
	// first round opens at once, and a move cannot keep both. So store a gets its session now.
	_, err = c.Tx().ExpectLast("a", 0).Commit(ctx)
	check("the session of a", err)

	for i, class := range []string{"async", "memory", "sync"} {
		key := fmt.Sprint("key ", i)
		var held [2]client.Delivery
		var last client.Receipt
		for k := range held {
			last, err = p.Publish(ctx, &message.Message{Key: key, Body: []byte(class)})
			check("publish", err)
			held[k], err = work.Receive(ctx)
			check("receive", err)
			if held[k].ID() != last.ID {
				t.Fatalf("%s: received %v, want %v", class, held[k].ID(), last.ID)
			}
		}
		check("table", table.Wait(ctx, last.ID))
		_, err = admin.New(c).SuspendCluster(ctx, "main")
		check("suspend", err)
		waiting := make(chan error, 3)
		go func() {
			receipts, err := c.Tx().Publish("a", &message.Message{Key: key, Body: []byte("result")}).Ack(held[0]).Commit(ctx)
			if err == nil && receipts[0].Durability.String() != class {
				err = fmt.Errorf("the receipt names durability %v", receipts[0].Durability)
			}
			waiting <- err
		}()
		go func() {
			_, err := maps[1].Put(ctx, key, []byte("result"))
			waiting <- err
		}()
		go func() {
			_, err := maps[0].PutIf(ctx, key+" once", nil, 0)
			waiting <- err
		}()
		_, err = c.Admin().ApplyRealm(ctx, []byte(movingRealm(class)), class)
		check("apply", err)
		check("resume", admin.New(c).ResumeCluster(ctx, "main"))
		for range cap(waiting) {
			check("a write that waited for "+class, <-waiting)
		}
		check("acknowledge", held[1].AckSync(ctx))
		for k, next := range watchers {
			for range 2 - k {
				d, err, _ := next()
				if check("watch", err); d.EndOfSnapshot() {
					t.Fatalf("%s: watcher %d has begun again", class, k)
				}
			}
		}
	}
	last, err := p.Publish(ctx, &message.Message{Key: "last"})
	check("publish", err)
	check("table", table.Wait(ctx, last.ID))
	if rows := table.Status().Rows; rows != 4 {
		t.Errorf("the table has %d rows", rows)
	}
}
