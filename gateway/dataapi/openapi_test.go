package dataapi

import (
	"net/http"
	"sync"
	"testing"

	"github.com/perdure/perdure/gateway/openapi/openapitest"
)

// contract is the OpenAPI document. Visitors compare their requests and answers with it.
var contract = sync.OnceValue(func() *openapitest.Contract { return must(openapitest.Parse(must(describe()))) })

func TestEveryRouteKeepsToTheDocument(t *testing.T) {
	t.Parallel()
	n := start(t, 1, nil)[0]
	n.apply(withSubjects(shop(1), "orders.>", "bills.>"))
	v := n.visit(nil)
	served := map[string]bool{}
	use := func(r result) result {
		t.Helper()
		if served[r.route] = true; r.status != http.StatusOK {
			t.Fatalf("%s: %d %.1000s", r.request, r.status, r.text)
		}
		return r
	}
	plain := v.prepare("GET /v1/openapi.json", nil)
	plain.URL.RawQuery = ""
	if use(v.send(plain)).text != string(must(describe()))+"\n" {
		t.Error("the server has another document")
	}

	use(v.ask("PUT "+orders+"/durables/audit", `{"kind": "shared", "matcher": {"table": 7}, "from": "earliest"}`))
	use(v.ask("DELETE "+orders+"/durables/audit", nil))
	use(v.ask("POST "+orders+"/messages", `{"if_last": 0, "messages": [
		{"key": "k", "ttl": "1h", "deliver_at": "2020-01-01T00:00:00Z", "fields": {"b": {"_bytes": "AA=="}}, "headers": {"h": "v"}, "body_base64": "/w=="}]}`))
	use(v.with("Content-Type", bytesType).ask("POST "+orders+"/messages?key=k2&ttl=1h", "bytes"))
	use(v.ask("GET "+orders+"/messages?limit=1&fields=text", nil))
	taken := v.take(2)
	use(v.ask("POST "+kitchen+"/settle", object{"extend": []string{taken[0].Receipt}, "ack": []string{taken[1].Receipt}, "nack": []string{}, "lease": "1h"}))
	use(v.ask("POST /v1/transactions", object{"ack": []string{taken[0].Receipt}, "expect_last": []object{{"endpoint": "orders", "id": taken[1].ID}}}))
	use(v.ask("POST "+kitchen+"/receive", `{"wait": "0s", "ack": []}`))

	asking := v.later("POST "+orders+"/requests", `{"message": {"body": "price?"}}`)
	use(v.ask("POST "+orders+"/replies", object{"receipt": v.take(1)[0].Receipt, "message": object{"body": 9}}))
	use(<-asking)

	use(v.ask("PUT /v1/durables/europe", `{"subjects": ["orders.eu.>", "orders.uk.*"], "matcher": {"table": 7}}`))
	use(v.ask("PUT "+orders+"/durables/new?subjects=orders.*.new", nil))
	use(v.ask("POST /v1/subjects/orders.eu.new/messages", bodies("pizza")))

	tag := use(v.ask("PUT "+seats+"/keys/12A", `{"body": "Ada", "ttl": "1h"}`)).header.Get("ETag")
	use(v.ask("GET "+seats+"/keys/12A", nil))
	use(v.with("Accept", bytesType).ask("GET "+seats+"/keys/12A", nil))
	if r := v.with("If-None-Match", tag).ask("GET "+seats+"/keys/12A", nil); r.status != http.StatusNotModified {
		t.Errorf("with the ETag: %d %s", r.status, r.text)
	}
	use(v.ask("GET "+seats+"/keys", nil))
	use(v.ask("DELETE "+seats+"/keys/12A", nil))
	watching := must(v.client.Do(v.prepare("GET "+seats+"/watch?prefix=12", nil)))
	defer func() { _ = watching.Body.Close() }() // it never ends
	served[must(contract().Check(watching, nil))] = true

	for _, route := range routes {
		if !served[route.name] {
			t.Errorf("no answer of %s was compared with the OpenAPI document; use the route in this test", route.pattern)
		}
	}
}
