//go:build integration

package dataapi

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

const cookPassword = "correct horse"

func withPassword(v visitor, user, password string) visitor {
	return v.With("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

// behindProxy starts a server with the user cook. It trusts the proxies of its own machine.
func behindProxy(t *testing.T) *node {
	n := start(t, 1, func(c *server.Config) { c.TrustedProxies = "127.0.0.1" })[0]
	must(admin.New(n.Connect()).AddUser(t.Context(), "cook", cookPassword))
	n.Apply(shop(1) + `security:
  users:
    - {name: cook, allow: [{may: [write-realm]}, {may: [publish, subscribe], endpoints: [orders]}]}
`)
	return n
}

// passOn dials as a proxy that passes the TCP connection of a caller on.
func (n *node) passOn(caller string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := n.Dial(ctx, address)
		if err == nil {
			_, err = fmt.Fprintf(c, "PROXY TCP4 %s 127.0.0.1 77 7403\r\n", caller)
		}
		return c, err
	}
}

// The certificate names the user, and the header its address.
func TestTLSBehindAProxyHeader(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTLSBehindAProxyHeader)
}

func testTLSBehindAProxyHeader(t *testing.T) {
	a := apitest.NewAuthority(t)
	n := start(t, 1, func(c *server.Config) { a.Secure(c); c.TrustedProxies = "127.0.0.1" })[0]
	root := a.Trusted(a.Issue("root"))
	n.Apply(shop(1)+grants(), client.WithTLS(root))
	for caller, http2 := range map[string]bool{"192.0.2.1": false, "192.0.2.2": true} {
		v := n.visit(a.Trusted(a.Issue("nobody"))).With("X-Forwarded-For", "198.51.100.6")
		v.Transport.ForceAttemptHTTP2 = http2
		v.Transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) { return n.passOn(caller)(ctx, address) }
		v.Ask("POST "+orders+"/messages", bodies("soup")).Refused(403, "PERMISSION_DENIED", "nobody")
		eventually(t, "the audit log has the caller", func() bool { return n.Audited(`"`+caller+`:77"`, "nobody") })
	}
	c := must(client.Connect(t.Context(), n.ClientAddr(), client.WithTLS(root), client.WithDialer(n.passOn("192.0.2.3"))))
	defer c.Close(t.Context())
	must(admin.New(c).AddUser(t.Context(), "cook", cookPassword))
	eventually(t, "the audit log has the caller of gRPC", func() bool { return n.Audited(`"192.0.2.3:77"`, "root") })
}

// All requests of a visitor use one connection, as those of a balancer may.
func TestCallersBehindAProxyAreToldApart(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCallersBehindAProxyAreToldApart)
}

func testCallersBehindAProxyAreToldApart(t *testing.T) {
	n := behindProxy(t)
	proxy, publish := n.visit(nil), "POST "+orders+"/messages"
	from := func(address string) visitor {
		return withPassword(proxy, "cook", cookPassword).With("X-Forwarded-For", "198.51.100.6, "+address)
	}
	for i := range 20 {
		withPassword(from("192.0.2.66"), fmt.Sprint("nobody", i), "wrong").Ask(publish, bodies("soup")).Refused(401, "UNAUTHENTICATED", "wrong")
	}
	from("192.0.2.1").Do(publish, bodies("soup"))
	from("192.0.2.66").Ask(publish, bodies("soup")).Refused(429, "THROTTLED", "failed attempts")
	eventually(t, "the audit log has the stranger", func() bool { return n.Audited(`"192.0.2.66:`, "UNAUTHENTICATED") })

	for _, address := range []string{"192.0.2.1", "192.0.2.2"} {
		from(address).Do(publish, bodies("soup"))
		take(from(address).With("User-Agent", "oven"), 1)
	}
	var workers []string
	for _, c := range must(n.Connect(client.WithCredentials(client.Password("cook", cookPassword))).Admin().Clients(t.Context())) {
		if host, _, _ := strings.Cut(c.Address, ":"); c.Name == "oven" {
			workers = append(workers, host)
		}
	}
	if slices.Sort(workers); !slices.Equal(workers, []string{"192.0.2.1", "192.0.2.2"}) {
		t.Errorf("the workers are at %v", workers)
	}

	passed := withPassword(n.visit(nil), "cook", "wrong")
	passed.Transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return n.passOn("192.0.2.77")(ctx, address)
	}
	passed.Ask(publish, bodies("soup")).Refused(401, "UNAUTHENTICATED", "wrong")
	eventually(t, "the audit log has the caller of the PROXY header", func() bool { return n.Audited(`"192.0.2.77:77"`) })

	from("127.0.0.1").FromAfar().Ask(publish, bodies("soup")).Refused(401, "UNAUTHENTICATED", "without TLS")
	eventually(t, "the audit log ignores the header of another machine", func() bool { return n.Audited(`"192.0.2.9:`) })
}

// Each request has a connection of its own, as behind nginx by default.
func TestWorkersOfOneAddressStartTogether(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWorkersOfOneAddressStartTogether)
}

func testWorkersOfOneAddressStartTogether(t *testing.T) {
	v := withPassword(behindProxy(t).visit(nil), "cook", cookPassword).With("X-Forwarded-For", "192.0.2.1")
	v.Transport.DisableKeepAlives = true
	var answers []<-chan apitest.Answer
	for range 200 {
		answers = append(answers, v.Later("POST "+orders+"/messages", bodies("soup")))
	}
	for i, answer := range answers {
		if got := <-answer; got.Status != http.StatusOK {
			t.Errorf("worker %d: %d %s", i, got.Status, got.Text)
		}
	}
}

func TestCutOffServerRefusesChangesAtOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCutOffServerRefusesChangesAtOnce)
}

func testCutOffServerRefusesChangesAtOnce(t *testing.T) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(shop(3))
	v := nodes[0].visit(nil)
	v.Do("PUT "+seats+"/keys/12A", `{"body":"Ada"}`)
	v.Do("GET "+seats+"/keys/12A?stale=1h", nil)
	time.Sleep(time.Second)
	nodes[1].Kill()
	nodes[2].Kill()
	time.Sleep(8 * time.Second)
	if r := v.Ask("GET /readyz", nil); r.Status != http.StatusServiceUnavailable || !strings.Contains(r.Text, "cut off") {
		t.Errorf("/readyz: %d %s", r.Status, r.Text)
	}
	v.Ask("POST "+orders+"/messages", bodies("soup")).Refused(503, "NO_LEADER", "cut off")
	v.Do("GET "+seats+"/keys/12A?stale=1h", nil).Has("body", `"Ada"`)
}
