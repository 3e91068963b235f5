package repair

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// When a definition changes the services of a cluster, every running service of the cluster
// tells its group which seats it shall have. The new services ask the leader for replicas, as
// lost ones do (readmit.go). When the group has exactly the new services, and all of them
// have applied that, the leader's server records it in the realm. Only then do the services
// that the cluster has lost end.
//
// A changed durability is such a change, too: every service gets a second replica on its
// server, in the log of the new mode. No new replica votes before all have their copy. So the
// cluster keeps its old mode until it can have the new one everywhere.

// ErrLate means that a service has no data, and never had a first replica: it joined a
// cluster that existed before.
var ErrLate error = lateError{}

type lateError struct{}

func (lateError) Error() string { return "the service has no data yet" }

func (lateError) Is(target error) bool { return target == cluster.ErrMayHaveForgotten }

// resize tells the groups which services they shall have, and the realm when they have them.
func (rp *Repairer) resize(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	answers := rp.tellSwitches(ctx, v, list)
	for _, h := range list {
		c := v.ClusterByID(h.Cluster)
		if c.Resizing == 0 || !h.Running() {
			h.Changing.Store(nil)
			h.Stall.End()
			retell(h, c)
			continue
		}
		if h.Resizing.Load() != c.Resizing {
			if c.Switching {
				rp.awaitSaved(h, c, answers[c.ID])
				continue
			}
			tell(h, c)
		}
		if !h.Group.Leads() {
			h.Stall.End()
			continue
		}
		st, err := h.Group.Status(ctx)
		if err != nil {
			continue
		}
		now := time.Now()
		stage, awaits := resizeStage(c, &st, now)
		h.Stall.Note(now, stage, awaits)
		h.Changing.Store(changes(c, &st))
		if !rp.resized(ctx, c, h, &st) {
			time.AfterFunc(realmnode.SettleEvery, rp.WakeReconciler.Send)
			continue
		}
		result, err := rp.Realm.Submit(ctx, catalog.Resized{Cluster: c.ID, Revision: c.Resizing}.Encode(), true)
		if err != nil || result.Code != catalog.OK {
			rp.Process.Logger.Warn("the realm does not know yet that the cluster has its new services", "cluster", c.Name, "result", result.String(), "err", err)
			continue
		}
		rp.Process.Logger.Info("the cluster has its new services", "cluster", c.Name, "revision", c.Resizing)
		if c.Switching {
			rp.Process.Events.Add(eventlog.Resized, c.Name, "cluster %s has its votes in site %s", c.Name, c.Active)
		} else {
			rp.Process.Events.Add(eventlog.Resized, c.Name, "cluster %s has the services of revision %v", c.Name, usertext.Revision(c.Resizing))
		}
	}
}

// tell tells the group of a service which seats it shall have.
func tell(h *hosted.Member, c *catalog.ClusterView) {
	h.Group.SetMembers(hosted.Members(c), c.Resizing, catalog.Seats(c.Services), catalog.Seats(c.Readers)...)
	h.Resizing.Store(c.Resizing)
}

// retell tells the group of a service the seats with which a resize has ended. A later definition may have undone
// the one that the service knows. The log need not say so, and the replica would pursue that one when it leads.
func retell(h *hosted.Member, c *catalog.ClusterView) {
	if told := h.Resizing.Load(); told != 0 && h.Running() {
		h.Group.SetMembers(hosted.Members(c), told, catalog.Seats(c.Services), catalog.Seats(c.Readers)...)
		h.Resizing.Store(0)
	}
}

// resized reports whether the realm may record that a cluster has its new services. h leads the cluster, and st is
// its status.
func (rp *Repairer) resized(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, st *cluster.Status) bool {
	if c.Switching {
		return rp.switched(ctx, c, h, st)
	}
	return h.Group.Fits(ctx) && rp.agreed(ctx, c, h.Group.Voters())
}

// agreed reports whether all services of a cluster have applied that exactly these replicas
// vote. Before that, the group may need a replica that leaves.
func (rp *Repairer) agreed(ctx context.Context, c *catalog.ClusterView, voters []uint64) bool {
	members := rp.Services.AskMembers(ctx, c)
	for _, svc := range c.Services {
		if !slices.Equal(members[svc.ReplicaID].Voters, slices.Sorted(slices.Values(voters))) {
			return false
		}
	}
	return true
}

// changes says how far the change of a cluster's durability is, or returns nil if the cluster
// keeps its mode. st is the status of the leader.
func changes(c *catalog.ClusterView, st *cluster.Status) *string {
	to := c.Services[0].Durability
	from := to
	for _, svc := range c.Leaving {
		if svc.Durability != to && !svc.Reader {
			from = svc.Durability
		}
	}
	if from == to {
		return nil
	}
	text := fmt.Sprintf("the durability changes from %v to %v; until all services have their copy in the new mode, receipts name %v", from, to, c.Durability)
	ready := 0
	for _, seat := range st.Seats {
		if c.Votes(seat.ID) && hasCopy(st, seat) {
			ready++
		}
	}
	text += fmt.Sprintf("; %d of %d have it", ready, len(c.Services))
	return &text
}

// hasCopy reports whether the replica that is to have the vote of a seat can have it.
func hasCopy(st *cluster.Status, seat cluster.Seat) bool {
	return seat.Learner == 0 || st.Match[seat.Learner] >= seat.Until
}

// copying returns an error while another new service than the one in this seat copies the data
// of a cluster. h leads the cluster. New services get their copies one after the other, so that
// the leader and the network have the load of one.
func (rp *Repairer) copying(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, seat uint64) error {
	st, err := h.Group.Status(ctx)
	if err != nil {
		return err
	}
	return copiesFirst(c, &st, rp.Peers.Down(), seat)
}

// copiesFirst decides for copying. st is the status of the leader, and down has servers by their ids.
func copiesFirst(c *catalog.ClusterView, st *cluster.Status, down map[uint64]bool, seat uint64) error {
	again := slices.ContainsFunc(st.Seats, func(own cluster.Seat) bool { return own.ID == seat && own.Learner != 0 })
	for _, at := range st.Seats {
		if again && !st.Heard[at.Learner] {
			continue // both may have lost their learners, and would wait for each other
		}
		if st.Heard[at.Replica] {
			continue // its replica runs, so no server knows a learner of this seat
		}
		if svc := c.Service(at.ID); at.ID != seat && svc != nil && svc.Late && !hasCopy(st, at) && !down[svc.ServerID] {
			return fmt.Errorf("service %s of cluster %s on server %s gets its copy first", svc.Name, c.Name, svc.ServerName)
		}
	}
	return nil
}

// resizeStage describes the change of a cluster's services for [stall.note]. st is the status of
// the leader.
func resizeStage(c *catalog.ClusterView, st *cluster.Status, now time.Time) (stage, awaits string) {
	stage = fmt.Sprint(c.Resizing, st.Joint)
	seats := map[uint64]cluster.Seat{}
	for _, seat := range st.Seats {
		seats[seat.ID] = seat
		stage += fmt.Sprint(" ", seat.Replica)
		switch {
		case seat.Learner == 0:
		case st.Snapshot[seat.Learner] && st.Heard[seat.Learner]:
			stage += fmt.Sprint(" at ", now.UnixNano()) // the leader does not see how much has arrived
		default:
			stage += fmt.Sprint(" has ", min(st.Match[seat.Learner], seat.Until), hasCopy(st, seat))
		}
	}
	var waits []string
	for _, svc := range c.Services {
		seat, admitted := seats[svc.ReplicaID]
		what := ""
		switch {
		case !admitted:
			what = "has no replica yet"
		case !st.Heard[seat.Replica] && !st.Heard[seat.Learner]:
			what = "does not answer the leader"
		case !hasCopy(st, seat):
			what = "does not get its copy"
		default:
			continue
		}
		waits = append(waits, fmt.Sprintf("service %s on server %s %s", svc.Name, svc.ServerName, what))
	}
	if len(waits) == 0 {
		return stage, "the old or the new services, or the core servers, do not confirm it; see that all servers run and reach each other"
	}
	if c.Switching {
		return stage, strings.Join(waits, ", ") + "; start that server and see its log, or run perdure site switch " + c.StandbySite
	}
	return stage, strings.Join(waits, ", ") + "; start that server and see its log, or apply a definition without it"
}

// watchCore notes how far a change of the core servers is. The realm is small, so the whole
// change counts as one step.
func (rp *Repairer) watchCore(v *catalog.View) {
	if !v.CoreChanging {
		rp.coreStall.End()
		return
	}
	rp.coreStall.Note(time.Now(), fmt.Sprint(v.CoreRevision), "perdure realm core shows which server is missing; start it, or name other core servers")
}

// CoreProblems returns the text for the status if a change of the core servers stalls.
func (rp *Repairer) CoreProblems() []string {
	return rp.coreStall.Problems(time.Now(), "the core servers")
}
