package ops

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// The owner of a web page can point the page's own name at the address of a server (DNS rebinding).
// The operator's browser then treats the server as a part of that page. Such a request has the page's
// name in its header Host, so the server answers only under names that it knows. With TLS, the
// browser refuses the certificate instead.

// hostName matches an entry of Config.OpsHosts.
var hostName = regexp.MustCompile(`^(\*|(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*)$`)

// GivenHosts returns the entries of a list of names.
func GivenHosts(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		if name = PlainHost(strings.TrimSpace(name)); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// ValidHosts checks a list of names.
func ValidHosts(list string) error {
	for _, name := range GivenHosts(list) {
		if _, err := netip.ParseAddr(name); err != nil && !hostName.MatchString(name) {
			return fmt.Errorf("%q is not the name of a host; write names such as perdure.example.com or *.example.com, without scheme and port", name)
		}
	}
	return nil
}

// PlainHost returns the form in which names of hosts are compared.
func PlainHost(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// CheckHost returns an error if a request names a host that is not known as this server.
func (b *Listener) CheckHost(r *http.Request) error {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	if _, err := netip.ParseAddr(host); err == nil || host == "" || TLSOf(r) != nil || b.AnyHost != nil && b.AnyHost() {
		return nil
	}
	host = PlainHost(host)
	if slices.ContainsFunc(b.hosts, func(name string) bool {
		end, wild := strings.CutPrefix(name, "*")
		return name == host || wild && strings.HasSuffix(host, end)
	}) {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED,
		"the request is for the host %.100q, which is not known as a name of this server; use its IP address or TLS, or add the name to --ops-hosts", host)
}
