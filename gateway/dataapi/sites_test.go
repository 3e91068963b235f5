//go:build integration

package dataapi

import (
	"testing"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

func TestClientKnowsALaterPromotion(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClientKnowsALaterPromotion)
}

func testClientKnowsALaterPromotion(t *testing.T) {
	core := ""
	n := start(t, 2, func(c *server.Config) {
		if core == "" {
			core = c.Name + "=" + c.ListenPeer
		}
		c.Core = core
	})[0]
	n.Apply(`realm: shop
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters:
  - {name: main, sites: [east, west], stores: [{name: orders, endpoint: true, retention: {messages: 10}}]}
`)
	v := n.visit(nil)
	const messages = " /v1/endpoints/orders/messages"
	v.With(promotionHeader, "2").Ask("POST"+messages, bodies("stale")).Refused(503, "NO_LEADER", "other site")
	v.With(promotionHeader, "two").Ask("POST"+messages, bodies("wrong")).Refused(400, "INVALID_ARGUMENT", promotionHeader)
	v.With(promotionHeader, "0").Do("POST"+messages, bodies("a"))
	if r := v.Do("GET"+messages, nil).Has("messages.#", "1"); r.Header.Get(promotionHeader) != "0" {
		t.Errorf("the answer has the headers %v", r.Header)
	}
}

// Realm shop expects its server s2 at the address of a server that has founded a realm of its own.
func TestSecondRealmSendsClientsOn(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSecondRealmSendsClientsOn)
}

func testSecondRealmSendsClientsOn(t *testing.T) {
	prepared := apitest.InMemory(t, 4)
	east, west, second := &prepared[0].Config, &prepared[1].Config, &prepared[2].Config
	east.Core, second.Name, second.Core = "s1="+east.ListenPeer, "s2", "s2="+second.ListenPeer
	west.Core = east.Core
	nodes := open(prepared[:3], nil)
	nodes[0].AwaitReady()
	nodes[1].AwaitReady()
	nodes[2].AwaitReady()
	v := nodes[2].visit(nil)
	const publish = "POST /v1/endpoints/orders/messages"
	v.Ask(publish, bodies("a")).Refused(503, "REALM_FORMING", "no realm definition")

	const store = "stores: [{name: orders, endpoint: true, retention: {messages: 10}}]"
	nodes[2].Apply("realm: shop\nclusters: [{name: main, services: [{name: a, server: s2}], " + store + "}]")
	nodes[0].Apply("realm: shop\nsites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]\n" +
		"clusters: [{name: main, sites: [east, west], " + store + "}]")
	nodes[1].Kill()
	open(prepared[3:], func(c *server.Config) {
		c.Name, c.Data, c.Core, c.AdvertisePeer = "s2", west.Data, west.Core, second.ListenPeer
	})
	eventually(t, "the realms have met", nodes[2].api.host.MayBeSecond)
	v.With(promotionHeader, "0").Ask(publish, bodies("b")).Refused(503, "NO_LEADER", "second realm")
	v.Ask("POST /v1/endpoints/bills/messages?timeout=1s", bodies("c")).Refused(503, "NO_LEADER", "second realm")
	v.Do(publish, bodies("the word of another realm stops no server"))
	nodes[0].visit(nil).With(promotionHeader, "0").Do(publish, bodies("b"))
}
