package httpapi

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"sync/atomic"
	"testing"

	"github.com/perdure/perdure/internal/testtier"
)

// A reverse proxy gives the requests to the servers in turn. Each server publishes, also after the
// leader has ended. The API has no idempotency key, so it stores each repetition of a request.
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
	for id := 1; id <= 5; id++ {
		if id == 4 {
			up.Store(2)
			nodes[2].kill()
		}
		v.do("POST /endpoints/orders/messages", `{"messages": [{"body": "pizza"}]}`).has("ids.0", fmt.Sprintf(`"%d"`, id))
	}
	v.do("GET /endpoints/orders/messages", nil).has("messages.#", "5")
}
