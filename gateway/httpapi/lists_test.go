//go:build integration

package httpapi

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
)

// The answers that the console asks for all the time do not grow with the stores, nor do the pages of its lists.
func TestAnswersForTheConsoleStaySmall(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testAnswersForTheConsoleStaySmall)
}

func testAnswersForTheConsoleStaySmall(t *testing.T) {
	var stores, endpoints strings.Builder
	for i := range 300 {
		fmt.Fprintf(&stores, "      - {name: s%03d, durables: [{name: d, type: shared}]}\n", i)
		fmt.Fprintf(&endpoints, "  - {name: e%03d, store: s%03d}\n", i, i)
	}
	_, v := single(t, strings.Replace(shop(1), "endpoints:\n", stores.String()+"endpoints:\n"+endpoints.String(), 1))
	v.Do("POST /endpoints/e123/messages", `{"messages": [{"body": "a"}, {"body": "b"}]}`)
	for request, want := range map[string][]string{
		"/session?endpoints=false": {"revision", "1", "may.browse", "[]"},
		"/status?brief=true":       {"clusters.0.store_count", "303", "clusters.0.stores", "[]"},
		"/stats?sum=true":          {"clusters.0.stores.#", "1", "clusters.0.stores.0.pending", "2", "clusters.0.stores.0.published", "2"},
		"/health":                  {"notices.#", "1", "notices.0.store", `"s123"`},
		"/stores?sort=-pending&limit=2&rates=true": {"total", "303", "stores.0.name", `"s123"`, "stores.1.name", `"failed"`},
		"/stores?search=S29&offset=9":              {"total", "10", "stores.0.name", `"s299"`},
		"/endpoints?sort=-name&offset=1&limit=2":   {"total", "301", "endpoints.#", "2", "endpoints.0.store", `"s299"`},
		"/stores?endpoint=e007":                    {"total", "1", "stores.0.name", `"s007"`},
		"/durables?sort=-pending&limit=2":          {"total", "301", "durables.0.store", `"s123"`, "durables.1.store", `"s000"`},
	} {
		if r := v.Do("GET "+request, nil).Has(want...); len(r.Text) > 2000 {
			t.Errorf("%s has %d bytes", request, len(r.Text))
		}
	}
	v.Do("GET /stores", nil).Has("stores.#", "303")
	v.Do("GET /session", nil).Has("may.browse.#", "301")
	if r := v.Do("GET /status?brief=true", nil); r.At("servers.0.process.memory_bytes") == "" {
		t.Errorf("the status lacks the memory: %s", r.Text)
	}
	v.Do("GET /history?store=s123&durable=d&since=1h", nil).Has("step", "10000000000")
	v.Ask("GET /history?store=none", nil).Refused(404, "NO_SUCH_STORE", "none")
	v.Ask("GET /history?durable=d", nil).Refused(400, "INVALID_ARGUMENT", "store")
}

func TestEndpointsWithSubjectsAndDurables(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEndpointsWithSubjectsAndDurables)
}

func testEndpointsWithSubjectsAndDurables(t *testing.T) {
	n, v := single(t, shop(1)+"  - {name: eu, store: orders, subjects: [sales.eu.>], default_durable: kitchen, durables: d.1}\n  - {name: rest, store: failed}\n")
	c := n.Connect()
	for i := range maxReached + 1 {
		must(c.Subscribe(t.Context(), "orders", client.Durable(fmt.Sprint("d.", i)), client.Match(`{"n":1}`)))
	}
	v.Do("GET /endpoints", nil).Has("total", "3",
		"endpoints.0.name", `"eu"`, "endpoints.0.subjects.0", `"sales.eu.\u003e"`, "endpoints.0.confined", "true", "endpoints.0.durable_count", "2",
		"endpoints.0.durables.0.matcher", `"{\"n\":1}"`, "endpoints.0.durables.1.name", `"kitchen"`, "endpoints.0.durables.1.type", `"shared"`,
		"endpoints.1.durable_count", "12", "endpoints.1.durables.#", "10", "endpoints.1.subjects", "[]", "endpoints.2.durables", "[]")
	for search, want := range map[string]string{"sales.eu.de.new": "1", "sales.us.new": "0", "SALES": "1", "orders": "2", "fail": "1"} {
		v.Do("GET /endpoints?search="+search, nil).Has("total", want)
	}
	v.Ask("GET /endpoints?sort=pending", nil).Refused(400, "INVALID_ARGUMENT", "name, store")
}

func TestRatesOfDurables(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRatesOfDurables)
}

func testRatesOfDurables(t *testing.T) {
	n, v := single(t, strings.Replace(shop(1), "durables: [", "durables: [{name: audit, type: standard}, ", 1))
	s := must(n.Connect().Subscribe(t.Context(), "orders", client.Durable("kitchen")))
	v.Do("GET /durables?rates=true", nil).Has("durables.0.rates", "") // there is nothing to compare with yet
	v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": "a"}, {"body": "b"}]}`)
	must(0, must(s.Receive(t.Context())).Ack())
	must(s.Receive(t.Context()))
	time.Sleep(2 * ratesLeast)
	v.Do("GET /stores?rates=true", nil) // its counters lack the durables, so they must not replace the others
	for _, request := range []string{"GET /durables?sort=-delivered", "GET /durables?sort=-acknowledged"} {
		r := v.Do(request, nil).Has("durables.0.name", `"kitchen"`, "durables.1.rates.delivered", "0")
		rate := func(key string) float64 { return must(strconv.ParseFloat(r.At("durables.0.rates."+key), 64)) }
		if rate("acknowledged") <= 0 || rate("delivered") != 2*rate("acknowledged") {
			t.Errorf("%s: two were delivered and one was acknowledged: %s", request, r.Text)
		}
	}
	v.Do("GET /durables", nil).Has("durables.1.rates", "")
}

func TestUsersWithTheirGrants(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUsersWithTheirGrants)
}

func testUsersWithTheirGrants(t *testing.T) {
	a := apitest.NewAuthority(t)
	v := start(t, 1, a.Secure)[0].visit(a.Trusted(a.Issue("root")))
	v.Do("POST /realm/apply", object{"document": shop(1) + `security:
  roles: {name: cooks, allow: [` + strings.Repeat("{may: [subscribe, browse], stores: orders}, ", maxGrants) + `{may: read-realm}]}
  users:
    - {name: root, allow: {may: write-realm}}
    - {name: ann, roles: cooks, allow: {may: publish, endpoints: orders}}
`})
	v.Do("GET /users", nil).Has("secured", "true", "total", "2", "users.0.name", `"ann"`, "users.0.grant_count", "22", "users.0.allow.#", "20",
		"users.0.allow.0.endpoints", `["orders"]`, "users.0.allow.0.role", "", "users.0.allow.1.role", `"cooks"`, "users.0.allow.1.may", `["subscribe","browse"]`,
		"users.1.roles", "[]")
	v.Do("GET /users?search=COOK", nil).Has("total", "1", "users.0.name", `"ann"`)
	v.Do("GET /users?offset=1", nil).Has("total", "2", "users.0.name", `"root"`)
}
