package realmnode

import (
	"errors"
	"fmt"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/fault"
)

// serverName returns the name of a server of the realm.
func (n *Node) serverName(id uint64) string {
	if v := n.View(); v != nil {
		if srv, ok := v.ServerByID(id); ok {
			return srv.Name
		}
	}
	for _, c := range n.known().all() {
		if c.ID == id {
			return c.Name
		}
	}
	return fmt.Sprintf("server %d", id)
}

// watchedHost is the host as the transport sees it. It makes events of lost connections.
type watchedHost struct {
	*cluster.Host
	node *Node
}

// PeerDown implements peer.Receiving.
func (w watchedHost) PeerDown(id uint64) {
	if !w.node.Process.Stopping() {
		w.node.reportedDown.Store(id, true)
		w.node.Process.Events.Add(eventlog.ServerDown, "", "lost the connection to %s", w.node.serverName(id))
	}
	w.node.meetAgain(id)
	w.Host.PeerDown(id)
}

// PeerUp implements peer.Receiving. The first connection is not an event: the start of the server is.
func (w watchedHost) PeerUp(id uint64) {
	if _, was := w.node.reportedDown.LoadAndDelete(id); was {
		w.node.Process.Events.Add(eventlog.ServerUp, "", "connected to %s again", w.node.serverName(id))
	}
	w.node.meetAgain(id)
	w.Host.PeerUp(id)
}

// LeaderWatch returns the function for cluster.GroupConfig.OnLeader. name is empty for the realm group.
// Only the new leader reports its election. Every replica reports a loss, because the leader may be gone.
func (n *Node) LeaderWatch(name string) func(server, term uint64, here bool) {
	what := "the realm"
	if name != "" {
		what = "cluster " + name
	}
	var leader, led uint64 // the last leader, and its term; only turns of the group touch them
	return func(server, term uint64, here bool) {
		switch {
		case here:
			n.Process.Events.Add(eventlog.LeaderElected, name, "%s leads %s (term %v)", n.Process.Name, what, usertext.Term(term))
		case server == 0 && leader != 0:
			n.Process.Events.Add(eventlog.LeaderLost, name, "lost %s as leader of %s (term %v)", n.serverName(leader), what, usertext.Term(led))
		}
		leader, led = server, term
	}
}

// noteRealmFailure makes an event of a core server that takes no part in the realm group.
func (n *Node) noteRealmFailure(err error) {
	kind := eventlog.ServiceFailed
	if errors.Is(err, cluster.ErrMayHaveForgotten) { // it usually returns by itself
		kind = eventlog.ServiceFenced
	}
	n.Process.Events.AddRarely(kind, "the realm", "", "%s takes no part in the realm group: %s", n.Process.Name, fault.Plain(err))
}

// GroupFailed reports that a replica stopped. Other replicas continue. name is that of the cluster, and empty for the realm group.
func (n *Node) GroupFailed(name string, err error) {
	if errors.As(err, new(*cluster.PastError)) {
		return // the event for a fenced replica follows
	}
	n.Process.Logger.Error("a replica stopped", "err", err)
	n.Process.Events.Add(eventlog.ServiceFailed, name, "a replica has stopped: %s", fault.Plain(err))
}
