package ops

import (
	"net"
	"net/http"

	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/proxies"
)

// findCallers gives next the requests of trusted proxies with the address of the caller. It comes before all other handlers.
func (b *Listener) findCallers(next http.Handler) http.Handler {
	if len(b.Proxies) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(w, b.Proxies.Request(r)) })
}

// FromThisMachine reports whether a request comes from a loopback address. One that a trusted proxy has forwarded never does.
func FromThisMachine(r *http.Request) bool {
	_, forwarded := proxies.Of(r.Context())
	return !forwarded && OverLoopback(r)
}

// OverLoopback reports whether the connection of a request stays on this machine. It may be that of a proxy.
func OverLoopback(r *http.Request) bool {
	address := r.RemoteAddr
	if f, ok := proxies.Of(r.Context()); ok {
		address = f.Proxy
	}
	host, _, _ := net.SplitHostPort(address) // without a host, it is not this machine
	return listeners.Loopback(host)
}
