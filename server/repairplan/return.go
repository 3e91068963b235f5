package repairplan

import (
	"strings"

	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm/catalog"
)

// A service whose copy may have forgotten something returns with a new replica: see package cluster, membership.go. If a majority
// needs that, no leader can give them one. Then the cluster is formed again.
//
// Invariant: servers form a cluster again only if it can never have a leader, all its servers answer, and its durability mode allows
// the loss. Otherwise an operator decides.
//
// For example, three servers restart a cluster in memory. Each asks for a replica in vain. The one with the first seat forms it again.

// Return is the repair of a service that is lost, or whose new replica hears no leader.
type Return struct {
	Cluster *catalog.ClusterView
	Seat    uint64
	Lost    bool

	// Of a lost service.
	Switching *catalog.ClusterView // the cluster in the newest view, if that is in a switch of sites
	GaveUp    bool                 // somebody has ended its replica
	Ended     bool                 // and its log still counts as whole
	Broken    string               // why the disk can keep no new replica
	Refused   bool

	// Of one that runs.
	Stranded bool  // its replica has no vote yet, as far as it knows
	Retired  *bool // nil before the question

	Rounds []Members
}

// Next returns the next action.
func (r *Return) Next() Action {
	if !r.Lost {
		return r.withoutLeader()
	}
	switch c := r.Switching; {
	case c != nil && c.Votes(r.Seat) && r.GaveUp: // a promotion may be reading the log
		return waitf("waits for the promotion of its cluster; repeat perdure site promote %s --cluster %s, "+
			"or undo it with perdure site switch %s --cluster %[2]s", c.Active, c.Defined(), c.StandbySite)
	case r.Ended: // a leader excuses a standby that asks
		return Action{Kind: Supersede}
	case r.Broken != "":
		return Action{Kind: Wait, Why: r.Broken, Operator: true}
	case !r.Refused:
		return Action{Kind: AskForReplica}
	case len(r.Rounds) < 2:
		return Action{Kind: AskMembers}
	}
	return r.afterRefusal(AtOneMoment(r.Rounds[0], r.Rounds[1]))
}

// OthersForm is what a lost service waits for while its cluster is formed again.
const OthersForm = "waits for the other services, which form the cluster again"

func (r *Return) afterRefusal(members Members) Action {
	c := r.Cluster
	o := Assess(c, members)
	silent := strings.Join(o.Silent, ", ")
	noMajority := Action{Kind: Wait, Operator: true, Why: "the cluster has lost its majority; if all disks are mounted, run perdure cluster force-quorum"}
	switch {
	case c.Beginning != nil: // the logs may end in different eras, and only an operator can accept that
		return waitf("waits for the promotion of site %s; if that was interrupted, run perdure site promote again", c.Active)
	case !o.Dead && len(o.Silent) > 0:
		return waitf("waits for the leader of the cluster, or for servers that do not answer: %s", silent)
	case !o.Dead && c.Resizing != 0 && !lostquorum.Electable(members):
		return noMajority
	case !o.Dead:
		return waitf("waits for the leader of the cluster, which gives it a new replica")
	case len(o.Silent) > 0:
		return waitf("waits for all servers of the cluster, because a majority may have forgotten something; these do not answer: %s", silent)
	case Broken(c, members) != "":
		return waitf("waits: %s", Broken(c, members))
	case !o.Allowed:
		return noMajority
	case o.First != r.Seat:
		return waitf(OthersForm)
	}
	return Action{Kind: FormAgain}
}

// withoutLeader ends a new replica that cannot work, so that its service counts as lost. The server keeps its log.
//
// A leader replaces a replica that runs if it gets an earlier request of the same server late. Nobody tells that replica: it only hears
// no leader. And replicas without a vote may keep a cluster from counting as dead, although it can elect nobody.
func (r *Return) withoutLeader() Action {
	switch {
	case r.Retired == nil && r.Cluster.Stays(r.Seat):
		return Action{Kind: AskRetired}
	case r.Retired != nil && *r.Retired:
		return Action{Kind: EndReplica, Why: "the cluster has replaced it"}
	case !r.Stranded:
		return Action{Kind: Done}
	case len(r.Rounds) < 2:
		return Action{Kind: AskMembers}
	case lostquorum.OnlyStranded(seatsOf(r.Cluster), AtOneMoment(r.Rounds[0], r.Rounds[1])):
		return Action{Kind: EndReplica, Why: "it has no vote yet, and its cluster has lost its majority"}
	}
	return Action{Kind: Done}
}
