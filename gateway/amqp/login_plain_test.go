//go:build integration

package amqp

import (
	"net/netip"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

// dialFrom connects from an address of the network in memory.
func (n *node) dialFrom(ip string) *testConn {
	return speak(n.T, must(n.Network().Host("test").From(netip.MustParseAddr(ip)).Dial(n.T.Context(), n.AMQPAddr())))
}

func TestPlainLoginsAreOnlyForPasswordsOfListedNetworks(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		g := secure(start(t, 1, func(c *server.Config) { c.PlainLogins, c.TrustedProxies = "192.0.2.0/28", "192.0.2.1,192.0.2.101" })[0])
		cook, c := plainLogin("cook", cookPassword), g.dialFrom("192.0.2.9")
		equal(t, "from a listed network", c.login(cook).ID, wire.ConnectionOpenOK)
		c.channel().signs("cook")
		g.dialFrom("192.0.2.9").refusedLogin(plainLogin("cook", "wrong"), wire.AccessRefused, "wrong")
		g.dialFrom("192.0.2.9").refusedLogin(g.as("cook"), wire.AccessRefused, "TLS")
		g.dialFrom("192.0.2.99").refusedLogin(cook, wire.AccessRefused, "TLS")

		through := func(proxy, caller string) *testConn {
			c := g.dialFrom(proxy)
			c.write([]byte("PROXY TCP4 " + caller + " 127.0.0.1 40000 5672\r\n"))
			return c
		}
		equal(t, "with a listed proxy and caller", through("192.0.2.1", "192.0.2.9").login(cook).ID, wire.ConnectionOpenOK)
		through("192.0.2.1", "192.0.2.99").refusedLogin(cook, wire.AccessRefused, "TLS")
		through("192.0.2.101", "192.0.2.9").refusedLogin(cook, wire.AccessRefused, "TLS")
	})
}

func TestPlainLoginsBesideTLS(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		authority, cook := apitest.NewAuthority(t), plainLogin("cook", cookPassword)
		n := start(t, 1, func(c *server.Config) {
			authority.Secure(c)
			c.PlainLogins = "192.0.2.0/28"
		})[0]
		n.dialFrom("192.0.2.9").refusedLogin(cook, wire.AccessRefused, "certificate") // only --tls-ca guards a realm without security
		secure(n, client.WithTLS(authority.Trusted(authority.Issue("root"))))
		equal(t, "from a listed network", n.dialFrom("192.0.2.9").login(cook).ID, wire.ConnectionOpenOK)
		equal(t, "from another one", n.dialFrom("192.0.2.99").login(cook).ID, 0)
	})
}

func TestLoginWithAHashFromRabbitMQ(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		ofGuest := must(passwords.ParseDigest("sha256", "wEaKRxjVH9voUOzEUVi06R6FLF3pa5OpYHL0Yng2eyUzO0sO"))
		if err := admin.New(g.Connect(g.options...)).ImportUser(t.Context(), admin.UserHash{Name: "publish", Hash: ofGuest.Wrap()}); err != nil {
			t.Fatal(err)
		}
		g.channel(plainLogin("publish", "guest")).signs("publish")
		g.dial().refusedLogin(plainLogin("publish", "Guest"), wire.AccessRefused, "wrong")
	})
}
