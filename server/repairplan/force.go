package repairplan

import (
	"maps"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/translate"
)

// CanCommit reports whether a cluster has or can elect a leader that commits entries.
func CanCommit(members Members) bool { return lostquorum.Electable(members) && !anyStuck(members) }

func anyStuck(members Members) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(members)), func(m lostquorum.Member) bool { return m.Stuck })
}

// WeighForce decides whether a cluster may be formed again from the services that answer.
// It returns an error if that is not necessary, or if the operator has not accounted for
// all others.
func WeighForce(c *catalog.ClusterView, members Members, missing []string) (*perdurepb.ForceQuorumResponse, error) {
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
	switch o := Assess(c, members); {
	case c.Resizing != 0 && len(o.Silent) > 0:
		return nil, fault.ForceRefused("cluster %s is getting other services, so all its old and new servers must answer; these do not: %s; "+
			"start them, or empty servers under the names of those that are gone for good, whose messages are lost", c.Name, strings.Join(o.Silent, ", "))
	case len(silent) > 0:
		return nil, fault.ForceRefused("these services of cluster %s do not answer, and may have newer messages: %s; "+
			"start their servers, or give each service that is gone for good as --missing", c.Name, strings.Join(silent, ", "))
	case CanCommit(members):
		return nil, fault.ForceRefused("a majority of cluster %s has its data, and elects a leader by itself", c.Name)
	case Broken(c, members) != "":
		return nil, fault.ForceRefused("cluster %s cannot be formed again yet: %s", c.Name, Broken(c, members))
	case 2*present <= len(c.Services) && c.HasSites():
		return nil, fault.ForceRefused("only %d of %d services of cluster %s in site %s are there, and a majority is needed: "+
			"if they are lost, run perdure site promote %s --cluster %s", present, len(c.Services), c.Name, c.Active, c.StandbySite, c.Defined())
	case c.Standby == realm.StandbySync && 2*standbys <= len(c.Standbys()):
		// The missing ones could still be promoted, in the belief that the cluster confirms nothing without them.

		return nil, fault.ForceRefused("cluster %s has standby: sync, and site %s may have confirmed messages that site %s has lost: start its servers, or run perdure site promote %[2]s there; "+
			"if it is gone for good, perdure site promote %[3]s continues with the data that is left", c.Name, c.StandbySite, c.Active)
	case 2*present <= len(c.Services):
		return nil, fault.ForceRefused("only %d of %d services with a vote of cluster %s are there, and a majority is needed: "+
			"start empty servers under the names of the missing ones, and keep the old data directories", present, len(c.Services), c.Name)
	case len(o.Sources) > 0:
		from := c.Service(o.Sources[0].Seat)
		if !slices.ContainsFunc(c.Present(), func(svc catalog.ServiceView) bool { return svc.ServerID == from.ServerID }) {
			return nil, fault.ForceRefused("server %s has the newest messages of cluster %s, which is leaving it: "+
				"apply a definition in which the cluster has a service there", from.ServerName, c.Name)
		}
		out.Source = from.Name
	}
	return out, nil
}
