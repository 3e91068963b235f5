package realmnode

import (
	"fmt"

	"github.com/perdure/perdure/server/internal/base/datadir"
)

// StandingHeader is the metadata that carries [Node.Standing] to clients.
const StandingHeader = "perdure-site"

// Standing returns the id of the realm, its promotion number, and the index of this server's site or -1. Clients choose
// a site by that. The word "second" follows if this server may have founded a second realm. It returns "" if the server knows no realm yet.
func (n *Node) Standing() string {
	v := n.View()
	if v == nil {
		return ""
	}
	index := -1
	if site := v.SiteOf(n.Process.Name); site != nil {
		index = site.Index
	}
	standing := fmt.Sprint(datadir.RealmID(v.RealmID).String(), " ", v.Promotions.Number(), " ", index)
	if n.MayBeSecond() {
		standing += " second"
	}
	return standing
}

// MayBeSecond reports whether another realm claims the name and the address of this server.
func (n *Node) MayBeSecond() bool { return n.OtherRealm(n.Process.Name) != "" }

// Sited reports whether the realm has sites, or had a promotion.
func (n *Node) Sited() bool {
	v := n.View()
	return v != nil && (len(v.Sites) > 0 || v.Promotions.Number() > 0)
}

// InConflict reports whether this server has stopped because both sites were promoted.
func (n *Node) InConflict() bool { return n.halted() && n.promised().Conflict }
