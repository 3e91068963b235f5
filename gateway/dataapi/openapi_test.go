//go:build integration

package dataapi

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/gateway/openapi/openapitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

// contract is the OpenAPI document. Visitors compare their requests and answers with it.
var contract = sync.OnceValue(func() *openapitest.Contract { return must(openapitest.Parse(must(describe()))) })

func TestEveryRouteKeepsToTheDocument(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEveryRouteKeepsToTheDocument)
}

func testEveryRouteKeepsToTheDocument(t *testing.T) { useEveryRoute(t, start(t, 1, nil)[0]) }

// The second server hosts no service, and is not a core server.
func TestOutsiderAnswersEveryRoute(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		useEveryRoute(t, start(t, 2, func(c *server.Config) { c.Core, _, _ = strings.Cut(c.Core, ",") })[1])
	})
}

func useEveryRoute(t *testing.T, n *node) {
	n.Apply(withSubjects(shop(1), "orders.>", "bills.>"))
	v := n.visit(nil)
	use := func(r apitest.Answer) apitest.Answer {
		t.Helper()
		if r.Status != http.StatusOK {
			t.Fatalf("%s: %d %.1000s", r.Request, r.Status, r.Text)
		}
		return r
	}
	if use(v.Ask("GET /v1/openapi.json", nil)).Text != string(must(describe()))+"\n" {
		t.Error("the server has another document")
	}

	use(v.Ask("PUT "+orders+"/durables/audit", `{"kind": "shared", "matcher": {"table": 7}, "from": "earliest"}`))
	use(v.Ask("PATCH "+orders+"/durables/audit", `{"matcher": {"table": [7, 8]}, "rules": {"priorities": 3, "backoff": ["1s"]}}`))
	use(v.Ask("DELETE "+orders+"/durables/audit", nil))
	use(v.Ask("POST "+orders+"/messages", `{"if_last": 0, "messages": [
		{"key": "k", "ttl": "1h", "deliver_at": "2020-01-01T00:00:00Z", "fields": {"b": {"_bytes": "AA=="}}, "headers": {"h": "v"}, "body_base64": "/w=="}]}`))
	use(v.With("Content-Type", bytesType).Ask("POST "+orders+"/messages?key=k2&ttl=1h", "bytes"))
	use(v.Ask("GET "+orders+"/messages?limit=1&fields=text", nil))
	taken := take(v, 2)
	use(v.Ask("POST "+kitchen+"/settle", object{"extend": []string{taken[0].Receipt}, "ack": []string{taken[1].Receipt}, "nack": []string{}, "lease": "1h"}))
	use(v.Ask("POST /v1/transactions", object{"ack": []string{taken[0].Receipt}, "expect_last": []object{{"endpoint": "orders", "id": taken[1].ID}}}))
	use(v.Ask("POST "+kitchen+"/receive", `{"wait": "0s", "ack": []}`))

	asking := v.Later("POST "+orders+"/requests", `{"message": {"body": "price?"}}`)
	use(v.Ask("POST "+orders+"/replies", object{"receipt": take(v, 1)[0].Receipt, "message": object{"body": 9}}))
	use(<-asking)

	use(v.Ask("PUT /v1/durables/europe", `{"subjects": ["orders.eu.>", "orders.uk.*"], "matcher": {"table": 7}}`))
	use(v.Ask("PUT "+orders+"/durables/new?subjects=orders.*.new", nil))
	asking = v.Later("POST /v1/subjects/orders.eu.price/requests", `{"message": {}}`)
	use(v.Ask("POST "+orders+"/replies", object{"receipt": take(v, 1)[0].Receipt, "message": object{}}))
	use(<-asking)
	use(v.Ask("POST /v1/subjects/orders.eu.new/messages", bodies("pizza")))
	use(v.Ask("POST /v1/subjects/orders.eu.new/publishes", several(keyed("1", "pizza"), bodies("soup"))))
	use(v.Ask("POST "+orders+"/publishes", several(keyed("1", "salad"), bodies("soup"))))

	tag := use(v.Ask("PUT "+seats+"/keys/12A", `{"body": "Ada", "ttl": "1h"}`)).Header.Get("ETag")
	use(v.Ask("GET "+seats+"/keys/12A", nil))
	use(v.With("Accept", bytesType).Ask("GET "+seats+"/keys/12A", nil))
	if r := v.With("If-None-Match", tag).Ask("GET "+seats+"/keys/12A", nil); r.Status != http.StatusNotModified {
		t.Errorf("with the ETag: %d %s", r.Status, r.Text)
	}
	use(v.Ask("GET "+seats+"/keys", nil))
	use(v.Ask("DELETE "+seats+"/keys/12A", nil))
	watching := must(v.Open(v.Prepare("GET "+seats+"/watch?prefix=12", nil)))
	defer func() { _ = watching.Body.Close() }() // it never ends
	n.Served.Store(must(contract().Check(watching, nil)), true)

	for _, route := range routes {
		if _, ok := n.Served.Load(route.name); !ok {
			t.Errorf("no answer of %s was compared with the OpenAPI document; use the route in this test", route.pattern)
		}
	}
}
