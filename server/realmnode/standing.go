package realmnode

import (
	"fmt"

	"github.com/perdure/perdure/server/datadir"
)

// StandingHeader is the metadata that carries [Node.Standing] to clients.
const StandingHeader = "perdure-site"

// Standing returns the id of the realm, its promotion number, and the index of this server's site or -1. Clients choose
// a site by that. It returns "" if the server knows no realm yet.
func (n *Node) Standing() string {
	v := n.View()
	if v == nil {
		return ""
	}
	index := -1
	if site := v.SiteOf(n.Process.Name); site != nil {
		index = site.Index
	}
	return fmt.Sprint(datadir.RealmID(v.RealmID).String(), " ", v.Promotions.Number(), " ", index)
}

// Sited reports whether the realm has sites, or had a promotion.
func (n *Node) Sited() bool {
	v := n.View()
	return v != nil && (len(v.Sites) > 0 || v.Promotions.Number() > 0)
}

// InConflict reports whether this server has stopped because both sites were promoted.
func (n *Node) InConflict() bool { return n.halted() && n.promised().Conflict }
