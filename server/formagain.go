package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// If a majority of a cluster may have forgotten something, it can have no leader any more,
// and nobody can give its services new replicas. Then the cluster is formed again, in its
// next epoch. Its services get new replica ids from the realm and begin as those of a new
// cluster do. The cluster then loads what the most advanced of the old replicas had. Its stores
// continue with higher ids: see fork.go.
//
// A cluster does this by itself if all its servers answer, and if its durability mode
// allows the loss. Otherwise an operator decides: see forcequorum.go.

// member is what a server says of one of its services.
type member struct {
	Seat    uint64 `json:"seat,string"`
	Replica uint64 `json:"replica,string"`
	Leader  bool   `json:"leader,omitempty"` // the service knows a leader
	Lost    bool   `json:"lost,omitempty"`   // the replica may have forgotten something
	Allowed bool   `json:"allowed,omitempty"`
	// Term and Last are of the last entry in the replica's log, 0 if the log is empty or
	// cannot be read.
	Term uint64 `json:"term,string"`
	Last uint64 `json:"last,string"`
	// Stranded means that the replica is a new one without a vote, and knows no leader that
	// could give it one.
	Stranded bool `json:"stranded,omitempty"`
	// Replays means that the replica has not applied all that it knows to be committed. So Stranded
	// and Voters may be out of date.
	Replays bool `json:"replays,omitempty"`
	// Voters are the replicas with a vote, as this one knows them, in ascending order. There
	// are none while the configuration is joint.
	Voters []uint64 `json:"voters,omitempty"`
	// Joint has the voters of both halves of a joint configuration, if the replica knows no leader.
	Joint [][]uint64 `json:"joint,omitempty"`
}

// members describes the services of a cluster on this server.
func (s *Server) members(cluster uint64) []member {
	list := make([]member, 0, 1)
	for _, h := range s.of(cluster) {
		m := member{Seat: h.replica, Replica: h.id, Lost: h.lost()}
		if h.running() {
			leader, _ := h.group.Leader()
			if leader == 0 {
				m.Replays, m.Joint = h.withoutLeader()
			}
			m.Leader, m.Stranded = leader != 0, h.stranded()
			m.Voters = slices.Sorted(slices.Values(h.group.Voters()))
		}
		if !m.Lost && h.group == nil {
			continue // it is not known yet whether it has its data
		}
		m.Term, m.Last, m.Allowed = s.engines.position(h.durability, h.copy)
		list = append(list, m)
	}
	return list
}

// position returns the term and index of the last entry of a copy. allowed reports whether
// the durability mode allows the loss that the copy suffered.
func (e *engines) position(d realm.Durability, copyID uint64) (term, last uint64, allowed bool) {
	if there, err := e.exists(d, copyID); err != nil || !there {
		return 0, 0, false
	}
	log, err := e.log(d, copyID)
	if err != nil {
		return 0, 0, false
	}
	if last, err = log.LastIndex(); err == nil {
		term, err = log.Term(last)
	}
	if err != nil {
		return 0, 0, false
	}
	return term, last, log.LossAllowed()
}

// lost reports whether the service does not run because it may have forgotten something.
func (h *hosted) lost() bool { return h.group == nil && errors.Is(h.err, cluster.ErrMayHaveForgotten) }

// stranded reports whether the service has a new replica that has no vote yet, as far as it
// knows, and no leader that could give it one.
func (h *hosted) stranded() bool {
	if h.id == h.replica || h.reader.Load() || !h.running() || slices.Contains(h.group.Voters(), h.id) {
		return false
	}
	leader, _ := h.group.Leader()
	return leader == 0
}

// withoutLeader returns the fields Replays and Joint of a member. A replica that is too busy to say replays.
func (h *hosted) withoutLeader() (replays bool, joint [][]uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), settleEvery)
	defer cancel()
	status, err := h.group.Status(ctx)
	return err != nil || status.Applied < status.Commit, status.Halves
}

// needs says what a lost service waits for.
func (h *hosted) needs() string {
	if why := h.waitsFor.Load(); why != nil {
		return *why
	}
	return "asks for a new replica"
}

// cannotReturn reports whether a lost service needs an operator.
func (h *hosted) cannotReturn() bool { return strings.HasPrefix(h.needs(), "cannot return") }

// askMembers asks the servers of a cluster about its services, and returns them by seat.
// Services whose servers do not answer are missing.
func (s *Server) askMembers(ctx context.Context, c *catalog.ClusterView) map[uint64]member {
	ctx, cancel := context.WithTimeout(ctx, featurePatience)
	defer cancel()
	ids := map[uint64][]uint64{}
	for _, svc := range c.All() {
		ids[svc.ServerID] = []uint64{c.ID}
	}
	found := map[uint64]member{}
	for server, states := range s.statesAt(ctx, ids) {
		for _, m := range states[0].Members {
			if svc := c.Service(m.Seat); svc != nil && svc.ServerID == server {
				found[m.Seat] = m
			}
		}
	}
	return found
}

// settledMembers returns what the servers say of a cluster at one moment. A lost replica
// stays lost, but while the servers are asked, its service may return with another replica.
// So there are two rounds of questions. If both name the same replica as lost, it was lost
// at the moment between the rounds.
func (s *Server) settledMembers(ctx context.Context, c *catalog.ClusterView) map[uint64]member {
	first := s.askMembers(ctx, c)
	second := s.askMembers(ctx, c)
	for seat, m := range second {
		if before, ok := first[seat]; m.Lost && (!ok || !before.Lost || before.Replica != m.Replica) {
			delete(second, seat) // ask again later
		}
	}
	return second
}

// outlook is what can become of a cluster.
type outlook struct {
	dead    bool     // it can never have a leader again
	allowed bool     // the durability mode allows the loss
	sources []member // the replicas with entries, those with the most advanced logs first
	first   uint64   // the first lost seat, whose server acts
	silent  []string // servers that do not answer
}

// foresee decides what can become of a cluster. It does so from what its servers say at one
// moment. In every configuration that the group can have, each seat has one vote. So if a
// majority of the seats is lost, no leader can be elected. While the cluster gets other
// services, only its replicas know which seats have a vote. A read replica has none, but may have
// the most advanced log of those that are left.
func foresee(c *catalog.ClusterView, members map[uint64]member) outlook {
	o := outlook{allowed: true}
	lost := 0
	for _, svc := range c.All() {
		m, ok := members[svc.ReplicaID]
		if !ok {
			o.silent = append(o.silent, svc.ServerName)
			continue
		}
		if m.Lost && !svc.Reader {
			if lost++; lost == 1 {
				o.first = m.Seat
			}
			neverRan := svc.Late && m.Replica == m.Seat // so it has lost nothing
			o.allowed = o.allowed && (m.Allowed || svc.Durability == realm.Memory || neverRan)
		}
		if m.Last > 0 {
			o.sources = append(o.sources, m)
		}
	}
	slices.SortStableFunc(o.sources, func(a, b member) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Last, a.Last))
	})
	if o.dead = 2*lost >= len(c.Services); c.Resizing != 0 {
		o.dead = lost > 0 && len(o.silent) == 0 && !mayElect(members)
	}
	return o
}

// mayElect reports whether the replicas that have their data may elect a leader, or have one. A
// replica whose configuration is joint names no voters.
func mayElect(members map[uint64]member) bool {
	for _, m := range members {
		if !m.Lost && len(m.Voters) == 0 {
			return true
		}
	}
	return electable(members)
}

// leaveStranded ends the stranded replica of a service for good if its cluster can have no
// leader without such replicas. Then the service counts as lost, and the cluster can be formed
// again. A replica may always end: what it has stays in its log.
func (r *reconciler) leaveStranded(ctx context.Context, c *catalog.ClusterView, h *hosted) {
	members := r.server.settledMembers(ctx, c)
	if !onlyStranded(c, members) {
		return
	}
	if _, err := r.end(ctx, c, h.replica); err == nil {
		r.server.logger.Warn("a new replica ends before it got its vote, because its cluster has lost its majority", "cluster", c.Name, "service", h.name, "replica", h.id, "members", members)
	}
}

// onlyStranded reports whether a cluster has no majority without its stranded replicas. After a restart of all
// servers, a replica may have a vote that only another one knows of. So all must have said what they know.
func onlyStranded(c *catalog.ClusterView, members map[uint64]member) bool {
	without := maps.Clone(members)
	for seat, m := range members {
		if m.Leader || m.Replays || winsJoint(m, members) {
			return false
		}
		counted := false // another replica knows that it has a vote
		for _, other := range members {
			counted = counted || slices.Contains(other.Voters, m.Replica)
		}
		m.Lost = m.Lost || m.Stranded && !counted
		without[seat] = m
	}
	o := foresee(c, without)
	return o.dead && len(o.silent) == 0
}

// winsJoint reports whether a replica can be elected in its joint configuration. A replica may return to
// one after a crash, because the log does not record each commit. Stranded replicas vote, too.
func winsJoint(m member, members map[uint64]member) bool {
	for _, half := range m.Joint {
		votes := 0
		for _, o := range members {
			if !o.Lost && slices.Contains(half, o.Replica) && cmp.Or(cmp.Compare(m.Term, o.Term), cmp.Compare(m.Last, o.Last)) >= 0 {
				votes++
			}
		}
		if 2*votes <= len(half) {
			return false
		}
	}
	return len(m.Joint) > 0 && slices.Contains(m.Joint[0], m.Replica)
}

// formAgain has a cluster formed again if that is necessary and may happen without an
// operator. It returns what a lost service waits for, or why it cannot return.
func (r *reconciler) formAgain(ctx context.Context, v *catalog.View, c *catalog.ClusterView, h *hosted) string {
	members := r.server.settledMembers(ctx, c)
	o := foresee(c, members)
	if why := r.server.lacking(ctx, featureReadmit, serversOf(c), askAlways).until(); why != "" && !o.dead {
		why = "returns with a new replica when " + why
		if c.Durability == realm.Memory {
			why += "; save the cluster before you restart them, because they lose its messages"
		}
		return why
	}
	switch {
	case !o.dead && len(o.silent) > 0:
		return "waits for the leader of the cluster, or for servers that do not answer: " + strings.Join(o.silent, ", ")
	case !o.dead && c.Resizing != 0 && !electable(members):
		return noMajority
	case !o.dead:
		return "waits for the leader of the cluster, which gives it a new replica"
	case len(o.silent) > 0:
		return "waits for all servers of the cluster, because a majority may have forgotten something; these do not answer: " + strings.Join(o.silent, ", ")
	case !o.allowed:
		return noMajority
	case o.first != h.replica:
		return "waits for the other services, which form the cluster again"
	}
	if why := r.server.beginEpoch(ctx, v, c, nil); why != "" {
		return "waits: the cluster cannot be formed again yet: " + why
	}
	return "waits for the other services, which form the cluster again"
}

// noMajority says that a cluster cannot recover by itself.
const noMajority = "cannot return: the cluster has lost its majority; if all disks are mounted, run perdure cluster force-quorum"

// beginEpoch has a dead cluster formed again. It returns why that is not possible yet.
func (s *Server) beginEpoch(ctx context.Context, v *catalog.View, c *catalog.ClusterView, missing []uint64) string {
	servers := map[uint64]string{}
	for _, srv := range v.Servers {
		if srv.Core {
			servers[srv.ID] = srv.Name
		}
	}
	for _, svc := range c.Present() {
		if servers[svc.ServerID] = svc.ServerName; slices.Contains(missing, svc.ReplicaID) {
			delete(servers, svc.ServerID) // it is gone, also as a core server
		}
	}
	if names := s.lacking(ctx, featureFormAgain, servers, askAlways); len(names) > 0 {
		return "servers do not answer, or must be upgraded first: " + strings.Join(names, ", ")
	}
	if why := s.outOfDate(ctx, v); why != "" {
		return why
	}
	members, err := s.endReplicas(ctx, c, missing)
	if err != nil {
		return err.Error()
	}
	next := catalog.FormAgain{Cluster: c.ID, Epoch: c.Epoch + 1, Missing: missing, Replicas: c.Replicas()}
	logger := s.logger.With("cluster", c.Name, "epoch", next.Epoch)
	o := foresee(c, members)
	saves := len(o.sources) == 0
	if saves { // the epoch begins without messages, or with the state that the present one has not loaded
		next.StateHash, next.Suspended = c.StateHash, c.Suspended
	}
	for _, m := range o.sources {
		from := c.Service(m.Seat)
		saved, err := s.askForState(ctx, c, members, m)
		if err != nil {
			// Another service may lack messages that this one has, so wait for it.
			return fmt.Sprintf("the state of service %s is not saved yet: %v", from.Name, err)
		}
		if saved.Damaged != "" {
			logger.Warn("the data of a service is damaged; the next one is tried", "service", from.Name, "err", saved.Damaged)
			continue
		}
		next.StateHash, next.Suspended, saves = saved.StateHash, saved.Suspended, true
		copying, cancel := withReserve(ctx)
		err = s.copyState(copying, c, m.Seat, saved, missing)
		cancel()
		if err != nil && !slices.ContainsFunc(c.Services, func(svc catalog.ServiceView) bool { return svc.ServerID == from.ServerID }) {
			return fmt.Sprintf("no server of the next epoch has the state of service %s yet: %v", from.Name, err)
		}
		if err != nil {
			logger.Warn("only one server has the state with which the epoch begins; do not lose that server until the cluster runs", "server", from.ServerName, "err", err)
		}
		break
	}
	if !saves {
		return "the data of all services is damaged"
	}
	switch result, err := s.realm.submit(ctx, next.Encode(), true); {
	case err != nil:
		return fmt.Sprintf("the realm's leader does not answer: %v", err)
	case result.Code != catalog.OK:
		logger.Error("cluster not formed again", "detail", result.Detail)
		return result.Detail
	}
	logger.Warn("cluster is formed again, because a majority of it had forgotten something", "state", next.StateHash)
	s.events.Add(eventlog.Reformed, c.Name, "cluster %s begins epoch %d from the best state that is left", c.Name, next.Epoch)
	return ""
}

// withReserve returns a context that ends soon enough before ctx to still change the realm.
func withReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, end.Add(-2*proposeTimeout))
	}
	return context.WithCancel(ctx)
}

// outOfDate returns why v may not be the newest view of the realm, or "". A server that has just
// started may know only an earlier one, in which a cluster has other replicas. Then it would form
// the cluster again without the data of the present ones. The realm refuses this claim, and so
// changes nothing. Its answer names the newest revision.
func (s *Server) outOfDate(ctx context.Context, v *catalog.View) string {
	r, err := s.realm.submit(ctx, catalog.Claim{Cluster: catalog.RealmGroup, Server: s.serverID(), Tag: 1}.Encode(), true)
	switch {
	case err != nil:
		return fmt.Sprintf("the realm's leader does not answer: %v", err)
	case r.Revision != v.Revision:
		return fmt.Sprintf("this server knows revision %d of the definition, and the newest is %d", v.Revision, r.Revision)
	}
	return ""
}

// formAgainPatience bounds an attempt to form a cluster again, with the time for saving its
// state.
const formAgainPatience = 10 * time.Minute
