//go:build integration

package opscmd

import (
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/server"
)

//lint:ignore house doctor reaches a server only through sockets
func TestDoctorSaysWhoWillBeRefused(t *testing.T) {
	n, authority := apitest.OnSockets(t, 1)[0], apitest.NewAuthority(t)
	authority.Secure(&n.Config)
	n.Config.TLSCA = ""
	n.Open(server.Network{})
	n.AwaitReady()
	examine := func(address string, change func(*server.Config), want string) {
		t.Helper()
		config, r := n.Config, &report{}
		change(&config)
		r.strangers(t.Context(), &config, []*perdurepb.DiagnosedListener{{Name: "http", Address: address}})
		got := ""
		for _, f := range r.Findings {
			got += f.Text
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const exposed = "0.0.0.0:7403" // only a text for doctor
	same := func(*server.Config) {}
	examine(exposed, same, "the realm has no users")
	examine("127.0.0.1:7403", same, "")
	examine(exposed, func(c *server.Config) { c.SetupOpen = true }, "")
	examine(exposed, func(c *server.Config) { c.TLSCA = "ca.crt" }, "")

	login := client.WithTLS(authority.Trusted())
	apitest.Must(admin.New(n.Connect(login)).AddUser(t.Context(), "root", "correct horse"))
	n.Apply("realm: r\nsecurity: {users: [{name: root, allow: [{may: [write-realm]}]}]}\n", login)
	examine(exposed, same, "")
	n.Kill()
	examine(exposed, same, "unless the realm has users")
}
