//go:build integration

package amqpapi

import (
	"testing"

	"github.com/perdure/perdure/client/admin"
)

func TestRefusedPolicyAsksForTheCluster(t *testing.T) {
	onConfigured(t, 1, withPlainLogins, func(t *testing.T, tools []tool) {
		const request, password = "PUT /policies/%2F/p", "correct horse battery"
		n := tools[0]
		for _, user := range []string{"root", "program"} {
			must(admin.New(n.Connect()).AddUser(t.Context(), user, password))
		}
		n.Apply(shop(1) + "security:\n  users: [{name: root, allow: [{may: [write-realm]}]}, {name: program, allow: [{may: [publish], endpoints: [amqp]}]}]\n")
		n.await("GET /nodes", 401)
		n.from(listedCaller).loggedIn("root", password).expect(request, "{}", 401, "administer on cluster", "main")
		n.from(listedCaller).loggedIn("program", password).expect(request, "{}", 401, "administer on the cluster of endpoint")
	})
}
