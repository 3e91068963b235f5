//go:build integration

package httpapi

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
)

func TestPathsAndHeadersKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPathsAndHeadersKeepTheirMeaning)
}

func testPathsAndHeadersKeepTheirMeaning(t *testing.T) {
	n := start(t, 1, nil)[0]
	n.Apply("realm: shop\nclusters: [{name: main, services: [{name: m1, server: s1}], stores: [{name: orders}]}]\n" +
		"endpoints: [{name: orders, store: orders, templates: [ftl.shared.template]}]")
	admin, v := admin.New(n.Connect()), n.visit(nil)
	for _, name := range []string{"work", "x/../work", "/"} {
		must(admin.EnsureDurable(t.Context(), "orders", name, client.Shared()))
	}
	const durables, work = "/stores/orders/durables/", "/stores/orders/durables/work"
	v.Do("GET "+durables+"%2F", nil).Has("name", `"/"`)
	v.Do("DELETE /~"+durables+"_x~2F..~2Fwork", nil)
	v.Ask("DELETE "+durables+"x/../work", nil).Refused(400, "INVALID_ARGUMENT", "empty part")
	v.With("X-Original-URI", "/ops"+prefix+durables+"x%2F..%2Fwork").Ask("DELETE "+work, nil).Refused(400, "INVALID_ARGUMENT", "a proxy has changed")

	v.With("If-Match", `"7"`).Ask("DELETE "+work, nil).Refused(412, "CONFLICT", "ETag")
	v.With("If-None-Match", "*").Ask("POST /backups", nil).Refused(400, "INVALID_ARGUMENT", "If-None-Match")
	keyed := v.With("Idempotency-Key", "k")
	keyed.Do("POST "+work+"/purge", nil) // some programs send a key with every change
	keyed.Do("POST "+work+"/pause", nil)
	keyed.Do("GET "+work, nil)
	v.With("Accept", "application/json, application/x-ndjson;q=0").Do("POST /clusters/main/suspend", nil).Has("recalled", "0")
}
