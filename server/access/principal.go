package access

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/proxies"
)

// Method is how a client has shown who it is.
type Method string

// The methods. A client without any of them is anonymous.
const (
	Anonymous   Method = ""
	Certificate Method = "certificate"
	Password    Method = "password"
	Token       Method = "token"
	// Keeper is no login. Only a server acts so, for a virtual host: see [KeeperOf].
	Keeper Method = "keeper"
	// Scheduler is not a login either. Only a server acts so, for a backup: see [SchedulerAt].
	Scheduler Method = "scheduler"
	// Setup is the server that fills the virtual hosts of a new realm. It may do everything until the realm is set up, and nothing afterwards.
	Setup Method = "setup"
)

// Principal is a client whose identity was checked.
type Principal struct {
	realm.Subject
	Method  Method
	Address string    // of the client, for the audit log
	Expires time.Time // when the certificate or token expires; zero: not at a fixed time

	// Private means that no one can read on the way what the client and the server send: the client
	// uses TLS, or is on the same machine. The caller sets it with [Private].
	Private bool

	// JudgedIn names the virtual host in which the AMQP gateway checks the user's patterns before each call. Only that gateway sets it.
	JudgedIn string `json:",omitempty"`

	bare   bool         // the client has no certificate, on a connection with TLS or under PlainLogins
	remote bool         // the client is on another machine. Address cannot tell, because Shared replaces it
	proof  sum          // of the password's hash, to notice that the password was changed
	issuer realm.Issuer // of the token
	login  sum          // under which later tokens or certificates of the client are found; zero: it shows none
}

// keeperPrefix begins the name of a keeper. The method gives it its rights, so a user of the same name has none of them.
const keeperPrefix = "amqp:"

// KeeperOf returns the identity under which the server at an address manages the stores of a virtual host.
func KeeperOf(virtualHost, address string) Principal {
	return Principal{Subject: realm.Subject{Name: keeperPrefix + virtualHost}, Method: Keeper, Address: address, Private: true}
}

// SchedulerAt returns the identity under which the server at an address backs up the realm. The method gives it
// its rights.
func SchedulerAt(address string) Principal {
	return Principal{Subject: realm.Subject{Name: "scheduled backup"}, Method: Scheduler, Address: address, Private: true}
}

// Keeps returns the virtual host of a keeper.
func (p Principal) Keeps() realm.VirtualHost {
	return realm.VirtualHost{Name: strings.TrimPrefix(p.Name, keeperPrefix)}
}

// String returns the principal for another server, which reads it with [ParsePrincipal]. It has no
// secrets.
func (p Principal) String() string {
	text, err := json.Marshal(p)
	if err != nil {
		return "" // it cannot fail; ParsePrincipal would refuse it
	}
	return string(text)
}

// ParsePrincipal reads what String has written. Only another server of the realm may supply it.
func ParsePrincipal(text string) (p Principal, err error) {
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return p, fmt.Errorf("the relaying server does not say for whom it acts: %w", err)
	}
	return p, nil
}

// Login is comparable. Principals with equal logins have the same rights, and lose them together unless they expire.
type Login struct {
	name, roles   string
	method        Method
	private, bare bool
	remote        bool
	proof         sum
	issuer        realm.Issuer
}

// Login returns what the principal has in common with others that have shown the same identity.
func (p Principal) Login() Login {
	l := Login{name: p.Name, method: p.Method, private: p.Private, bare: p.bare, remote: p.remote, proof: p.proof, issuer: p.issuer}
	if len(p.Roles) > 0 {
		l.roles = fmt.Sprintf("%q", p.Roles)
	}
	return l
}

// Shared returns a principal that stands for all with the same Login. It never expires, so the caller must check
// the expiry of each of them.
func (p Principal) Shared(address string) Principal {
	p.Address, p.Expires, p.login = address, time.Time{}, sum{}
	return p
}

// connection is what the connection of a call says about the client.
type connection struct {
	Principal
	source  string // throttles attempts: the address without the port
	proxy   string // the other end of the connection, if that has forwarded the call
	private bool   // no one can listen on the way
	listed  bool   // it may carry a password although it has no TLS: see PlainLogins

	nameless bool // the client has a certificate without a common name
}

func connectionOf(ctx context.Context, networks PlainLogins) connection {
	c := connection{}
	remote, ok := peer.FromContext(ctx)
	if !ok {
		return c
	}
	if remote.Addr != nil {
		c.Address = remote.Addr.String()
		c.source, c.private = sourceOf(c.Address)
	}
	if f, ok := proxies.Of(ctx); ok { // the caller's address says nothing about the way
		c.Address, c.proxy = f.Caller, f.Proxy
		c.source, _ = sourceOf(f.Caller)
		_, c.private = sourceOf(f.Proxy)
	}
	_, local := sourceOf(c.Address)
	c.remote = !local
	if secured, ok := remote.AuthInfo.(credentials.TLSInfo); ok {
		c.private = true
		if name := certs.Name(secured.State); name != "" {
			c.Name, c.Method, c.Expires = name, Certificate, secured.State.PeerCertificates[0].NotAfter
		}
		c.bare = len(secured.State.PeerCertificates) == 0
		c.nameless = !c.bare && c.Name == ""
	} else if len(networks) > 0 {
		c.listed = networks.cover(c.Address, c.proxy)
		c.bare = true // the list must not lead around --tls-ca in a realm without security
	}
	return c
}

// Private reports whether no one can read on the way what the client of a call and the server send to
// each other: the connection uses TLS, or stays on this machine. Behind a proxy, that is the proxy's connection.
func Private(ctx context.Context) bool { return connectionOf(ctx, nil).private }

// sourceOf returns the part of an address that stands for one attacker, and whether it belongs to
// this machine. An attacker with an IPv6 address usually has the whole network of 64 bits.
func sourceOf(address string) (source string, local bool) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host, false
	}
	if ip = ip.Unmap().WithZone(""); ip.Is6() && !ip.IsLoopback() {
		if network, err := ip.Prefix(64); err == nil {
			return network.String(), false
		}
	}
	return ip.String(), ip.IsLoopback()
}
