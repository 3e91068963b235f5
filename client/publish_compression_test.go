//go:build integration

package client_test

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

func storedBytes(t *testing.T, c *client.Client) uint64 {
	t.Helper()
	return must[*client.Status](t)(c.Admin().Status(t.Context())).Clusters[0].Stores[0].Bytes
}

func TestEachWayToPublishObeysTheCompressionOfItsStore(t *testing.T) {
	const stores = "{name: flights, endpoint: {default_durable: work}, compression: zstd, durables: [{name: work, type: shared, prefetch: 1}]}"
	inBubble(t, 1, stores, func(t *testing.T, servers *perduretest.Cluster) {
		c, ctx := servers.Connect(t), t.Context()
		p := must[*client.Publisher](t)(c.Publisher(ctx, "flights"))
		s := must[*client.Subscription](t)(c.Subscribe(ctx, "flights"))
		body := strings.Repeat("Oslo to Bergen, ", 40_000) // a delivery reserves its memory again
		m, late := text(body), &message.Message{Body: []byte(body), DeliverAfter: time.Second}
		for way, publish := range map[string]func(){
			"the client":            func() { must[client.Receipt](t)(c.Publish(ctx, "flights", m)) },
			"a publisher":           func() { must[client.Receipt](t)(p.Publish(ctx, m)) },
			"a delayed message":     func() { must[client.Receipt](t)(p.Publish(ctx, late)) },
			"a transaction":         func() { must[[]client.Receipt](t)(c.Tx().Publish("flights", m).Commit(ctx)) },
			"a delayed transaction": func() { must[[]client.Receipt](t)(c.Tx().Publish("flights", late).Commit(ctx)) },
		} {
			publish()
			stored := storedBytes(t, c)
			if stored < uint64(len(body)/8) || stored > uint64(len(body)/7) {
				t.Errorf("%s: the store has %d bytes for %d", way, stored, len(body))
			}
			d := must[client.Delivery](t)(s.Receive(ctx))
			if string(d.Body()) != body || d.AckSync(ctx) != nil {
				t.Fatalf("%s: the subscriber gets %.40q", way, d.Body())
			}
		}
	})
}

func TestAnOpenPublisherFollowsTheCompressionOfItsStore(t *testing.T) {
	const stores = "{name: flights, endpoint: true, durables: [{name: work, type: shared}]}"
	inBubble(t, 1, stores, func(t *testing.T, servers *perduretest.Cluster) {
		c, ctx := servers.Connect(t), t.Context()
		p := must[*client.Publisher](t)(c.Publisher(ctx, "flights"))
		m := text(strings.Repeat("Oslo to Bergen, ", 1000))
		definition := "realm: test\nclusters: [{name: main, durability: async, stores: [" + strings.Replace(stores, "true,", "true, compression: s2,", 1) + "]}]\n"
		servers.Apply(definition)
		must[client.Receipt](t)(p.Publish(ctx, m)) // this one tells the publisher
		before := storedBytes(t, c)
		must[client.Receipt](t)(p.Publish(ctx, m))
		more := storedBytes(t, c) - before
		if more == 0 || more > 3000 {
			t.Errorf("the store has %d more bytes for %d", more, len(m.Body))
		}
		own := must[*client.Publisher](t)(c.Publisher(ctx, "flights", client.WithCompression(message.CompressNone)))
		must[client.Receipt](t)(own.Publish(ctx, m))
		if storedBytes(t, c) < before+more+uint64(len(m.Body)) {
			t.Error("a publisher that has chosen no compression compresses")
		}
	})
}
