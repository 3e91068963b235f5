//go:build integration

package amqp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// visit publishes a message to the queue work on a connection of its own. It returns when the gateway has finished that connection.
func (n *node) visit(body string, h ...hello) {
	n.T.Helper()
	ch := n.channel(h...).confirms()
	ch.publish("", "work", body)
	equal(n.T, "the confirmation", ch.outcomes(1, 1), "+")
	ch.close()
	synctest.Wait()
}

func (n *node) sharedClients() []*sharedClient {
	n.gateway.clients.Lock()
	defer n.gateway.clients.Unlock()
	return slices.Collect(maps.Values(n.gateway.clients.open))
}

func TestLoginThatReturnsFindsItsClient(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel().queue("work")
		n.visit("a")
		first := n.sharedClients()
		equal(t, "clients", len(first), 1)
		time.Sleep(clientIdle - time.Second)
		ch := n.channel()
		ch.publish("", "work", "b")
		time.Sleep(2 * clientIdle)
		ch.publish("", "work", "c")
		ch.has("work", "a", "b", "c")
		ch.close()
		equal(t, "the client is the same", slices.Equal(n.sharedClients(), first), true)
		time.Sleep(clientIdle + time.Second)
		equal(t, "clients after the idle time", len(n.sharedClients()), 0)
		n.visit("d")
		n.Kill()
		equal(t, "clients after the stop", len(n.sharedClients()), 0)
	})
}

func TestIdleClientEndsWithItsRights(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		g.channel(g.as("everywhere")).queue("work")
		g.visit("a", plainLogin("cook", cookPassword))
		g.visit("b", g.as("cook"))
		equal(t, "clients", len(g.sharedClients()), 2)
		equal(t, "changing the password", admin.New(g.Connect(g.options...)).ChangePassword(t.Context(), "cook", cookPassword+" staple"), nil)
		time.Sleep(tickEvery)
		equal(t, "clients after that", len(g.sharedClients()), 1)
		g.Apply(strings.Replace(g.definition, cookGrant, orderGrant, 1), g.options...)
		time.Sleep(tickEvery)
		equal(t, "clients without the permission", len(g.sharedClients()), 0)
		g.Apply(g.definition, g.options...)
		g.visit("c", g.as("cook"))
	})
}

func TestIdleClientsHaveALimit(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		g.channel(g.as("cook")).queue("work")
		for i := range maxIdleClients + 2 {
			g.visit("m", g.as("cook", fmt.Sprint("role", i)))
		}
		equal(t, "clients", len(g.sharedClients()), maxIdleClients)
	})
}

func TestNoIdleClientStoresAMessageThatWasGivenUp(t *testing.T) {
	onOneWith(t, ", byte_limit: 1MiB", func(t *testing.T, n *node) {
		ch, gone := n.channel(), n.channel().confirms()
		ch.queue("work")
		large := strings.Repeat("x", 700<<10)
		n.visit(large)
		gone.publish("", "work", large)
		gone.on(0).expect(wire.ConnectionBlocked)
		equal(t, "breaking the connection", gone.Close(), nil)
		time.Sleep(orphanTime + 2*time.Second)
		ch.call(method{ID: wire.QueuePurge, Queue: "work"})
		time.Sleep(clientIdle)
		equal(t, "messages", ch.count("work"), 0)
	})
}

func TestIdleClientOutlivesALoad(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ctx, operator := t.Context(), admin.New(n.Connect())
		n.channel().queue("work")
		file := n.savedStores("amqp", "amqp-topology")
		n.visit("before")
		must(operator.SuspendCluster(ctx, "main"))
		open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(file)), nil }
		_, err := operator.LoadCluster(ctx, "main", admin.LoadRequest{Open: open, Replace: true})
		equal(t, "loading", errors.Join(err, operator.ResumeCluster(ctx, "main")), nil)
		n.visit("after")
		n.channel().has("work", "after")
	})
}
