//go:build integration

package httpapi

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/meter"
)

func TestWrongRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWrongRequestsChangeNothing)
}

func testWrongRequestsChangeNothing(t *testing.T) {
	_, v := single(t, shop(1))
	v.Do("POST /endpoints/orders/messages", "\xff\xfe"+strings.Join(strings.Split(`{"messages":[{"body":"UTF-16"}]}`, ""), "\x00")+"\x00")
	const purge = "POST /stores/orders/purge"
	for _, c := range []struct{ request, body, says string }{
		{purge, `{"untilid": 1}`, `did you mean \"until_id\"`},
		{purge + "?dry_run=true", "", "no parameter"},
		{"POST /stores/orders/durables/kitchen/purge", `{"ids": [1]}`, "no parameter"},
		{"POST /stores/orders/durables/kitchen/messages/purge", `{}`, "needs the parameter ids"},
		{"POST /stores/orders/durables/kitchen/messages/purge", `{"ids": []}`, "empty"},
		{"POST /stores/orders/durables/kitchen/messages/purge", `{"ids": [1], "lineage": ""}`, "not a lineage"},
		{purge, `{"until_id": 0}`, "ids begin with 1"},
		{purge, `{"until_id": ""}`, "ids begin with 1"},
		{purge, `{"until_id": 1e3}`, "ids begin with 1"},
		{purge, `{"until_id": 1, "until_id": 2}`, "twice"},
		{purge + "?until_id=1", `{"until_id": 2}`, "twice"},
		{purge + "?until_id=%zz", "", "percent-encode"},
		{purge, `{"until_id": 1`, "at byte"},
		{purge, `{} {}`, "at byte"},
		{purge, `null`, "not a JSON object"},
		{purge + "?timeout=3m", "", "limit"},
		{"POST /stores/failed/dead-letters/purge", `{"ids": []}`, "empty"},
		{"POST /stores/failed/dead-letters/purge", `{"dry_run": "yes"}`, "neither true nor false"},
		{"POST /stores/orders/durables/kitchen/rewind", "", "either"},
		{"POST /clusters/main/lead", `{}`, "needs the parameter service"},
		{purge, `{"until_id": null}`, "is null"},
		{"POST /stores/failed/dead-letters/purge", `{"ids": null}`, "is null"},
		{"POST /endpoints/orders/messages", "{\"messages\": [{\"body\": \"gr\xf6\xdfer\"}]}", "UTF-8"},
		{"POST /endpoints/orders/messages", `{"messages": [{"fields": "{},\"key\":\"k\""}]}`, "fields is not"},
		{"POST /endpoints/orders/messages", `{"messages": [{"body": "gr", "truncated": true}]}`, "max_body"},
		{"POST /endpoints/orders/messages", `{"messages": [` + strings.Repeat("{},", httpjson.MaxLimit) + `{}]}`, "more than 1000"},
		{"POST /endpoints/orders/messages", `{"messages": [{"fields": {"_id": 1}}]}`, "published as a body"},
		{"POST /endpoints/orders/messages", `{"messages": [{"order": 7}]}`, "published as a body"},
		{"POST /endpoints/orders/messages", `{"messages": [{"headers": {"n": [7]}}]}`, "text in quotes"},
		{"GET /clients?limit=1001", "", "1 to 1000"},
		{"GET /stores/orders/durables?sort=size", "", "pending"},
		{"GET /realm/revisions/0", "", "begin with 1"},
		{"POST /log-levels", "", "either"},
		{"POST /session", `{"user": "admin", "password": "secret"}`, "no section security"},
		{"POST /session?password=secret", "", "no query"},
	} {
		v.Ask(c.request, c.body).Refused(400, "INVALID_ARGUMENT", c.says)
	}
	v.Ask("POST /clusters/_/suspend", nil).Refused(400, "INVALID_NAME", "empty")
	v.Ask("GET /stores/orders/purge", nil).Refused(405, "INVALID_ARGUMENT", "POST")
	v.Ask("GET /store", nil).Refused(404, "NO_SUCH_PATH", "/store")
	v.Do("GET /endpoints/orders/messages", nil).Has("messages.#", "1", "messages.0.body", `"UTF-16"`)

	const anyJSON = `{"_id": [1, null, "<"]}`
	v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": `+anyJSON+`}]}`)
	v.Do("GET /endpoints/orders/messages", nil).Has("messages.1.body_bytes", fmt.Sprint(len(anyJSON)))
	v.Do("POST /realm/plan", map[string]any{"document": "realm: shop\nclusters: [{name: other, stores: [{name: a, endpoint: true}]}]"})
}

// Callers who do not finish their requests take all slots. Probes and the login page still answer, and an operator gets the slot of the first.
func TestProbesAnswerUnderLoad(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testProbesAnswerUnderLoad)
}

func testProbesAnswerUnderLoad(t *testing.T) {
	n, v := single(t, shop(1))
	var slow []net.Conn
	eventually(t, "all slots are free", func() bool { return n.places() == 0 })
	_, most := n.api.server.Meter().Places(meter.Administers)
	for range most {
		c := must(n.Dial(t.Context(), n.OpsAddr()))
		defer c.Close()
		must(fmt.Fprintf(c, "POST %s/realm/plan HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{", prefix))
		slow = append(slow, c)
		time.Sleep(time.Millisecond)
	}
	eventually(t, "all slots are taken", func() bool { return n.places() == most })
	for _, path := range []string{"/livez", "/readyz", "/metrics", "/", prefix + "/session"} {
		eventually(t, path+" answers", func() bool { return v.Raw("GET "+path, nil).Status == http.StatusOK })
	}
	v.Do("GET /status", nil)
	if ended := must(http.ReadResponse(bufio.NewReader(slow[0]), nil)); ended.Body.Close() != nil || ended.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("the slowest caller got %s", ended.Status)
	}
	for _, c := range slow {
		_ = c.Close() // the server may have closed it
	}
	eventually(t, "all slots are free again", func() bool { return n.places() == 0 })
	n.api.server.Meter().SetPlaces(meter.Administers, 0)
	v.Ask("GET /status", nil).Refused(503, "OVERLOADED", "limit").Has("error.retryable", "true")
}
