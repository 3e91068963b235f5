//go:build integration

package client_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// The server purges so many keys in pieces. The answer counts all of them, and later keys stay.
func TestLargePurge(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLargePurge)
}

func testLargePurge(t *testing.T) {
	c := startServers(t, 1, perduretest.Realm(`realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}]
    stores: [{name: flights, durables: [{name: latest, type: last-value}]}]
endpoints: [{name: flights, store: flights}]
`)).Connect(t)
	p, err := c.Publisher(t.Context(), "flights")
	if err != nil {
		t.Fatal(err)
	}
	const keys, purged = 8500, 8400
	for i := range keys {
		p.PublishAsync(t.Context(), &message.Message{Key: fmt.Sprint(i)})
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	s, err := c.Admin().Store(t.Context(), "flights")
	if err != nil {
		t.Fatal(err)
	}
	n, err := admin.New(c).PurgeDurable(t.Context(), "flights", "latest", s.LastID-(keys-purged))
	if err != nil || n != purged {
		t.Fatalf("%d keys were purged, want %d: %v", n, purged, err)
	}
	if d, err := c.Admin().Durable(t.Context(), "flights", "latest"); err != nil || d.Pending != keys-purged {
		t.Errorf("the durable is %+v: %v", d, err)
	}
}

const purgeRealm = `realm: test
clusters:
  - name: main
    durability: async
    suspend_grace: 100ms
    services: [%s]
    stores:
      - {name: orders, durables: [{name: billing, type: shared}, {name: audit, type: standard}]}
      - {name: keyed, durables: [{name: d, type: shared, key_order: true, backoff: [1h]}, {name: latest, type: last-value}]}
      - {name: full, message_limit: 3, durables: [{name: d, type: standard}]}
      - {name: kept, retention: {time: 24h}, durables: [{name: d, type: standard}]}
      - {name: jobs, durables: [{name: d, type: shared, dead_letter: failed}]}
      - {name: failed, durables: [{name: d, type: standard}]}
endpoints:
  - {name: orders, store: orders}
  - {name: keyed, store: keyed}
  - {name: full, store: full}
  - {name: kept, store: kept}
  - {name: jobs, store: jobs}
  - {name: failed, store: failed}
`

// purgeRig deletes single messages.
type purgeRig struct {
	letterRig
	servers *perduretest.Cluster
}

func newPurgeRig(t *testing.T, count int) *purgeRig {
	services := []string{"{name: m1, server: s1}", "{name: m2, server: s2}", "{name: m3, server: s3}"}[:count]
	servers := startServers(t, count, perduretest.Realm(fmt.Sprintf(purgeRealm, strings.Join(services, ", "))))
	return &purgeRig{letterRig{t: t, ctx: txContext(t), c: servers.Connect(t)}, servers}
}

func (r *purgeRig) publish(store string, messages ...*message.Message) {
	r.t.Helper()
	p := must[*client.Publisher](r.t)(r.c.Publisher(r.ctx, store))
	must[[]client.Receipt](r.t)(p.PublishBatch(r.ctx, messages))
	r.check(p.Close(r.ctx))
}

func blank(n int) []*message.Message { return slices.Repeat([]*message.Message{{}}, n) }

func (r *purgeRig) subscribe(store, durable string, opts ...client.SubscribeOption) *client.Subscription {
	r.t.Helper()
	return must[*client.Subscription](r.t)(r.c.Subscribe(r.ctx, store, append(opts, client.Durable(durable))...))
}

func (r *purgeRig) receive(s *client.Subscription, want message.ID) client.Delivery {
	r.t.Helper()
	d := must[client.Delivery](r.t)(s.Receive(r.ctx))
	if d.ID() != want {
		r.t.Fatalf("message %v arrives in place of %v", d.ID(), want)
	}
	return d
}

func (r *purgeRig) purge(store, durable string, ids ...message.ID) admin.Purged {
	r.t.Helper()
	return must[admin.Purged](r.t)(admin.New(r.c).PurgeMessages(r.ctx, store, durable, admin.Selection{IDs: ids}))
}

func (r *purgeRig) browse(store, durable string, opts ...client.BrowseOption) (ids []message.ID) {
	r.t.Helper()
	for m, err := range r.c.Browse(r.ctx, store, append(opts, client.OfDurable(durable))...) {
		r.check(err)
		ids = append(ids, m.ID())
	}
	return ids
}

func (r *purgeRig) has(store, durable string, want ...message.ID) {
	r.t.Helper()
	if got := r.browse(store, durable); !slices.Equal(got, want) {
		r.t.Fatalf("durable %s of store %s has %v, want %v", durable, store, got, want)
	}
}

func (r *purgeRig) durable(store, name string) *client.DurableInfo {
	r.t.Helper()
	return must[*client.DurableInfo](r.t)(r.c.Admin().Durable(r.ctx, store, name))
}

// Three of 1,000 messages are deleted, and a subscriber holds one of them. The others arrive after the leader
// has died, another durable gets all, and the holder's acknowledgement succeeds.
func TestPurgeMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPurgeMessages)
}

func testPurgeMessages(t *testing.T) {
	r := newPurgeRig(t, 3)
	r.publish("orders", blank(1)...)
	holder := r.subscribe("orders", "billing")
	held := r.receive(holder, 1)
	r.check(admin.New(r.c).PauseDurable(r.ctx, "orders", "billing"))
	r.publish("orders", blank(999)...)

	r.purge("orders", "billing", 1000, 1, 500)
	r.check(held.AckSync(r.ctx))
	r.check(holder.Close(r.ctx))
	r.servers.Kill(r.servers.Leader())
	r.check(admin.New(r.c).ResumeDurable(r.ctx, "orders", "billing"))
	if free := r.browse("orders", "billing", client.Free()); len(free) != 997 {
		t.Errorf("the next leader has %d free messages", len(free))
	}
	for durable, want := range map[string]int{"billing": 997, "audit": 1000} {
		s, got := r.subscribe("orders", durable), map[message.ID]bool{}
		for len(got) < want {
			d := must[client.Delivery](t)(s.Receive(r.ctx))
			got[d.ID()] = true
			r.check(d.Ack())
		}
		if deleted := !got[1] && !got[500] && !got[1000]; deleted != (durable == "billing") {
			t.Errorf("durable %s: the three messages are deleted: %v", durable, deleted)
		}
		r.until("nothing else is pending", func() bool { return r.durable("orders", durable).Pending == 0 })
	}
	if d := r.durable("orders", "billing"); d.Dropped.Purged != 3 || d.Acked != 997 {
		t.Errorf("the durable is %+v", d)
	}
}

func TestPurgeMessagesEverywhere(t *testing.T) {
	t.Parallel()
	run := func(name string, test func(*testing.T, *purgeRig)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) { test(t, newPurgeRig(t, 1)) })
		})
	}
	// withGaps leaves the messages 2, 4 and 5 in the store full.
	withGaps := func(r *purgeRig) {
		r.publish("full", blank(3)...)
		r.purge("full", "d", 1, 3)
		r.publish("full", blank(2)...)
	}
	run("a key in back-off", func(t *testing.T, r *purgeRig) {
		r.publish("keyed", slices.Repeat([]*message.Message{{Key: "a"}}, 4)...)
		s := r.subscribe("keyed", "d")
		r.check(r.receive(s, 1).Nack())
		r.until("the message has failed", func() bool { return r.durable("keyed", "d").Delayed == 1 })
		r.purge("keyed", "d", 2) // it waits in the line
		r.purge("keyed", "d", 1)
		held := r.receive(s, 3)
		r.purge("keyed", "d", 3)
		r.check(r.receive(s, 4).AckSync(r.ctx))
		r.check(held.Nack())
		r.check(s.Close(r.ctx))
		r.has("keyed", "d")
	})
	run("last values", func(t *testing.T, r *purgeRig) {
		r.publish("keyed", slices.Repeat([]*message.Message{{Key: "a"}}, 4)...)
		s := r.subscribe("keyed", "latest", client.LastValue())
		r.receive(s, 4)
		if d := must[client.Delivery](t)(s.Receive(r.ctx)); !d.EndOfSnapshot() {
			t.Fatalf("the snapshot continues with %v", d.ID())
		}
		if got := r.purge("keyed", "latest", 3); got.Messages != 0 {
			t.Errorf("a value that was replaced: %+v", got)
		}
		r.has("keyed", "latest", 4)
		r.purge("keyed", "latest", 4)
		if d := must[client.Delivery](t)(s.Receive(r.ctx)); !d.Deleted() || d.Key() != "a" {
			t.Errorf("the subscriber gets %v of key %q, and no deletion", d.ID(), d.Key())
		}
		r.check(s.Close(r.ctx))
	})
	run("delayed, full and read-only", func(t *testing.T, r *purgeRig) {
		r.publish("full", &message.Message{DeliverAt: time.Now().Add(time.Hour)}, &message.Message{}, &message.Message{})
		must[*admin.Switched](t)(admin.New(r.c).SetReadOnly(r.ctx, "main", "full", true))
		r.purge("full", "d", 1, 3)
		must[*admin.Switched](t)(admin.New(r.c).SetReadOnly(r.ctx, "main", "full", false))
		r.publish("full", blank(2)...)
		r.has("full", "d", 2, 4, 5)
		if d := r.durable("full", "d"); d.Delayed != 0 {
			t.Errorf("the durable is %+v", d)
		}
	})
	run("dead letters", func(t *testing.T, r *purgeRig) {
		r.publish("jobs", blank(2)...)
		s := r.subscribe("jobs", "d")
		first, second := r.receive(s, 1), r.receive(s, 2)
		r.purge("jobs", "d", 1)
		r.check(first.Reject("too late"))
		r.check(second.Reject("wrong"))
		r.until("no job is left", func() bool { return r.durable("jobs", "d").Pending == 0 })
		r.has("failed", "d", 1)
		r.purge("failed", "d", 1)
		r.has("failed", "d")
		if letters := r.letters(client.Letters{}); len(letters) != 1 || letters[0].OriginID != 2 {
			t.Errorf("the letters are %+v", letters)
		}
		r.check(s.Close(r.ctx))
	})
	run("the most ids, and a rewind", func(t *testing.T, r *purgeRig) {
		r.publish("kept", blank(admin.MaxPurged+2)...)
		all := r.browse("kept", "d")
		if got := r.purge("kept", "d", all[1:admin.MaxPurged+1]...); got.Messages != admin.MaxPurged {
			t.Errorf("%+v", got)
		}
		must[message.ID](t)(r.c.Admin().RewindDurable(r.ctx, "kept", "d", client.FromID(admin.MaxPurged)))
		r.purge("kept", "d", admin.MaxPurged+2) // it waits for the replay
		r.has("kept", "d", 1, admin.MaxPurged, admin.MaxPurged+1)
		_, err := admin.New(r.c).PurgeMessages(r.ctx, "kept", "d", admin.Selection{IDs: all})
		check(t, "too many ids", err, client.ErrInvalidArgument)
	})
	run("refusals", func(t *testing.T, r *purgeRig) {
		withGaps(r)
		r.publish("keyed", blank(1)...)
		for _, ids := range [][]message.ID{nil, {0, 2}, {2, 6}} {
			_, err := admin.New(r.c).PurgeMessages(r.ctx, "full", "d", admin.Selection{IDs: ids})
			check(t, fmt.Sprint("the ids ", ids), err, client.ErrInvalidArgument)
		}
		_, err := admin.New(r.c).PurgeMessages(r.ctx, "full", "none", admin.Selection{IDs: []message.ID{2}})
		check(t, "an unknown durable", err, client.ErrNoSuchDurable)
		_, err = admin.New(r.c).PurgeMessages(r.ctx, "full", "d", admin.Selection{IDs: []message.ID{2}, Lineage: r.purge("keyed", "d", 1).Lineage})
		check(t, "the lineage of another store", err, client.ErrEpochChanged)
		for _, err = range r.c.Browse(r.ctx, "full", client.Free()) {
			break
		}
		check(t, "free messages without a durable", err, client.ErrInvalidArgument)
		r.has("full", "d", 2, 4, 5)
	})
	run("a restart, a suspension and a restore", func(t *testing.T, r *purgeRig) {
		withGaps(r)
		which := admin.Selection{IDs: []message.ID{2}, Lineage: r.purge("full", "d", 4).Lineage}
		r.servers.Kill("s1")
		r.servers.Restart("s1")
		r.has("full", "d", 2, 5)
		must[*admin.Suspension](t)(admin.New(r.c).SuspendCluster(r.ctx, "main"))
		impatient := admin.New(r.servers.Connect(t, client.WithRetry(client.RetryNever)))
		r.until("the suspended cluster refuses", func() bool {
			_, err := impatient.PurgeMessages(r.ctx, "full", "d", which)
			return errors.Is(err, client.ErrSuspended)
		})
		var file bytes.Buffer
		out := func() (io.Writer, error) { file.Reset(); return &file, nil }
		must[*admin.SavedState](t)(admin.New(r.c).SaveCluster(r.ctx, "main", admin.SaveRequest{Stores: []string{"full"}, Out: out}))
		open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(file.Bytes())), nil }
		r.check(admin.New(r.c).ResumeCluster(r.ctx, "main"))
		r.purge("full", "d", 5) // so the load changes the store
		must[*admin.Suspension](t)(admin.New(r.c).SuspendCluster(r.ctx, "main"))
		must[*admin.LoadedState](t)(admin.New(r.c).LoadCluster(r.ctx, "main", admin.LoadRequest{Open: open, Replace: true}))
		r.check(admin.New(r.c).ResumeCluster(r.ctx, "main"))
		_, err := admin.New(r.c).PurgeMessages(r.ctx, "full", "d", which)
		check(t, "a lineage from before the restore", err, client.ErrEpochChanged)
		r.has("full", "d", 2, 5)
		r.purge("full", "d", 2)
		r.has("full", "d", 5)
	})
}

// A durable says how far each subscriber is, and a browser can leave out the messages that they hold.
func TestSubscriberPositions(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSubscriberPositions)
}

func testSubscriberPositions(t *testing.T) {
	r := newPurgeRig(t, 1)
	s := r.subscribe("orders", "billing")
	at := func(delivered, acked message.ID) {
		t.Helper()
		list := r.durable("orders", "billing").Subscribed
		if len(list) != 1 || list[0].LastDispatched != delivered || list[0].LastSent != delivered || list[0].LastAcked != acked {
			t.Fatalf("the subscribers are %+v, want %v delivered and %v acknowledged", list, delivered, acked)
		}
	}
	at(0, 0)
	r.publish("orders", blank(5)...)
	var got []client.Delivery
	for id := range message.ID(5) {
		got = append(got, r.receive(s, id+1))
	}
	at(5, 0)
	r.check(got[3].AckSync(r.ctx))
	at(5, 4)
	r.check(admin.New(r.c).PauseDurable(r.ctx, "orders", "billing"))
	r.check(got[1].NackAfter(time.Hour))
	r.check(got[0].AckSync(r.ctx))
	at(5, 1)
	r.publish("orders", blank(1)...)
	r.until("only 2 and 6 are free", func() bool { return slices.Equal(r.browse("orders", "billing", client.Free()), []message.ID{2, 6}) })
	r.has("orders", "billing", 2, 3, 5, 6)
}
