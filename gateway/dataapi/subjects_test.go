//go:build integration

package dataapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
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
	testnet.Bubble(t, testSubjects)
}

func testSubjects(t *testing.T) {
	a := apitest.NewAuthority(t)
	n := start(t, 1, a.Secure)[0]
	asRoot := client.WithTLS(a.Trusted(a.Issue("root")))
	n.Apply(withSubjects(shop(1), "orders.>", "bills.>")+grants(), asRoot)
	as := func(user string) visitor { return n.visit(a.Trusted(a.Issue(user))) }
	root, cook := as("root"), as("cook")
	const europe = "POST /v1/subjects/orders.eu.new/messages"

	root.Do("PUT /v1/durables/new?subjects=orders.*.new", nil).Has("created", "true", "endpoint", `"orders"`)
	root.Do("PUT "+orders+"/durables/new", `{"subjects": ["orders.*.new"]}`).Has("created", "false")
	root.Ask("PUT "+orders+"/durables/new", `{"subjects": "orders.>"}`).Refused(409, "MATCHER_MISMATCH", "")
	for body, why := range map[string]string{
		`{"subjects": []}`: "empty", `{"subjects": [7]}`: "string", `{"subjects": "orders.>.new"}`: "last part", `{}`: "subjects",
		`{"subjects": "*.eu.new"}`: "(orders, bills)",
	} {
		root.Ask("PUT /v1/durables/wrong", body).Refused(400, "INVALID_ARGUMENT", why)
	}
	root.Ask("POST /v1/subjects/orders.*/messages", bodies("a")).Refused(400, "INVALID_ARGUMENT", "orders.*")

	cook.Do("POST /v1/subjects/orders.eu.old/messages", bodies("old")).Has("store", `"orders"`)
	cook.With("Content-Type", bytesType).Do(europe, "raw")
	keyed := cook.With("Idempotency-Key", "k")
	keyed.Do(europe, bodies("a", "b")).Has("duplicate", "false")
	keyed.Do(europe, bodies("a", "b")).Has("duplicate", "true")
	cook.Do("POST "+orders+"/durables/new/receive", `{"max": 1}`).Has("messages.0.body", `"raw"`, "messages.0.fields.subject", `"orders.eu.new"`)

	// The cook may not know the endpoint bills.
	hidden := cook.Ask("POST /v1/subjects/bills.x/messages", bodies("a"))
	hidden.Refused(404, "NO_SUCH_ENDPOINT", "bills.x")
	if missing := cook.Ask("POST /v1/subjects/nowhere/messages", bodies("a")); missing.Text != strings.ReplaceAll(hidden.Text, "bills.x", "nowhere") {
		t.Errorf("a hidden subject gives %s, and a missing one %s", hidden.Text, missing.Text)
	}
	cook.Ask("PUT /v1/durables/own?subjects=orders.>", nil).Refused(403, "PERMISSION_DENIED", "create-durables")
	as("no-publish").Ask(europe, bodies("a")).Refused(403, "PERMISSION_DENIED", "publish")

	root.Do(europe, bodies("before")).Has("store", `"orders"`)
	n.Apply(withSubjects(shop(1), "orders.us.>", "orders.eu.>")+grants(), asRoot)
	root.Do(europe, bodies("a", "b")).Has("store", `"bills"`)
	cook.Ask(europe, bodies("a")).Refused(404, "NO_SUCH_ENDPOINT", "orders.eu.new")
}
