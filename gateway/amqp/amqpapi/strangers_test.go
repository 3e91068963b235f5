//go:build integration

package amqpapi

import (
	"encoding/base64"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/server"
)

// These are senders on the network in memory. Each request goes to the test's own server.
const listedProxy, listedCaller, otherProxy, otherCaller = "192.0.2.1", "192.0.2.9", "192.0.2.101", "192.0.2.99"

func withPlainLogins(c *server.Config) {
	c.PlainLogins, c.TrustedProxies = "192.0.2.0/28", listedProxy+","+otherProxy
}

func (n tool) loggedIn(user, password string) tool {
	return n.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

func TestRealmWithoutSecurityRefusesStrangers(t *testing.T) {
	onConfigured(t, 1, withPlainLogins, func(_ *testing.T, tools []tool) {
		n := tools[0].loggedIn("guest", "guest")
		n.fill("q", "kept")
		for _, request := range []string{"GET /definitions", "DELETE /queues/%2F/q"} {
			n.from(listedCaller).expect(request, "", 401, "--open-admin-api")
			n.from(listedProxy).with("X-Forwarded-For", "127.0.0.1").expect(request, "", 401, "--open-admin-api")
			n.with("Host", "rebound.example").expect(request, "", 403, "--ops-hosts")
			n.with("Origin", "null").expect(request, "", 403, "web page")
			n.with("Sec-Fetch-Site", "cross-site").expect(request, "", 403, "web page")
		}
		n.with("Host", "localhost").shows("/queues?columns=messages", `[{"messages":1}]`)
	})
}

func TestOpenAdminAPIAdmitsOtherMachines(t *testing.T) {
	onConfigured(t, 1, func(c *server.Config) { c.OpenAdminAPI = true }, func(_ *testing.T, tools []tool) {
		tools[0].from(otherCaller).shows("/queues", "[]")
	})
}

func TestPlainLogins(t *testing.T) {
	onConfigured(t, 1, withPlainLogins, func(t *testing.T, tools []tool) {
		const request, password = "GET /nodes", "correct horse battery"
		n := tools[0]
		issuers, sign := apitest.NewIssuer(t)
		must(admin.New(n.Connect()).AddUser(t.Context(), "root", password))
		n.Apply(shop(1) + "security:\n  users: [{name: root, allow: [{may: [write-realm]}]}]\n" + issuers)
		n.await(request, 401)
		root := n.loggedIn("root", password)
		root.from(listedCaller).expect(request, "", 200)
		root.from(listedProxy).with("X-Forwarded-For", listedCaller).expect(request, "", 200)
		for _, refused := range []tool{
			root.from(otherCaller),
			root.from(otherCaller).with("X-Forwarded-For", listedCaller),
			root.from(otherProxy).with("X-Forwarded-For", listedCaller),
			root.from(listedProxy).with("X-Forwarded-For", listedCaller+", "+otherCaller),
			root.from(listedProxy).with("X-Forwarded-For", "127.0.0.1"),
			n.from(listedCaller).with("Authorization", "Bearer "+sign("root", time.Hour)),
		} {
			refused.expect(request, "", 401, "without TLS")
		}
		n.from(listedCaller).loggedIn("root", "mistaken").expect(request, "", 401, "wrong")
	})
}
