package httpapi

import (
	"fmt"
	"strings"
	"testing"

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
		"/status?brief=true":       {"clusters.0.store_count", "302", "clusters.0.stores", "[]"},
		"/stats?sum=true":          {"clusters.0.stores.#", "1", "clusters.0.stores.0.pending", "2", "clusters.0.stores.0.published", "2"},
		"/health":                  {"notices.#", "1", "notices.0.store", `"s123"`},
		"/stores?sort=-pending&limit=2&rates=true": {"total", "302", "stores.0.name", `"s123"`, "stores.1.name", `"failed"`},
		"/stores?search=S29&offset=9":              {"total", "10", "stores.0.name", `"s299"`},
		"/stores?endpoint=e007":                    {"total", "1", "stores.0.name", `"s007"`},
		"/durables?sort=-pending&limit=2":          {"total", "301", "durables.0.store", `"s123"`, "durables.1.store", `"s000"`},
	} {
		if r := v.Do("GET "+request, nil).Has(want...); len(r.Text) > 2000 {
			t.Errorf("%s has %d bytes", request, len(r.Text))
		}
	}
	v.Do("GET /stores", nil).Has("stores.#", "302")
	v.Do("GET /session", nil).Has("may.browse.#", "301")
	if r := v.Do("GET /status?brief=true", nil); r.At("servers.0.process.memory_bytes") == "" {
		t.Errorf("the status lacks the memory: %s", r.Text)
	}
	v.Do("GET /history?store=s123&durable=d&since=1h", nil).Has("step", "10000000000")
	v.Ask("GET /history?store=none", nil).Refused(404, "NO_SUCH_STORE", "none")
	v.Ask("GET /history?durable=d", nil).Refused(400, "INVALID_ARGUMENT", "store")
}
