package httpapi

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/perdure/perdure/internal/testtier"
)

// A reverse proxy gives the requests to the servers in turn. Each server publishes, also after the
// leader has ended. A request with an Idempotency-Key is stored once, whichever servers get its repeats.
func TestBehindALoadBalancer(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	nodes := start(t, 3, nil)
	var requests, up atomic.Int64
	up.Store(3)
	v := nodes[0].visit(t, nil)
	balancer := httptest.NewServer(&httputil.ReverseProxy{Transport: nodes[0].visit(t, nil).client.Transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", nodes[requests.Add(1)%up.Load()].OpsAddr()
	}})
	defer balancer.Close()
	v.origin = balancer.URL
	v.do("POST /realm/apply", object{"document": shop(3), "expected_revision": 0})
	eventually(t, "s3 leads", func() bool {
		return v.ask("POST /clusters/main/lead", object{"service": "main-3"}).at("server") == `"s3"`
	})
	const route, pizza = "POST /endpoints/orders/messages", `{"messages": [{"body": "pizza"}]}`
	for id := 1; id <= 5; id++ {
		if id == 4 {
			up.Store(2)
			nodes[2].kill()
		}
		v.with("Idempotency-Key", fmt.Sprint("order-", id)).do(route, pizza).has("ids.0", fmt.Sprintf(`"%d"`, id), "duplicate", "false")
		v.with("Idempotency-Key", "order-1").do(route, pizza).has("ids.0", `"1"`, "duplicate", "true")
	}
	v.with("Idempotency-Key", "order-1").ask(route, `{"messages": [{"body": "pasta"}]}`).refused(409, "CONFLICT", "publish key")
	v.with("Idempotency-Key", strings.Repeat("k", 257)).ask(route, pizza).refused(400, "INVALID_ARGUMENT", "Idempotency-Key")
	v.do(route, pizza).has("ids.0", `"6"`, "duplicate", "false")
	v.do("GET /endpoints/orders/messages", nil).has("messages.#", "6")
}
