//go:build integration

package httpapi

import (
	"testing"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

// A proxy on the server's machine passes logins on, but not the rights of that machine.
func TestCallerBehindALocalProxy(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testCallerBehindALocalProxy)
}

func testCallerBehindALocalProxy(t *testing.T) {
	n := start(t, 1, func(c *server.Config) { c.TrustedProxies = "127.0.0.1" })[0]
	n.visit(nil).Do("GET /status", nil)
	n.visit(nil).With("X-Forwarded-For", "127.0.0.1").Ask("GET /status", nil).Refused(403, "PERMISSION_DENIED", "other machines")

	const secret = "correct horse"
	must(admin.New(n.Connect()).AddUser(t.Context(), "keeper", secret))
	n.Apply(shop(1) + "security: {users: [{name: keeper, allow: [{may: [write-realm]}]}]}\n")
	v := n.visit(nil).With("X-Forwarded-For", "192.0.2.1")
	v.Do("GET /session", nil).Has("login", `["password"]`)
	keeper, _ := loggedIn(v, object{"user": "keeper", "password": secret})
	keeper.Do("GET /status", nil)
	eventually(t, "the audit log has the caller", func() bool { return n.Audited("LogIn", `"192.0.2.1:`) })
}
