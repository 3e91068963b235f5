package realmnode

import (
	"context"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/submit"
)

// When an operator changes the core servers, every core server tells its replica of the realm
// group which seats the group shall have. The new core servers ask the leader for replicas
// (rejoin.go). When the group has exactly the new seats, and all new core servers have
// applied that, the leader records it in the realm. Only then do the replicas of the old core
// servers end.

// applyCoreChange tells the realm group which core servers it shall have, and the realm when it has them.
// It reports whether that is still to come.
func (n *Node) applyCoreChange(ctx context.Context, v *catalog.View) (changing bool) {
	g := n.Group()
	if g == nil || v == nil || v.CoreRevision == 0 {
		return false
	}
	if n.told.Load() != v.CoreRevision {
		var seats []uint64
		for _, c := range n.Core() {
			seats = append(seats, c.Seat)
		}
		g.SetMembers(n.members(epochOfReplica(n.replica())), v.CoreRevision, seats)
		n.told.Store(v.CoreRevision) // after that, because Readmit calls this concurrently
	}
	if !v.CoreChanging || !g.Leads() || !g.Fits(ctx) || !n.agreed(ctx, g.Voters()) {
		return v.CoreChanging
	}
	ctx, cancel := context.WithTimeout(ctx, submit.Timeout)
	defer cancel()
	result, err := n.Submit(ctx, catalog.CoreChanged{Revision: v.CoreRevision}.Encode(), true)
	if err != nil || result.Code != catalog.OK {
		n.logger.Warn("the realm does not know yet that it has its new core servers", "result", result.String(), "err", err)
		return true
	}
	n.logger.Info("the realm has its new core servers", "core", names(n.Core()))
	n.Process.Events.Add(eventlog.RealmCore, "", "the core servers are %s", names(n.Core()))
	return false
}

// agreed reports whether all core servers have applied that exactly these replicas vote. Before
// that, the group may need a replica that leaves.
func (n *Node) agreed(ctx context.Context, voters []uint64) bool {
	answers := n.askOthers(ctx)
	for _, c := range n.known().core {
		if h, ok := answers[c.Name]; c.Name != n.Process.Name && (!ok || !slices.Equal(h.Voters, slices.Sorted(slices.Values(voters)))) {
			return false
		}
	}
	return true
}

// askOthers asks the other core servers, and returns the answers by name.
func (n *Node) askOthers(ctx context.Context) map[string]hello {
	answers := map[string]hello{}
	for c, h := range peers.Gather(slices.Values(n.others()), func(c CoreServer) (hello, error) { return n.formation.ask(ctx, c) }) {
		answers[c.Name] = h
	}
	return answers
}

// superseded ends this server's replica and returns an error if the realm group was formed
// again without this server. A promotion ends the replica in another way: see hear.
func (n *Node) superseded(answers map[string]hello) error {
	if !n.epochs.TryLock() {
		return nil // a new epoch begins here
	}
	defer n.epochs.Unlock()
	own := n.member()
	for _, h := range answers {
		if h.Epoch > own.Epoch && h.Promotions == own.Promotions && h.Realm == n.formation.realm() {
			n.stop()
			return fmt.Errorf("%w: the realm group was formed again without this server", cluster.ErrMayHaveForgotten)
		}
	}
	return nil
}

// isRetired reports whether the realm group has no place for this server's replica any more,
// although this is a core server. That happens if an operator makes a server a core server
// again before it has left them.
func (n *Node) isRetired(answers map[string]hello) bool {
	return n.IsCore() && retired(n.replica(), answers)
}

// retired reports whether a group has given up a replica, and does not need it any more to elect
// a leader: all voters have applied a configuration without it.
func retired(replica uint64, answers map[string]hello) bool {
	agree, voters := 0, leaderOf(answers).Voters
	for _, h := range answers {
		if slices.Contains(voters, h.Replica) && slices.Equal(h.Voters, voters) {
			agree++
		}
	}
	return agree == len(voters) && excluded(replica, answers)
}

// excluded reports whether the leader's configuration of the group is without a replica.
func excluded(replica uint64, answers map[string]hello) bool {
	leader := leaderOf(answers)
	return len(leader.Replicas) > 0 && !slices.Contains(leader.Replicas, replica)
}

// leaderOf returns what the leader says, if it answers and its configuration is not joint.
func leaderOf(answers map[string]hello) (leader member) {
	for _, h := range answers {
		if len(h.Replicas) > 0 && (len(leader.Replicas) == 0 || h.newer(leader) > 0) {
			leader = h.member
		}
	}
	return leader
}

// hasLeft reports whether this server has left the core servers since its replica began. It may
// be a core server again, in another seat. The view may be older than the replica, because the
// replica applies its log again. So the leader of the group must confirm that.
func (n *Node) hasLeft(ctx context.Context) bool {
	seat, replica, err := n.heldReplica()
	if n.founded().Zero() || replica == 0 && err == nil {
		return false
	}
	self := n.self()
	return (self == nil || self.Seat != seat) && excluded(replica, n.askOthers(ctx))
}

// Needed returns the core servers, without one of them, that must know a command of the realm
// group. Those that leave and are down need not.
func (n *Node) Needed(without string) map[uint64]string {
	servers, down := map[uint64]string{}, n.Peers.Down()
	for _, c := range n.known().leaving {
		if !down[c.ID] {
			servers[c.ID] = c.Name
		}
	}
	for _, c := range n.known().core {
		servers[c.ID] = c.Name
	}
	for id, name := range servers {
		if name == without {
			delete(servers, id)
		}
	}
	return servers
}

func names(core []CoreServer) string {
	list := make([]string, len(core))
	for i, c := range core {
		list[i] = c.Name
	}
	return strings.Join(list, ",")
}

// CoreServers implements perdurepb.AdminServer.
func (n *Node) CoreServers(ctx context.Context, _ *perdurepb.CoreServersRequest) (*perdurepb.CoreServersResponse, error) {
	if err := n.Forming(); err != nil {
		return nil, err
	}
	v, known := n.View(), n.known()
	answers := n.askOthers(ctx)
	answers[n.Process.Name] = n.formation.hello()
	r := &perdurepb.CoreServersResponse{Revision: v.CoreRevision, Changing: v.CoreChanging}
	for _, c := range known.core {
		r.Servers = append(r.Servers, &perdurepb.CoreServer{Name: c.Name, Address: c.Addr, State: coreState(c.Name, answers)})
	}
	for _, c := range known.leaving {
		r.Servers = append(r.Servers, &perdurepb.CoreServer{Name: c.Name, Address: c.Addr, State: coreState(c.Name, answers), Leaving: true})
	}
	return r, nil
}

// coreState returns the state of a core server, from what the core servers say.
func coreState(name string, answers map[string]hello) string {
	h, ok := answers[name]
	voter := slices.Contains(h.Voters, h.Replica)
	for _, other := range answers {
		voter = voter || other.Leads && slices.Contains(other.Voters, h.Replica)
	}
	switch {
	case !ok:
		return "down"
	case h.Leads:
		return "leader"
	case h.Lost || !voter:
		return "rejoining"
	}
	return "follower"
}
