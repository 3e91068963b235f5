package realmnode

import (
	"fmt"
	"net"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/secure"
)

// Admitting completes the options of the transport. They say which servers and messages it accepts, and make
// events of lost connections.
func (n *Node) Admitting(o peer.Options) peer.Options {
	o.Realm, o.Identify, o.Accept, o.Receiving = n.ID, n.identifyPeer, n.accept, watchedHost{n.Peers.Host, n}
	return o
}

// accept reports whether a server may send a peer message: the replica that the message
// names as its sender must be on that server. Only the group knows the places of replicas
// to which it has assigned the id; these must at least be on a server of the cluster.
func (n *Node) accept(server uint64, e cluster.Envelope) bool {
	if e.Group == catalog.RealmGroup {
		return n.hosts(server, e.From)
	}
	v := n.View()
	if v == nil {
		return false
	}
	c := v.ClusterByID(e.Group)
	if c == nil {
		return false
	}
	for _, list := range [...][]catalog.ServiceView{c.Services, c.Readers, c.Leaving} { // without an allocation for each message
		for i := range list {
			if list[i].ServerID == server && (list[i].ReplicaID == e.From || cluster.AssignedByGroup(e.From)) {
				return true
			}
		}
	}
	return false
}

// identifyPeer returns the name that another server has proven, or "" if the connection has no TLS.
// If the authority of the servers also vouches for clients, its signature does not prove that the other
// side is a server. Then an operator must have named it.
func (n *Node) identifyPeer(c net.Conn) (string, error) {
	name, err := secure.Identify(c)
	if name != "" && !n.names(name) && n.TLS.OneAuthority() {
		return "", fmt.Errorf("neither --core nor the realm definition names a server %q, and --peer-tls-ca also vouches for clients; "+
			"if it is a server, give it a service in the definition", name)
	}
	return name, err
}

// names reports whether --core or the realm has a server of that name. A server that has registered
// counts until an operator removes it, because it may still have to hand its services over.
func (n *Node) names(server string) bool {
	if slices.ContainsFunc(n.Listed, func(c CoreServer) bool { return c.Name == server }) || n.known().find(server) != nil {
		return true
	}
	v := n.View()
	if v == nil {
		return false
	}
	if _, registered := v.Server(server); registered || v.Realm == nil {
		return registered
	}
	for _, c := range v.Realm.Clusters {
		for _, service := range c.Services {
			if service.Server == server {
				return true
			}
		}
	}
	return false
}

func (n *Node) setCorePeers(core []CoreServer) {
	peers := map[uint64]peer.Peer{}
	for _, c := range core {
		if c.Name != n.Process.Name {
			peers[c.ID] = peer.Peer{Name: c.Name, Address: c.Addr}
		}
	}
	n.Peers.Transport.SetPeers(peers)
}

// SetPeers tells the transport the servers of the realm. The addresses of core servers
// come from the configuration.
func (n *Node) SetPeers(v *catalog.View) {
	peers := map[uint64]peer.Peer{}
	for _, srv := range v.Servers {
		if srv.Name != n.Process.Name && srv.Peer != "" {
			peers[srv.ID] = peer.Peer{Name: srv.Name, Address: srv.Peer}
		}
	}
	for _, c := range n.known().all() {
		if c.Name != n.Process.Name {
			peers[c.ID] = peer.Peer{Name: c.Name, Address: c.Addr}
		}
	}
	n.Peers.Transport.SetPeers(peers)
}
