package proxies

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Trusted has the networks of the proxies. An empty list trusts no one.
type Trusted []netip.Prefix

// Parse reads addresses and networks with commas between them.
func Parse(list string) (Trusted, error) { return parseList(list, false) }

// ParseNetworks is Parse for a list with another purpose, which may cover all addresses.
func ParseNetworks(list string) ([]netip.Prefix, error) { return parseList(list, true) }

func parseList(list string, mayCoverAll bool) (t []netip.Prefix, err error) {
	for entry := range strings.SplitSeq(list, ",") {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		network, err := netip.ParsePrefix(entry)
		if ip, notOne := netip.ParseAddr(entry); notOne == nil {
			network, err = plain(ip).Prefix(plain(ip).BitLen())
		}
		switch {
		case err != nil || network.Addr().Is4In6():
			return nil, fmt.Errorf("%q is neither an IP address nor a network; write entries such as 10.0.0.7 or 10.0.8.0/24, without name and port", entry)
		case network.Bits() == 0 && !mayCoverAll:
			return nil, fmt.Errorf("%s would let every caller choose its own address; list only the addresses of the proxies", entry)
		case network != network.Masked():
			return nil, fmt.Errorf("%s is an address within a network; write %s or %s", entry, network.Addr(), network.Masked())
		}
		t = append(t, network)
	}
	return t, nil
}

// plain returns the form in which addresses are compared.
func plain(ip netip.Addr) netip.Addr { return ip.Unmap().WithZone("") }

// has reports whether an address with a port is that of a proxy.
func (t Trusted) has(address netip.AddrPort) bool {
	return slices.ContainsFunc(t, func(network netip.Prefix) bool { return network.Contains(plain(address.Addr())) })
}

// addressOf returns the zero value, which no network contains, unless text is an IP address with a port.
func addressOf(text string) netip.AddrPort {
	address, _ := netip.ParseAddrPort(text)
	return address
}

// Forwarded says where a call comes from that a trusted proxy has passed on. Both addresses have a port.
type Forwarded struct {
	Caller string // as the proxy says; it may be a loopback address of any machine
	Proxy  string // the other end of the connection
}

type forwardedKey struct{}

// Of returns where the call of a context comes from, if a trusted proxy has passed it on.
func Of(ctx context.Context) (f Forwarded, ok bool) {
	f, ok = ctx.Value(forwardedKey{}).(Forwarded)
	return f, ok
}

// Mark prepares the context of a call for [Of]. remote and local are the addresses of its connection, and
// forwardedFor has the values of its header X-Forwarded-For.
func (t Trusted) Mark(ctx context.Context, remote string, local net.Addr, forwardedFor []string) context.Context {
	f := Forwarded{Caller: remote, Proxy: remote}
	at, forwarded := local.(*arrival)
	if forwarded {
		f.Proxy = at.proxy.String()
	}
	if from := addressOf(remote); len(forwardedFor) > 0 && t.has(from) {
		f.Caller, forwarded = t.caller(from, strings.Join(forwardedFor, ",")).String(), true
	}
	if !forwarded {
		return ctx
	}
	return context.WithValue(ctx, forwardedKey{}, f)
}

// caller returns the rightmost address of a chain that is not trusted. The caller may have written all that stands to its
// left. An address without a port gets that of the proxy's connection, so that it still stands for one connection.
func (t Trusted) caller(from netip.AddrPort, chain string) netip.AddrPort {
	for chain != "" && t.has(from) {
		cut := strings.LastIndexByte(chain, ',')
		entry := strings.TrimSpace(chain[cut+1:])
		chain = chain[:max(cut, 0)]
		next := addressOf(entry)
		if ip, err := netip.ParseAddr(strings.Trim(entry, "[]")); err == nil && !next.IsValid() {
			next = netip.AddrPortFrom(ip, from.Port())
		}
		if next.IsValid() {
			from = netip.AddrPortFrom(plain(next.Addr()), next.Port())
		} else if entry != "" {
			break // such as "unknown": this proxy does not say who has called it
		}
	}
	return from
}

// Request returns r with the caller's address as RemoteAddr, and with a context for [Of].
func (t Trusted) Request(r *http.Request) *http.Request {
	if len(t) == 0 {
		return r
	}
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	ctx := t.Mark(r.Context(), r.RemoteAddr, local, r.Header["X-Forwarded-For"])
	if f, ok := Of(ctx); ok {
		r = r.WithContext(ctx)
		r.RemoteAddr = f.Caller
	}
	return r
}
