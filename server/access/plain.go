package access

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/perdure/perdure/server/internal/base/proxies"
)

// PlainLogins are the networks that may send passwords without TLS. Many programs for RabbitMQ do that, and their only other way
// would be a realm without security.
//
// The list counts at every port for clients, and only for a password. It never makes a connection private. For example,
// with 10.0.0.0/8 a program at 10.0.0.9 may log in. It may not send a token, or read the hashes of passwords.
type PlainLogins []netip.Prefix

// Covers reports whether a request comes from these networks.
func (l PlainLogins) Covers(r *http.Request) bool {
	forwarded, _ := proxies.Of(r.Context())
	return l.cover(r.RemoteAddr, forwarded.Proxy)
}

// Reaches reports whether a connection comes from these networks.
func (l PlainLogins) Reaches(c net.Conn) bool {
	if len(l) == 0 {
		return false
	}
	caller := c.RemoteAddr().String()
	forwarded, _ := proxies.Of(proxies.Trusted(nil).Mark(context.Background(), caller, c.LocalAddr(), nil))
	return l.cover(caller, forwarded.Proxy)
}

// cover reports whether the list has a caller, and also its proxy unless that is "". A password crosses the networks of both.
func (l PlainLogins) cover(caller, proxy string) bool {
	return l.has(caller) && (proxy == "" || l.has(proxy))
}

func (l PlainLogins) has(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && slices.ContainsFunc(l, func(network netip.Prefix) bool { return network.Contains(at.Addr().Unmap().WithZone("")) })
}
