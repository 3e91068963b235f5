//go:build integration

package vhost

import (
	"context"
	"net"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/inproc"
)

const oneHost = `realm: shop
clusters: [{name: main, durability: async, services: [{name: main-1, server: s1}]}]
amqp: {vhosts: [{name: /, cluster: main}]}
`

// idleGateway serves no client, so the hosts of a test are the only ones.
type idleGateway struct{ *inproc.Host }

func (idleGateway) Serve(net.Conn) {}
func (idleGateway) Stop()          {}

// keeper returns a client that may move dead letters.
func (d idleGateway) keeper(n *apitest.Node) *client.Client {
	dial := func(context.Context, string) (net.Conn, error) {
		return d.DialLean(d.Keeper(inproc.VirtualHost{Name: "/"})), nil
	}
	c := apitest.Must(client.Connect(n.T.Context(), d.Address(), client.WithProxy(client.ProxyAlways), client.WithDialer(dial)))
	n.T.Cleanup(func() { _ = c.Close(n.T.Context()) }) // that context has ended
	return c
}

// A declaration takes effect, but its gateway does not learn that. Another gateway deletes the queue before the first one tries again.
func TestDeclarationWithUnknownOutcome(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		n := apitest.InMemory(t, 1)[0]
		n.Config.ListenAMQP = n.Reserve()
		var gateway idleGateway
		n.Open(server.Network{AMQP: func(host *inproc.Host) inproc.ConnGateway {
			gateway.Host = host
			return gateway
		}})
		n.AwaitReady()
		n.Apply(oneHost)
		open := func(keeps bool) *Host {
			o := Options{Name: "/", Logger: n.Logger(), JoinGroup: keeps}
			o.Messages, o.Topology, o.Letters = realm.VirtualHost{Name: "/"}.Stores()
			h := apitest.Must(Open(t.Context(), gateway.keeper(n), o))
			t.Cleanup(h.Close)
			return h
		}
		// The test holds up the changes of h, so only the other gateway may be the sweeper.
		other, h, lost := open(true), open(false), false
		h.changes.Lock()
		h.changes.commit = func(changes topology.Changes, version client.Version) error {
			err := h.commit(changes, version)
			var q *topology.Queue
			if h.View(func(t *topology.Topology) { q = t.Queue("work") }); q == nil || lost {
				return err
			}
			lost = true
			apitest.Must(other.DeleteQueue(t.Context(), "work", 0, false, false))
			apitest.Eventually(t, "the sweeper forgets the queue", func() (gone bool) {
				other.View(func(t *topology.Topology) { gone = t.QueueByID(q.ID) == nil })
				return gone
			})
			return client.ErrOutcomeUnknown
		}
		h.changes.Unlock()
		q, _, err := h.DeclareQueue(topology.Declaration{Name: "work"})
		if err != nil || !lost {
			t.Fatalf("the declaration ends with %v; its outcome was lost: %v", err, lost)
		}
		if _, err := h.c.Admin().Durable(t.Context(), h.Messages, q.DurableName()); err != nil {
			t.Errorf("the queue has no durable: %v", err)
		}
	})
}
