//go:build integration

package dataapi

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

func TestBadInputChangesNothing(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testBadInputChangesNothing)
}

func testBadInputChangesNothing(t *testing.T) {
	_, v := single(t)
	const publish, receive, put = "POST " + orders + "/messages", "POST " + kitchen + "/receive", "PUT " + seats + "/keys/k"
	many := `[{}` + strings.Repeat(`,{}`, 599) + `]`
	for _, c := range []struct {
		request, body, header string
		status                int
		reason, says          string
	}{
		{publish, ``, "", 400, "", "needs the parameter messages"},
		{publish, `hello`, "Content-Type: " + formType, 400, "", bytesType},
		{publish, `{"messages":[{}]}`, "Content-Type: text/plain", 415, "", jsonType},
		{publish, `'{messages:[{body:hello}]}'`, "", 400, "", "Windows"},
		{publish, `{"body":"hello"}`, "", 400, "", "it takes messages, delay"},
		{publish, `{"messages":[{"ttl":60}]}`, "", 400, "", "30s"},
		{publish, `{"messages":[{"key":17}]}`, "", 400, "", "entry 1: in "},
		{"POST " + orders + "/durables/a%20b/receive", ``, "", 404, "NO_SUCH_DURABLE", "PUT " + orders + "/durables/a%20b?kind=shared"},
		{publish, `{"messages":[]}`, "", 400, "", "empty"},
		{publish, `{"message":[{}]}`, "", 400, "", "messages"},
		{publish, `{"messages":[{},{"origin":"LAS"}]}`, "", 400, "", "entry 2"},
		{publish, `{"messages":[{}` + strings.Repeat(`,{}`, 1000) + `]}`, "", 400, "", "more than 1000"},
		{publish + "?delay=1s", `{"messages":[{"deliver_at":"2030-01-01T00:00:00Z"}]}`, "", 400, "", "remove one"},
		{publish + "?key=k", `{"messages":[{}]}`, "", 400, "", "no parameter"},
		{publish + "?ttl=0s", `x`, "Content-Type: " + bytesType, 400, "", "above 0"},
		{publish, `{"messages":[{}]}`, "Idempotency-Key: " + strings.Repeat("k", 257), 400, "", "257"},
		{"POST " + bills + "/messages", `{"messages":[{},{"body":"` + strings.Repeat("x", 2000) + `"}]}`, "", 413, "MESSAGE_TOO_LARGE", ""},
		{"POST " + bills + "/messages", strings.Repeat("x", 2000), "Content-Type: " + bytesType, 413, "", "1024"},
		{"POST /v1/endpoints/ordres/messages", `{"messages":[{}]}`, "", 404, "NO_SUCH_ENDPOINT", "ordres"},
		{"POST /v1/endpoints/_/messages", `{"messages":[{}]}`, "", 400, "INVALID_NAME", "endpoint"},
		{"POST /v1/endpoints//messages", `{"messages":[{}]}`, "", 400, "", "empty part"},
		{"PUT " + orders + "/messages", ``, "", 405, "", "POST, GET, HEAD"},
		{"GET /v1/status", ``, "", 404, "NO_SUCH_PATH", "docs/reference/routes.md"},
		{receive + "?max=0", ``, "", 400, "", "1 to 1000"},
		{receive + "?wait=2m", ``, "", 400, "", "limit"},
		{receive, `{"wait":20}`, "", 400, "", "30s"},
		{receive + "?lease=0s", ``, "", 400, "", "shortest"},
		{receive + "?max=1", `{"max":1}`, "", 400, "", "twice"},
		{receive, `{"ack":["1"]}`, "", 400, "", "not a receipt"},
		{receive, `{"ack":null}`, "", 400, "", "null"},
		{"POST " + kitchen + "/settle", `{"ack":[]}`, "", 400, "", "give 1 to"},
		{"PUT " + orders + "/durables/d", `{"from":"yesterday"}`, "", 400, "", "earliest"},
		{"PUT " + orders + "/durables/d", `{"matcher":"{"}`, "", 400, "INVALID_MATCHER", ""},
		{"PUT " + orders + "/durables/d", `{"kind":"map"}`, "", 409, "NO_TEMPLATE", "templates"},
		{put, `{}`, "", 400, "", "body_base64"},
		{put, `{"body_base64":"?"}`, "", 400, "", "Base64"},
		{put, `{"body":1}`, "If-Match: 17", 404, "NO_SUCH_DURABLE", "seats"},
		{put, `{"body":1}`, "Idempotency-Key: " + strings.Repeat("k", 257), 400, "", "257"},
		{put, `{"body":"a\ud800b"}`, "", 400, "", "surrogate"},
		{"PUT " + orders + "/durables/d", `{"subjects":"a\ud800b"}`, "", 400, "", "surrogate"},
		{"PUT " + orders + "/durables/d", `{"matcher":"{\"a\":\"\ud800\"}"}`, "", 400, "", "surrogate"},
		{put + "%ff", `{"body":1}`, "", 400, "", "UTF-8"},
		{publish, `{"messages":[{}]}`, "If-None-Match: *", 400, "", "cannot check"},
		{publish, `{"messages":[{}]}`, `If-Match: "7"`, 412, "CONFLICT", "no ETag"},
		{"PUT " + orders + "/durables/d", ``, "If-Match: *", 400, "", "cannot check"},
		{"GET " + seats + "/watch?after=17", ``, "", 400, "", "id of an event"},
		{"POST /v1/transactions", `{}`, "", 400, "", "empty"},
		{"POST /v1/transactions", `{"publish":[{"messages":[{}]}]}`, "", 400, "", "endpoint"},
		{"POST /v1/transactions", `{"publish":[{"endpoint":"orders","messages":` + many + `},{"endpoint":"bills","messages":` + many + `}]}`, "", 400, "", "fewer"},
		{publish, `{"messages":[{}]}`, "Host: rebound.example", 403, "PERMISSION_DENIED", "--ops-hosts"},
		{publish, `{"messages":[{}]}`, "Origin: https://other.example", 403, "PERMISSION_DENIED", "--http-origins"},
	} {
		by := v
		if name, value, ok := strings.Cut(c.header, ": "); ok {
			by = v.With(name, value)
		}
		if c.reason == "" {
			c.reason = "INVALID_ARGUMENT"
		}
		by.Ask(c.request, c.body).Refused(c.status, c.reason, c.says)
	}
	v.With("Content-Type", bytesType).Ask("POST "+bills+"/messages", io.MultiReader(strings.NewReader(strings.Repeat("x", 2000)))).Refused(413, "INVALID_ARGUMENT", "1024")

	v.Ask("GET "+seats+"/keys", nil).Refused(404, "NO_SUCH_DURABLE", "/durables/seats?kind=map")
	for body, misleading := range map[string]string{`{"messages":[{},]}`: bytesType, `{"messages":[{}],"if_last":7}`: "transaction"} {
		if r := v.Ask(publish, body); r.Status == http.StatusOK || strings.Contains(r.Text, misleading) {
			t.Errorf("%s: %s", body, r.Text)
		}
	}
	v.Ask("DELETE "+orders+"/durables/d", nil).Refused(404, "NO_SUCH_DURABLE", "")
	v.Do("POST /v1/transactions", `{"expect_last":[{"endpoint":"orders","id":0},{"endpoint":"bills","id":0}]}`)
}

func TestListedOriginsGetHeadersOfCORS(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testListedOriginsGetHeadersOfCORS)
}

func testListedOriginsGetHeadersOfCORS(t *testing.T) {
	n := start(t, 1, func(c *server.Config) { c.HTTPOrigins = "https://Shop.example:443/, http://localhost:3000" })[0]
	n.Apply(shop(1))
	page := n.visit(nil).With("Origin", "https://shop.example", "Sec-Fetch-Site", "cross-site")
	asked := page.With("Access-Control-Request-Method", "POST").Ask("OPTIONS "+orders+"/messages", nil)
	allowed := strings.Split(asked.Header.Get("Access-Control-Allow-Headers"), ", ")
	for _, route := range routes {
		if method, _, _ := strings.Cut(route.pattern, " "); !strings.Contains(asked.Header.Get("Access-Control-Allow-Methods"), method) {
			t.Errorf("the preflight does not allow %s", method)
		}
		for name := range strings.FieldsSeq(route.headers + " traceparent tracestate baggage") {
			if asked.Status != http.StatusNoContent || !slices.Contains(allowed, name) {
				t.Errorf("the preflight has status %d, and allows %v, not %s", asked.Status, allowed, name)
			}
		}
	}
	if got := page.Do("POST "+orders+"/messages", bodies("a")).Header.Get("Access-Control-Allow-Origin"); got != "https://shop.example" {
		t.Errorf("Access-Control-Allow-Origin: %q", got)
	}
	page.With("Content-Type", formType).Ask("POST "+orders+"/messages", bodies("a")).Refused(415, "INVALID_ARGUMENT", jsonType)
	for _, request := range []string{"OPTIONS", "GET", "POST"} {
		r := page.With("Origin", "https://other.example").Ask(request+" "+orders+"/messages", nil).Refused(403, "PERMISSION_DENIED", "origin")
		if r.Header.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: another origin may read the answer", request)
		}
	}

	plain := n.visit(nil)
	plain.Transport.Protocols = new(http.Protocols)
	plain.Transport.Protocols.SetUnencryptedHTTP2(true)
	if r := plain.Do("POST "+kitchen+"/receive", nil); r.Proto != 2 {
		t.Errorf("HTTP/%d without TLS", r.Proto)
	}
}
