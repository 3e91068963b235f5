package repair

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// If a majority of a cluster may have forgotten something, it can have no leader any more,
// and nobody can give its services new replicas. Then the cluster is formed again, in its
// next epoch. Its services get new replica ids from the realm and begin as those of a new
// cluster do. The cluster then loads what the most advanced of the old replicas had. Its stores
// continue with higher ids: see package reconcile, fork.go.
//
// A cluster does this by itself if all its servers answer, and if its durability mode
// allows the loss. Otherwise an operator decides: see forcequorum.go. Package lostquorum has the decisions.

// settledMembers returns what the servers say of a cluster at one moment. A lost replica
// stays lost, but while the servers are asked, its service may return with another replica.
// So there are two rounds of questions. If both name the same replica as lost, it was lost
// at the moment between the rounds.
func (rp *Repairer) settledMembers(ctx context.Context, c *catalog.ClusterView) map[uint64]lostquorum.Member {
	first := rp.Services.AskMembers(ctx, c)
	second := rp.Services.AskMembers(ctx, c)
	for seat, m := range second {
		if before, ok := first[seat]; m.Lost && (!ok || !before.Lost || before.Replica != m.Replica) {
			delete(second, seat) // ask again later
		}
	}
	return second
}

// seatsOf describes a cluster to package lostquorum.
func seatsOf(c *catalog.ClusterView) lostquorum.Cluster {
	out := lostquorum.Cluster{Resizing: c.Resizing != 0}
	for i, svc := range c.All() {
		out.Seats = append(out.Seats, lostquorum.Seat{
			ID: svc.ReplicaID, Server: svc.ServerName, Reader: svc.Reader, Late: svc.Late, Memory: svc.Durability == realm.Memory,
			Leaving: i >= len(c.Services)+len(c.Readers),
		})
	}
	return out
}

// leaveStranded ends the stranded replica of a service for good if its cluster can have no
// leader without such replicas. Then the service counts as lost, and the cluster can be formed
// again. A replica may always end: what it has stays in its log.
func (rp *Repairer) leaveStranded(ctx context.Context, c *catalog.ClusterView, h *hosted.Member) {
	members := rp.settledMembers(ctx, c)
	if !lostquorum.OnlyStranded(seatsOf(c), members) {
		return
	}
	if _, err := rp.retireReplica(ctx, c, h.Seat); err == nil {
		rp.Process.Logger.Warn("a new replica ends before it got its vote, because its cluster has lost its majority", "cluster", c.Name, "service", h.Name, "replica", h.Replica, "members", members)
	}
}

// formAgain has a cluster formed again if that is necessary and may happen without an
// operator. It returns what a lost service waits for, and whether it cannot return without an operator.
func (rp *Repairer) formAgain(ctx context.Context, v *catalog.View, c *catalog.ClusterView, h *hosted.Member) (why string, operator bool) {
	members := rp.settledMembers(ctx, c)
	o := lostquorum.Assess(seatsOf(c), members)
	switch {
	case c.Beginning != nil: // the logs may end in different eras, and only an operator can accept that
		return "waits for the promotion of site " + c.Active + "; if that was interrupted, run perdure site promote again", false
	case !o.Dead && len(o.Silent) > 0:
		return "waits for the leader of the cluster, or for servers that do not answer: " + strings.Join(o.Silent, ", "), false
	case !o.Dead && c.Resizing != 0 && !lostquorum.Electable(members):
		return noMajority, true
	case !o.Dead:
		return "waits for the leader of the cluster, which gives it a new replica", false
	case len(o.Silent) > 0:
		return "waits for all servers of the cluster, because a majority may have forgotten something; these do not answer: " + strings.Join(o.Silent, ", "), false
	case brokenOf(c, members) != "":
		return "waits: " + brokenOf(c, members), false
	case !o.Allowed:
		return noMajority, true
	case o.First != h.Seat:
		return "waits for the other services, which form the cluster again", false
	}
	if why := rp.beginEpoch(ctx, v, c, nil); why != "" {
		return "waits: the cluster cannot be formed again yet: " + why, false
	}
	return "waits for the other services, which form the cluster again", false
}

// brokenOf looks for a server whose disk is too damaged for a new replica. It returns advice for the operator, or "".
func brokenOf(c *catalog.ClusterView, members map[uint64]lostquorum.Member) string {
	for _, svc := range c.Present() {
		if why := members[svc.ReplicaID].Broken; why != "" && members[svc.ReplicaID].Lost {
			return "on server " + svc.ServerName + ", " + why
		}
	}
	return ""
}

// noMajority says that a cluster cannot recover by itself.
const noMajority = "the cluster has lost its majority; if all disks are mounted, run perdure cluster force-quorum"

// beginEpoch has a dead cluster formed again. It returns why that is not possible yet.
func (rp *Repairer) beginEpoch(ctx context.Context, v *catalog.View, c *catalog.ClusterView, missing []uint64) string {
	if why := rp.outOfDate(ctx, v); why != "" {
		return why
	}
	members, err := rp.endReplicas(ctx, c, missing)
	if err != nil {
		return err.Error()
	}
	next := catalog.FormAgain{Cluster: c.ID, Epoch: c.Epoch + 1, Missing: missing, Replicas: c.Replicas()}
	logger := rp.Process.Logger.With("cluster", c.Name, "epoch", next.Epoch)
	o := lostquorum.Assess(seatsOf(c), members)
	saves := len(o.Sources) == 0
	if saves { // the epoch begins without messages, or with the state that the present one has not loaded
		next.StateHash, next.Suspended = c.StateHash, c.Suspended
		if err := rp.askForBehind(ctx, c, members, 0); err != nil {
			return "the messages of a damaged log are not set aside yet: " + err.Error()
		}
	}
	ofShutdown := c.Durability == realm.Memory && !c.HasSites() && (c.StateHash == "" || len(c.LosslessSeats) > 0)
	if saves && ofShutdown {
		next.StateHash = "" // an earlier final state may be loaded already, and its files renamed
	}
	if saves && ofShutdown && len(missing) == 0 && c.Resizing == 0 {
		hash, all, err := rp.askForFinal(ctx, c)
		if err != nil {
			return "a server has not said whether it has a saved state: " + err.Error()
		}
		next.StateHash, next.Lossless = hash, all && v.Level >= catalog.LevelLossless
	}
	for _, m := range o.Sources {
		from := c.Service(m.Seat)
		saved, err := rp.askForState(ctx, c, members, m)
		if err != nil {
			// Another service may lack messages that this one has, so wait for it.
			return fmt.Sprintf("the state of service %s is not saved yet: %v", from.Name, err)
		}
		if saved.Damaged != "" {
			logger.Warn("the data of a service is damaged; the next one is tried", "service", from.Name, "err", saved.Damaged)
			continue
		}
		if saved.Unloaded {
			holder, first, err := rp.askForBeginning(ctx, c, members)
			if err != nil {
				return fmt.Sprintf("server %s has not offered the state with which epoch %d began: %v", holder.ServerName, c.Epoch, err)
			}
			if holder != nil {
				from, saved = holder, first
			}
		}
		next.StateHash, next.Suspended, saves = saved.StateHash, saved.Suspended, true
		copying, cancel := withReserve(ctx)
		err = rp.copyState(copying, c, from.ReplicaID, saved, missing)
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
	switch result, err := rp.Realm.Submit(ctx, next.Encode(), true); {
	case err != nil:
		return fmt.Sprintf("the realm's leader does not answer: %v", err)
	case result.Code != catalog.OK:
		logger.Error("cluster not formed again", "detail", result.Detail)
		return result.Detail
	}
	logger.Warn("cluster is formed again, because a majority of it had forgotten something", "state", next.StateHash)
	rp.Process.Events.Add(eventlog.Reformed, c.Name, "cluster %s begins epoch %d from the best state that is left", c.Name, next.Epoch)
	return ""
}

// withReserve returns a context that ends soon enough before ctx to still change the realm.
func withReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, end.Add(-2*submit.Timeout))
	}
	return context.WithCancel(ctx)
}

// outOfDate returns why v may not be the newest view of the realm, or "". A server that has just
// started may know only an earlier one, in which a cluster has other replicas. Then it would form
// the cluster again without the data of the present ones. The realm refuses this claim, and so
// changes nothing. Its answer names the newest revision.
func (rp *Repairer) outOfDate(ctx context.Context, v *catalog.View) string {
	r, err := rp.Realm.Submit(ctx, catalog.Claim{Cluster: catalog.RealmGroup, Server: rp.Process.ServerID(), Tag: 1}.Encode(), true)
	switch {
	case err != nil:
		return fmt.Sprintf("the realm's leader does not answer: %v", err)
	case r.Revision != v.Revision:
		return fmt.Sprintf("this server knows revision %v of the definition, and the newest is %v",
			usertext.Revision(v.Revision), usertext.Revision(r.Revision))
	}
	return ""
}

// formAgainTimeout bounds an attempt to form a cluster again, with the time for saving its
// state.
const formAgainTimeout = 10 * time.Minute
