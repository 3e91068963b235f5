package inproc

import (
	"cmp"
	"context"
	"encoding/base64"
	"net"
	"strings"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// ConnGateway is a gateway whose protocol is not HTTP. It serves whole connections, while a [Gateway] serves requests.
type ConnGateway = Door

// Door is the name under which the offered server.Network has a ConnGateway. Use [ConnGateway] everywhere else.
type Door interface {
	// Serve blocks for one connection, after any TLS handshake. The server closes c afterwards. The connection has no deadline.
	Serve(c net.Conn)
	// Stop is as for [Gateway]. The server then closes the connections that are left, and waits for Serve.
	Stop()
}

// VirtualHost is a virtual host of AMQP. The last three fields name its stores, and their endpoints.
type VirtualHost struct{ Name, Messages, Topology, Letters string }

// Name returns the name of the server.
func (h *Host) Name() string { return h.process.Name }

// VirtualHosts returns those of the definition. changed is closed when the list, or a user's permissions, may be outdated.
func (h *Host) VirtualHosts() (list []VirtualHost, changed <-chan struct{}) {
	v, changed := h.realm.Watch()
	if v == nil || v.Realm == nil {
		return nil, changed
	}
	if v.Level < cluster.MinimumLevel { // an older gateway could not read what this one writes
		return nil, changed
	}
	for _, defined := range v.Realm.VirtualHosts {
		messages, topology, letters := defined.Stores()
		list = append(list, VirtualHost{defined.Name, messages, topology, letters})
	}
	return list, changed
}

// QuorumDefaults returns the key quorum_defaults of a virtual host, as it is in force.
func (h *Host) QuorumDefaults(name string) realm.QuorumDefaults {
	if v := h.realm.View(); v != nil && v.Realm != nil {
		for _, defined := range v.Realm.VirtualHosts {
			if defined.Name == name {
				return defined.QuorumDefaults
			}
		}
	}
	return realm.QuorumNone
}

// Keeper returns the gateway's own identity for a virtual host. Every server lets it use and manage the three stores, and join
// the group with the name v.Topology. It may do nothing else.
func (h *Host) Keeper(v VirtualHost) access.Principal { return access.KeeperOf(v.Name, h.Address()) }

// Attach lets an operator disconnect a connection by its name, until the gateway calls detach. The server then calls end, which must not block.
// Attach fails while an operator keeps that name out.
func (h *Host) Attach(name string, end func(why string)) (detach func(), _ error) {
	return h.guard.Attach(name, end)
}

// DialFor is DialLean for a client that serves one connection. The server calls disconnected whenever an operator has ended or refused a
// stream of that client, at any server. disconnected must not block.
func (h *Host) DialFor(who access.Principal, disconnected func(why string)) net.Conn {
	return h.relay.DialLean(who, disconnected)
}

// LoginWith returns the user of a connection that the server has given to a [ConnGateway]. password may be a token, and then
// user does not count. If both are empty, the certificate of c names the user. Without security, the server does not
// look at them. It throttles wrong passwords, and writes refusals to the audit log.
func (h *Host) LoginWith(c net.Conn, user, password string) (who access.Principal, err error) {
	if err := cmp.Or(h.Stopping(), h.Forming()); err != nil {
		return access.Principal{Address: c.RemoteAddr().String()}, err
	}
	var authorization []string
	switch {
	case isToken(password):
		authorization = []string{"Bearer " + password}
	case user != "" || password != "":
		authorization = []string{"Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))}
	}
	ctx, cancel := context.WithTimeout(context.Background(), streaming.ConnectionTimeout)
	defer cancel()
	ctx = h.guard.Proxies.Mark(ctx, c.RemoteAddr().String(), c.LocalAddr(), nil)
	h.aside(&err, func() { who, err = h.identify(ctx, c.RemoteAddr(), listeners.TLSOf(c), authorization) })
	if err == nil {
		err = h.guard.PermitUser(who)
	}
	if err != nil {
		h.Record(who, "Login", "AMQP", err)
	} else if shared, ok := c.(interface{ SetUser(string) }); ok {
		shared.SetUser(who.Name)
	}
	return who, err
}

// isToken reports whether a text has the form of a JWT: three parts, of which the first is a JSON object.
func isToken(text string) bool {
	header, _, _ := strings.Cut(text, ".")
	plain, err := base64.RawURLEncoding.DecodeString(header)
	return err == nil && strings.Count(text, ".") == 2 && strings.HasPrefix(string(plain), "{") && strings.Contains(string(plain), `"alg"`)
}
