package dataapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testtier"
)

// withSubjects gives the endpoints orders and bills of a definition their subjects.
func withSubjects(definition, ofOrders, ofBills string) string {
	return strings.NewReplacer(
		"store: orders, templates", fmt.Sprintf("store: orders, subjects: [%q], templates", ofOrders),
		"store: bills, templates", fmt.Sprintf("store: bills, subjects: [%q], templates", ofBills),
	).Replace(definition)
}

func TestSubjects(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	a := newAuthority(t)
	n := start(t, 1, a.secure)[0]
	asRoot := client.WithTLS(a.trusted(a.issue("root")))
	n.apply(withSubjects(shop(1), "orders.>", "bills.>")+grants(), asRoot)
	as := func(user string) visitor { return n.visit(a.trusted(a.issue(user))) }
	root, cook := as("root"), as("cook")
	const europe = "POST /v1/subjects/orders.eu.new/messages"

	root.do("PUT /v1/durables/new?subjects=orders.*.new", nil).has("created", "true", "endpoint", `"orders"`)
	root.do("PUT "+orders+"/durables/new", `{"subjects": ["orders.*.new"]}`).has("created", "false")
	root.ask("PUT "+orders+"/durables/new", `{"subjects": "orders.>"}`).refused(409, "MATCHER_MISMATCH", "")
	for body, why := range map[string]string{
		`{"subjects": []}`: "empty", `{"subjects": [7]}`: "string", `{"subjects": "orders.>.new"}`: "last part", `{}`: "subjects",
		`{"subjects": "*.eu.new"}`: "(orders, bills)",
	} {
		root.ask("PUT /v1/durables/wrong", body).refused(400, "INVALID_ARGUMENT", why)
	}
	root.ask("POST /v1/subjects/orders.*/messages", bodies("a")).refused(400, "INVALID_ARGUMENT", "orders.*")

	cook.do("POST /v1/subjects/orders.eu.old/messages", bodies("old")).has("store", `"orders"`)
	cook.with("Content-Type", bytesType).do(europe, "raw")
	keyed := cook.with("Idempotency-Key", "k")
	keyed.do(europe, bodies("a", "b")).has("duplicate", "false")
	keyed.do(europe, bodies("a", "b")).has("duplicate", "true")
	cook.do("POST "+orders+"/durables/new/receive", `{"max": 1}`).has("messages.0.body", `"raw"`, "messages.0.fields.subject", `"orders.eu.new"`)

	// The cook may not know the endpoint bills.
	hidden := cook.ask("POST /v1/subjects/bills.x/messages", bodies("a"))
	hidden.refused(404, "NO_SUCH_ENDPOINT", "bills.x")
	if missing := cook.ask("POST /v1/subjects/nowhere/messages", bodies("a")); missing.text != strings.ReplaceAll(hidden.text, "bills.x", "nowhere") {
		t.Errorf("a hidden subject gives %s, and a missing one %s", hidden.text, missing.text)
	}
	cook.ask("PUT /v1/durables/own?subjects=orders.>", nil).refused(403, "PERMISSION_DENIED", "create-durables")
	as("no-publish").ask(europe, bodies("a")).refused(403, "PERMISSION_DENIED", "publish")

	root.do(europe, bodies("before")).has("store", `"orders"`)
	n.apply(withSubjects(shop(1), "orders.us.>", "orders.eu.>")+grants(), asRoot)
	root.do(europe, bodies("a", "b")).has("store", `"bills"`)
	cook.ask(europe, bodies("a")).refused(404, "NO_SUCH_ENDPOINT", "orders.eu.new")
}
