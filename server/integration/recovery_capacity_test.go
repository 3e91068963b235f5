//go:build integration

package integration

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// withStandby runs a test on two sites with this kind of standby.
func withStandby(t *testing.T, standby, stores string, test func(*testing.T, *wayBack)) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := openSites(t, 1, "async")
		r.document = replace(t, r.document, "standby: async", "standby: "+standby)
		w := wayBackOf(r, stores, "", "")
		time.Sleep(10 * time.Second)
		test(t, w)
	})
}

func (w *wayBack) redefine(from, to string) {
	w.document = replace(w.node.t, w.document, from, to)
	must(w.c.Admin().ApplyRealm(w.ctx(), []byte(w.document), "realm.yaml", client.AllowDelete()))
	time.Sleep(3 * time.Second)
}

// cutsHistory lets the retention give way to the limit of its store.
func (w *wayBack) cutsHistory() {
	w.redefine("retention: {time: 1h}", "retention: {time: 1h, discard: oldest}")
}

func TestWayBackKeepsWhatRetentionHas(t *testing.T) {
	const work = "{name: work, endpoint: true, retention: {messages: 3}, durables: [{name: d, type: standard}]}"
	withStandby(t, "async", work, func(_ *testing.T, w *wayBack) {
		w.part()
		w.pub("work", "1", "2")
		w.lose("west")
		w.pub("work", "a", "b")
		w.ack("work", "d", 2)
		w.cut(nil)
		w.refuses(w.plans(ofMain, ""), "retention 1", "retention of store work is full")
		w.ack("work", "d", 2)
		w.lists(mainWithout("retention"), "")
		w.has("work", "a b 1")
		w.redefine("messages: 3", "messages: 4")
		w.adds(w.plans(ofMain, ""))
		w.has("work", "a b 1 2")
		w.has("work", "", client.OfDurable("d"))
		w.lists(ofMain, "")
	})
}

func TestWayBackKeepsWhatAFullStoreRetains(t *testing.T) {
	withStandby(t, "async", "{name: work, endpoint: true, message_limit: 3, retention: {time: 1h}}", func(_ *testing.T, w *wayBack) {
		w.cutsHistory()
		w.part()
		w.pub("work", "1", "2")
		w.lose("west")
		w.pub("work", "a", "b")
		w.cut(nil)
		w.refuses(w.plans(ofMain, ""), "the store 1", "store work is full; raise its limit")
		w.has("work", "a b 1")
		w.redefine("message_limit: 3", "message_limit: 4")
		w.adds(w.plans(ofMain, ""))
		w.has("work", "a b 1 2")
	})
}

// The messages live for all, and have expired for retry.
func TestWayBackKeepsNewerDeadLetters(t *testing.T) {
	withStandby(t, "async", `{name: failed, endpoint: true, durables: [{name: parked, type: standard, message_limit: 2, discard: oldest}]},
      {name: work, endpoint: true, durables: [{name: all, type: standard},
        {name: retry, type: shared, message_ttl: 40s, dead_letter: failed, dead_letter_expired: true}]}`, func(_ *testing.T, w *wayBack) {
		w.part()
		w.pub("work", "1", "2", "3")
		w.lose("west")
		w.pub("work", "a")
		w.cut(nil)
		time.Sleep(45 * time.Second)
		w.refuses(w.plans(ofMain, ""), "the dead-letter target of durable retry 3", "durable parked of store failed discards")
		w.has("failed", "a", client.OfDurable("parked"))
		w.has("work", "", client.OfDurable("retry"))
		w.has("work", "a 1 2 3", client.OfDurable("all"))
		w.redefine("message_limit: 2, discard: oldest", "message_limit: 4, discard: refuse")
		w.adds(w.plans(ofMain, ""))
		w.has("failed", "a 1 2 3", client.OfDurable("parked"))
		w.has("work", "a 1 2 3")
		w.lists(ofMain, "")
	})
}

func TestWayBackDeletesWhatAnExpiredValueHadReplaced(t *testing.T) {
	withStandby(t, "async", "{name: work, endpoint: true, durables: [{name: m, type: map}]}", func(t *testing.T, w *wayBack) {
		w.redefine("{name: work, ", "{name: work, maps: shared, ")
		w.pub("work", "stale", "renewed", "other")
		w.part()
		for _, key := range []string{"stale", "renewed"} {
			must(w.c.Publish(w.ctx(), "work", &message.Message{Key: key, TTL: 30 * time.Second}))
		}
		w.lose("west")
		w.cut(nil)
		time.Sleep(35 * time.Second)
		lost := w.plans(ofMain, "expired durable m 2")
		w.pub("work", "renewed")
		if done := w.adds(lost); done.Deleted != 1 || done.Stored != 0 {
			t.Errorf("recovered %+v", done)
		}
		w.has("work", "other renewed")
		w.lists(ofMain, "")
	})
}

// A publish is always on its way to the standby site. That must not keep messages from wide.
func TestWayBackBesideSteadyPublishers(t *testing.T) {
	withStandby(t, "sync", `{name: work, endpoint: true, durables: [{name: wide, type: standard, message_limit: 1000000, discard: oldest},
        {name: free, type: standard, matcher: {n: 1}}]}`, func(t *testing.T, w *wayBack) {
		networkOf(t).Set(func(a, b string) bool { return a != "client" && b != "client" && wan(a, b) }, testnet.Link{Latency: 10 * time.Millisecond})
		ctx, stop := context.WithCancel(w.ctx())
		var publishers sync.WaitGroup
		for range 4 {
			p := must(w.c.Publisher(ctx, "work"))
			publishers.Go(func() {
				for ctx.Err() == nil {
					_, _ = p.Publish(ctx, &message.Message{}) // only the load matters
				}
			})
			time.Sleep(5 * time.Millisecond)
		}
		old := &message.Message{Body: []byte("old")}
		done := w.adds([]*client.LostMessage{
			{Store: "work", ID: 98, Durables: []string{"wide"}, Message: old}, {Store: "work", ID: 99, Durables: []string{"free"}, Message: old},
		})
		stop()
		publishers.Wait()
		t.Logf("recovered %+v", done)
		if done.Stored+done.NoRoom != 2 || done.NoRoom > 0 {
			t.Error("a message is neither stored nor counted")
		}
		w.has("work", "old", client.OfDurable("free"))
	})
}

func TestWayBackWaitsForMemory(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := openWayBack(t, "{name: work, endpoint: true, "+limitedWork+"}", "", "")
		config, network, h := w.configs["w1"], server.Network{}, new(setHeap)
		config.MemoryLimit, network.Tests.Heap = "128MiB", h
		w.nodes["w1"].stop()
		w.nodes["w1"] = openOn(t, network, config)
		time.Sleep(5 * time.Second)
		w.part()
		w.pub("work", "1")
		w.lose("west")
		w.cut(nil)
		lost := w.plans(ofMain, "")
		h.set(99)
		time.Sleep(3 * time.Second)
		if err := w.c.Admin().Recover(t.Context(), &client.Recovery{Store: "work"}, lost); !errors.Is(err, client.ErrStoreFull) {
			t.Errorf("without memory: %v", err)
		}
		h.set(10)
		w.adds(lost)
		w.has("work", "1")
	})
}

// Commits are slow, and a publish comes at each moment of a redrive. The limit must never drop the published message.
func TestRedriveLosesRaceForRoom(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		w := wayBackOf(openSites(t, 1, "sync"), `{name: failed, endpoint: true}, {name: work, endpoint: true,
        durables: [{name: d, type: shared, message_limit: 1, discard: oldest, dead_letter: failed, dead_letter_expired: true}]}`, "", "")
		p := must(w.c.Publisher(w.ctx(), "work"))
		time.Sleep(10 * time.Second)
		const latency = 20 * time.Millisecond
		networkOf(t).Set(func(a, b string) bool { return a != "client" && b != "client" && wan(a, b) }, testnet.Link{Latency: latency})
		for i := range 6 {
			must(p.Publish(w.ctx(), &message.Message{Body: []byte("old"), TTL: 100 * time.Millisecond}))
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(w.ctx(), time.Second)
			time.AfterFunc(time.Duration(i)*latency, func() { p.PublishAsync(t.Context(), &message.Message{Body: []byte("new")}) })
			time.Sleep(latency / 2)
			_, _ = w.c.Admin().RedriveDeadLetters(ctx, "failed", client.Letters{}, "") // it fails if the publish comes first
			cancel()
			w.has("work", "new")
		}
	})
}

// A program that does not count what stays out must get an error.
func TestWayBackExplainsFullRetention(t *testing.T) {
	withStandby(t, "async", "{name: work, retention: {messages: 1}, "+withDurable, func(t *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pub("work", "1") })
		w.pub("work", "a")
		lost := w.plans(ofMain, "")
		if _, err := w.c.Admin().RecoverMessages(t.Context(), "work", lost); !errors.Is(err, client.ErrStoreFull) {
			t.Errorf("at a full retention: %v", err)
		}
		w.redefine("messages: 1", "messages: 2")
		w.recovers(lost)
		w.has("work", "a 1", client.OfDurable("d"))
	})
}

func TestWayBackBringsExpiredMessagesLater(t *testing.T) {
	const work = "{name: work, endpoint: true, retention: {time: 1h}, durables: [{name: d, type: standard, message_ttl: 30s}]}"
	withStandby(t, "async", work, func(_ *testing.T, w *wayBack) {
		w.losesUncrossed(func() { w.pub("work", "1") })
		time.Sleep(35 * time.Second)
		lost := w.plans(ofMain, "expired durable d 1")
		w.adds(lost)
		w.lists(admin.LostQuery{Cluster: "main", Expired: true}, "work:1[d]")
	})
}
