package repair

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/translate"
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
		electable := func(c *catalog.ClusterView) bool {
			members := rp.settledMembers(ctx, c)
			return lostquorum.Electable(members) && !anyStuck(members)
		}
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
	out, err := weighForce(c, members, m.GetMissing())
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
	forming, cancel := context.WithTimeout(context.WithoutCancel(ctx), formAgainTimeout) // longestCall is too short for a large state
	defer cancel()
	if why := rp.beginEpoch(forming, rp.Realm.View(), c, missing); why != "" {
		return nil, fault.ForceRefused("cluster %s is not formed again: %s", c.Name, why)
	}
	out.Forced = true
	return out, nil
}

// forceTimeout is how long ForceQuorum waits for servers that have just started and do not
// know yet whether their services have lost anything.
const forceTimeout = 5 * time.Second

// patientMembers returns the members of a cluster when all but the missing ones answer, or
// after a while.
func (rp *Repairer) patientMembers(ctx context.Context, c *catalog.ClusterView, missing int) map[uint64]lostquorum.Member {
	for end := time.Now().Add(forceTimeout); ; {
		members := rp.settledMembers(ctx, c)
		if len(members)+missing >= len(c.Present()) || time.Now().After(end) || ctx.Err() != nil {
			return members
		}
		process.Pause(ctx, hosted.PassEvery/10)
	}
}

func anyStuck(members map[uint64]lostquorum.Member) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(members)), func(m lostquorum.Member) bool { return m.Stuck })
}

// weighForce decides whether a cluster may be formed again from the services that answer.
// It returns an error if that is not necessary, or if the operator has not accounted for
// all others.
func weighForce(c *catalog.ClusterView, members map[uint64]lostquorum.Member, missing []string) (*perdurepb.ForceQuorumResponse, error) {
	for _, name := range missing {
		if !slices.ContainsFunc(c.Present(), func(svc catalog.ServiceView) bool { return svc.Name == name }) {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "cluster %s has no service %q%s", c.Name, name, fault.Suggest(name, c.ServiceNames()))
		}
	}
	out := &perdurepb.ForceQuorumResponse{}
	stuck := anyStuck(members)
	var silent []string
	present, standbys := 0, 0 // that answer: with a vote, and in the standby site
	for _, svc := range c.Present() {
		m, answers := members[svc.ReplicaID]
		state := translate.MemberWhole
		switch gone := slices.Contains(missing, svc.Name); {
		case !answers && !gone:
			silent = append(silent, svc.Name)
		case answers && gone:
			return nil, fault.ForceRefused("service %s of cluster %s is not missing: server %s answers", svc.Name, c.Name, svc.ServerName)
		case m.Leader && !stuck:
			return nil, fault.ForceRefused("cluster %s has a leader, as service %s knows; it needs no forced quorum", c.Name, svc.Name)
		}
		switch {
		case !answers:
			state = translate.MemberMissing
		case m.Lost:
			state = translate.MemberLost
		}
		if answers && !svc.Reader {
			present++
		}
		if answers && svc.Standby {
			standbys++
		}
		out.Members = append(out.Members, &perdurepb.QuorumMember{Name: svc.Name, Server: svc.ServerName, State: state, LastTerm: m.Term, LastIndex: m.Last})
	}
	switch o := lostquorum.Assess(seatsOf(c), members); {
	case c.Resizing != 0 && len(o.Silent) > 0:
		return nil, fault.ForceRefused("cluster %s is getting other services, so all its old and new servers must answer; these do not: %s; start them, or empty servers under the names of those that are gone for good, whose messages are lost", c.Name, strings.Join(o.Silent, ", "))
	case len(silent) > 0:
		return nil, fault.ForceRefused("these services of cluster %s do not answer, and may have newer messages: %s; start their servers, or give each service that is gone for good as --missing", c.Name, strings.Join(silent, ", "))
	case lostquorum.Electable(members) && !stuck:
		return nil, fault.ForceRefused("a majority of cluster %s has its data, and elects a leader by itself", c.Name)
	case brokenOf(c, members) != "":
		return nil, fault.ForceRefused("cluster %s cannot be formed again yet: %s", c.Name, brokenOf(c, members))
	case 2*present <= len(c.Services) && c.HasSites():
		return nil, fault.ForceRefused("only %d of %d services of cluster %s in site %s are there, and a majority is needed: if they are lost, run perdure site promote %s --cluster %s", present, len(c.Services), c.Name, c.Active, c.StandbySite, c.Defined())
	case c.Standby == realm.StandbySync && 2*standbys <= len(c.Standbys()):
		// The missing ones could still be promoted, in the belief that the cluster confirms nothing without them.
		return nil, fault.ForceRefused("cluster %s has standby: sync, and site %s may have confirmed messages that site %s has lost: start its servers, or run perdure site promote %[2]s there; "+
			"if it is gone for good, perdure site promote %[3]s continues with the data that is left", c.Name, c.StandbySite, c.Active)
	case 2*present <= len(c.Services):
		return nil, fault.ForceRefused("only %d of %d services with a vote of cluster %s are there, and a majority is needed: start empty servers under the names of the missing ones, and keep the old data directories", present, len(c.Services), c.Name)
	case len(o.Sources) > 0:
		from := c.Service(o.Sources[0].Seat)
		if !slices.ContainsFunc(c.Present(), func(svc catalog.ServiceView) bool { return svc.ServerID == from.ServerID }) {
			return nil, fault.ForceRefused("server %s has the newest messages of cluster %s, which is leaving it: apply a definition in which the cluster has a service there", from.ServerName, c.Name)
		}
		out.Source = from.Name
	}
	return out, nil
}
