package dataapi

import (
	"testing"

	"github.com/perdure/perdure/server"
)

func TestClientKnowsALaterPromotion(t *testing.T) {
	t.Parallel()
	core := ""
	n := start(t, 2, func(c *server.Config) {
		if core == "" {
			core = c.Name + "=" + c.ListenPeer
		}
		c.Core = core
	})[0]
	n.apply(`realm: shop
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters:
  - {name: main, sites: [east, west], stores: [{name: orders, endpoint: true, retention: {messages: 10}}]}
`)
	v := n.visit(nil)
	const messages = " /v1/endpoints/orders/messages"
	v.with(promotionHeader, "2").ask("POST"+messages, bodies("stale")).refused(503, "NO_LEADER", "other site")
	v.with(promotionHeader, "two").ask("POST"+messages, bodies("wrong")).refused(400, "INVALID_ARGUMENT", promotionHeader)
	v.with(promotionHeader, "0").do("POST"+messages, bodies("a"))
	if r := v.do("GET"+messages, nil).has("messages.#", "1"); r.header.Get(promotionHeader) != "0" {
		t.Errorf("the answer has the headers %v", r.header)
	}
}
