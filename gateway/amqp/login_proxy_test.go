//go:build integration

package amqp

import (
	"net/netip"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

func TestProxysConnectionDecidesAboutSecrets(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const local, remote = "127.0.0.2", "192.0.2.9"
		g := secure(start(t, 1, func(c *server.Config) { c.TrustedProxies = local + "," + remote })[0])
		through := func(proxy, caller string) *testConn {
			c := speak(t, must(g.Network().Host("test").From(netip.MustParseAddr(proxy)).Dial(t.Context(), g.AMQPAddr())))
			c.write([]byte("PROXY TCP4 " + caller + " 127.0.0.1 40000 5671\r\n"))
			return c
		}
		for _, h := range []hello{plainLogin("cook", cookPassword), g.as("cook")} {
			through(remote, "127.0.0.1").refusedLogin(h, wire.AccessRefused, "TLS")
			c := through(local, "192.0.2.7")
			equal(t, "behind a local proxy", c.login(h).ID, wire.ConnectionOpenOK)
			c.channel().signs("cook")
		}
		through(local, "192.0.2.7").refusedLogin(plainLogin("cook", "wrong"), wire.AccessRefused, "")
		g.audited("Login", "192.0.2.7:40000", "refused")
	})
}
