package repair

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/server/repairplan"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// ForceQuorum implements perdurepb.AdminServer.
func (rp *Repairer) ForceQuorum(ctx context.Context, m *perdurepb.ForceQuorumRequest) (*perdurepb.ForceQuorumResponse, error) {
	if m.GetCluster() == "" {
		return rp.Realm.ForceGroup(ctx, m)
	}
	if c := rp.Realm.View().ClusterOrPart(m.GetCluster()); c != nil {
		if why := rp.Realm.PromoteInstead(c); why != "" {
			return nil, fault.ForceRefused("%s", why)
		}
	}
	// With an old view, the plan would describe services that the cluster does not have any more.
	if err := rp.Realm.Forming(); err == nil && rp.Realm.Confirm(ctx) != nil {
		return nil, fault.ForceRefused("the realm has no leader, and services of cluster %s cannot start without one; see perdure status, and perdure realm force-quorum --help%s", m.GetCluster(), rp.Realm.OrPromote())
	}
	c, err := rp.Finder.ClusterNamed(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	lost := []*catalog.ClusterView{c}
	if len(rp.Realm.View().OtherParts(m.GetCluster())) > 0 {
		electable := func(c *catalog.ClusterView) bool { return repairplan.CanCommit(rp.settledMembers(ctx, c)) }
		if lost = slices.DeleteFunc(rp.Realm.View().Parts(c.Name), electable); len(lost) == 0 {
			lost = append(lost, c) // it is refused, with the reason
		}
	}
	if len(lost) == 1 {
		return rp.forcePart(ctx, lost[0], m)
	}
	all := &perdurepb.ForceQuorumResponse{Forced: m.GetConfirm()}
	var sources []string
	for _, part := range lost {
		out, err := rp.forcePart(ctx, part, m)
		if err != nil {
			return nil, err
		}
		for _, member := range out.GetMembers() {
			member.Name = part.Name + " " + member.Name
			all.Members = append(all.Members, member)
		}
		if out.GetSource() != "" {
			sources = append(sources, part.Name+" "+out.GetSource())
		}
	}
	all.Source = strings.Join(sources, ", ")
	return all, nil
}

// forcePart forms a cluster again, or a part of one.
func (rp *Repairer) forcePart(ctx context.Context, c *catalog.ClusterView, m *perdurepb.ForceQuorumRequest) (*perdurepb.ForceQuorumResponse, error) {
	members := rp.patientMembers(ctx, c, len(m.GetMissing()))
	out, err := repairplan.WeighForce(c, members, m.GetMissing())
	if err != nil || !m.GetConfirm() {
		return out, err
	}
	var missing []uint64
	for _, svc := range c.Present() {
		if slices.Contains(m.GetMissing(), svc.Name) {
			missing = append(missing, svc.ReplicaID)
		}
	}
	rp.Process.Logger.Warn("an operator forces a quorum", "cluster", c.Name, "missing", m.GetMissing(), "source", out.GetSource())
	rp.Process.Events.Add(eventlog.QuorumForced, c.Name, "cluster %s continues without %s%s", c.Name,
		cmp.Or(strings.Join(m.GetMissing(), ", "), "the data that its services have lost"), guard.By(ctx))
	// longestCall is too short for a large state.
	if err := rp.formAgain(context.WithoutCancel(ctx), rp.Realm.View(), c, missing); err != nil {
		return nil, fault.ForceRefused("cluster %s is not formed again: %v", c.Name, err)
	}
	out.Forced = true
	return out, nil
}

// forceTimeout is how long ForceQuorum waits for servers that have just started and do not
// know yet whether their services have lost anything.
const forceTimeout = 5 * time.Second

// patientMembers returns the members of a cluster when all but the missing ones answer, or
// after a while.
func (rp *Repairer) patientMembers(ctx context.Context, c *catalog.ClusterView, missing int) repairplan.Members {
	for end := time.Now().Add(forceTimeout); ; {
		members := rp.settledMembers(ctx, c)
		if len(members)+missing >= len(c.Present()) || time.Now().After(end) || ctx.Err() != nil {
			return members
		}
		process.Pause(ctx, hosted.PassEvery/10)
	}
}

// settledMembers returns what the servers say of a cluster at one moment.
func (rp *Repairer) settledMembers(ctx context.Context, c *catalog.ClusterView) repairplan.Members {
	first := rp.Services.AskMembers(ctx, c)
	return repairplan.AtOneMoment(first, rp.Services.AskMembers(ctx, c))
}
