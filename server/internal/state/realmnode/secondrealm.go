package realmnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// Empty servers under the names of a lost site join the realm if one of its servers calls them in time: see
// formation.invite. Otherwise they found a second realm. The servers of both realms then report that. The word
// of another realm proves nothing, so only a realm with nothing but its setup stops: see replacement.go.

// remembered is how long a server reports another realm after the last sign of it.
const remembered = 20 * exchangeEvery

// sighting is a sign of another realm.
type sighting struct {
	at   time.Time
	text string
}

// foundOtherRealm reports that a server of another realm has the address of one of this realm, and tells that server.
func (n *Node) foundOtherRealm(ctx context.Context, at CoreServer, m greeting) {
	n.sight(at.Name, fmt.Sprintf("a server of another realm answers at %s, the address of server %s; if it was started empty, it has founded a second realm: "+
		"keep its messages with perdure backup, stop it, move its data directory away, and start it with --core %s=%s",
		at.Addr, at.Name, n.Process.Name, n.Self.Peer))
	_, _ = otherRealmCall.AskAcross(ctx, n.Peers, at.Addr, m) // the next exchange tells it again
}

// onOtherRealm answers foundOtherRealm.
func (n *Node) onOtherRealm(ctx context.Context, m greeting) (peers.None, error) {
	if own := n.ID(); m.To == n.Process.Name && own != m.Realm && own != [16]byte{} {
		n.sight(n.Process.Name, fmt.Sprintf("this server may have founded a second realm: server %.64q says that realm %s has a server %s at this address; "+
			"to join that realm, keep this one's messages with perdure backup, stop this server, move its data directory away, "+
			"and start it with --core %.64[1]s=%.128[4]s", m.Name, m.Realm, n.Process.Name, m.Addr))
		n.recordClaim(ctx)
	}
	return peers.None{}, nil
}

func (n *Node) sight(server, text string) {
	if was, known := n.otherRealm.Swap(server, sighting{time.Now(), text}); !known || time.Since(was.(sighting).at) > remembered {
		n.logger.Error("two realms have a server of the same name and address", "what", text)
	}
	n.Process.Events.AddRarely(eventlog.SecondRealm, server, "", "%s", text)
}

// OtherRealm returns the problem if two realms have a server of that name at one address, or "".
func (n *Node) OtherRealm(server string) string {
	if s, ok := n.otherRealm.Load(server); ok && time.Since(s.(sighting).at) <= remembered {
		return s.(sighting).text
	}
	return ""
}

// SiteProblems returns what keeps this server from its work with sites, and the signs of a second realm.
func (n *Node) SiteProblems() (problems []string) {
	if why := n.Halted(); why != "" {
		problems = append(problems, "server "+n.Process.Name+": "+why)
	}
	for server := range n.otherRealm.Range {
		if why := n.OtherRealm(server.(string)); why != "" {
			problems = append(problems, why)
		}
	}
	slices.Sort(problems)
	return problems
}
