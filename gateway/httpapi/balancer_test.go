//go:build integration

package httpapi

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
)

// A reverse proxy gives the requests to the servers in turn. Each server publishes, also after the
// leader has ended. A request with an Idempotency-Key is stored once, whichever servers get its repeats.
func TestBehindALoadBalancer(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testBehindALoadBalancer)
}

func testBehindALoadBalancer(t *testing.T) {
	nodes := start(t, 3, nil)
	var requests, up atomic.Int64
	up.Store(3)
	v := nodes[0].visit(nil)
	balancer := &http.Server{Handler: &httputil.ReverseProxy{Transport: nodes[0].visit(nil).Transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", nodes[requests.Add(1)%up.Load()].OpsAddr()
	}}}
	l := nodes[0].Listen()
	go func() { _ = balancer.Serve(l) }() // until it is closed
	defer balancer.Close()
	v.Origin = "http://" + l.Addr().String()
	v.Do("POST /realm/apply", object{"document": shop(3), "expected_revision": 0})
	eventually(t, "s3 leads", func() bool {
		return v.Ask("POST /clusters/main/lead", object{"service": "main-3"}).At("server") == `"s3"`
	})
	const route, pizza = "POST /endpoints/orders/messages", `{"messages": [{"body": "pizza"}]}`
	for id := 1; id <= 5; id++ {
		if id == 4 {
			up.Store(2)
			nodes[2].Kill()
		}
		v.With("Idempotency-Key", fmt.Sprint("order-", id)).Do(route, pizza).Has("ids.0", fmt.Sprintf(`"%d"`, id), "duplicate", "false")
		v.With("Idempotency-Key", "order-1").Do(route, pizza).Has("ids.0", `"1"`, "duplicate", "true")
	}
	v.With("Idempotency-Key", "order-1").Ask(route, `{"messages": [{"body": "pasta"}]}`).Refused(409, "CONFLICT", "publish key")
	v.With("Idempotency-Key", strings.Repeat("k", 257)).Ask(route, pizza).Refused(400, "INVALID_ARGUMENT", "Idempotency-Key")
	v.Do(route, pizza).Has("ids.0", `"6"`, "duplicate", "false")
	v.Do("GET /endpoints/orders/messages", nil).Has("messages.#", "6")
}
