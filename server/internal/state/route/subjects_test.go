package route

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
)

func TestEndpointOfSubjects(t *testing.T) {
	r, err := realm.Parse("", []byte(`realm: shop
clusters: [{name: main, services: [{name: a, server: s1}], stores: [{name: all}]}]
endpoints:
  - {name: plain, store: all}
  - {name: secret, store: all, subjects: ['orders.us.>', 'plans.>']}
  - {name: europe, store: all, subjects: ['orders.eu.*', 'orders.eu.*.>', 'orders.uk.*']}
security:
  users:
    - {name: admin, allow: [{may: [write-realm]}]}
    - {name: app, allow: [{may: [subscribe], endpoints: [europe, plain]}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	open := *r
	open.Endpoints = slices.Delete(slices.Clone(r.Endpoints), 1, 2)
	answer := func(r *realm.Realm, user, patterns string) string {
		e, err := endpointOf(r, access.Principal{Subject: realm.Subject{Name: user}}, strings.Fields(patterns))
		if err != nil {
			return fmt.Sprint(fault.Of(err).Reason, " ", err)
		}
		return "=" + e.Name
	}
	for _, tc := range []struct{ user, patterns, want string }{
		{"admin", "orders.eu.new", "=europe"},
		{"admin", "orders.eu.> orders.uk.new", "=europe"},
		{"admin", "plans.*", "=secret"},
		{"admin", "orders.*.new", "several endpoints (secret, europe)"},
		{"admin", "orders.eu.new plans.a", "several endpoints (secret, europe)"},
		{"admin", "orders.uk.>", `has all of "orders.uk.>"; endpoint europe has only`},
		{"admin", "orders.uk.a other", `has all of "other"`},
		{"admin", "orders", "NO_SUCH_ENDPOINT"},
		{"admin", "orders..new", "INVALID_ARGUMENT"},
		{"admin", "", "INVALID_ARGUMENT"},
		{"admin", strings.Repeat("plans.a ", 65), "INVALID_ARGUMENT"},
		{"app", "orders.eu.>", "=europe"},
		{"app", "plans.a", "NO_SUCH_ENDPOINT"},
		{"app", "orders.*.new", "NO_SUCH_ENDPOINT"},
		{"app", ">", "NO_SUCH_ENDPOINT"},
		{"stranger", "orders.eu.new", "NO_SUCH_ENDPOINT"},
	} {
		got := answer(r, tc.user, tc.patterns)
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s asks for %s: %s; want %s", tc.user, tc.patterns, got, tc.want)
		}
		if without := answer(&open, tc.user, tc.patterns); tc.user != "admin" && got != without {
			t.Errorf("%s learns of a hidden endpoint by %s: %s; without it: %s", tc.user, tc.patterns, got, without)
		}
	}
	// A subject in the place of an endpoint leads to advice, but only for users who know the endpoint.
	for user, knows := range map[string]bool{"admin": true, "app": false, "": false} {
		advice := suggestEndpoint(&catalog.View{Realm: r}, access.Principal{Subject: realm.Subject{Name: user}}, "orders.us.new")
		if strings.Contains(advice, `a subject of endpoint "secret"`) != knows || !knows && advice != "" {
			t.Errorf("user %q gets the advice %q", user, advice)
		}
	}
}
