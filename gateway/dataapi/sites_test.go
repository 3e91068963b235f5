package dataapi

import (
	"testing"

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
