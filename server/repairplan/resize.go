package repairplan

import (
	"slices"
	"strings"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// When a definition changes the services of a cluster, each running service tells its group which seats it shall have. The new
// services ask the leader for replicas, as lost ones do. A changed durability is such a change, too: each service gets a second replica
// on its server, in the log of the new mode. No new replica votes before all have their copy.
//
// Invariant: the services that leave end only when all new ones have applied that exactly they vote.
//
// A switch of sites has two further rules. A promotion continues a cluster as it is if the newest view in the site says that the cluster
// is active there. So no vote may move before a majority of each site has the switch on disk. And an operator may switch back before
// any vote has moved. The log then does not record the new revision, and a later leader could still obey the one before. So the switch
// back ends only when all voters have been told.

// Resize is the repair of a running service whose cluster gets other services, or has got them.
type Resize struct {
	Cluster *catalog.ClusterView
	Told    uint64 // the revision whose seats the replica was told, while the change lasts
	Leads   bool

	Status   *cluster.Status
	Fits     bool              // see cluster.Replica.Fits
	Voters   []uint64          // read after Fits
	Switches map[uint64]uint64 // by server: the revision of the switch that it has on disk, or 0
	Members  Members
	Applied  bool
}

// Next returns the next action. A Wait has a reason only before the group is told: [Progress] describes the rest.
func (r *Resize) Next() Action {
	c := r.Cluster
	switch {
	case c.Resizing == 0 && r.Told != 0:
		// A later definition may have undone the change. The log need not say so, and the replica would pursue it when it leads.
		return Action{Kind: TellGroup, Revision: r.Told}
	case r.Told != c.Resizing:
		return r.tell()
	case c.Resizing == 0 || !r.Leads:
		return Action{Kind: Done}
	case r.Status == nil:
		return Action{Kind: ReadStatus}
	case !r.Fits:
		return Action{Kind: Wait, Soon: true}
	case c.Switching:
		return r.endSwitch()
	case r.Members == nil:
		return Action{Kind: AskMembers}
	}
	lacking, _ := Lacking(c.Services, r.agrees)
	if len(lacking) > 0 {
		return Action{Kind: Wait, Soon: true}
	}
	return Action{Kind: RecordResize}
}

// agrees reports whether a service has applied the voters of the leader.
func (r *Resize) agrees(svc *catalog.ServiceView) bool {
	return slices.Equal(r.Members[svc.ReplicaID].Voters, slices.Sorted(slices.Values(r.Voters)))
}

// tell tells the group its seats, as soon as that is safe.
func (r *Resize) tell() Action {
	c := r.Cluster
	tell := Action{Kind: TellGroup, Revision: c.Resizing}
	switch {
	case !c.Switching:
		return tell
	case r.Status == nil:
		return Action{Kind: ReadStatus}
	case hasVotes(c, r.Status):
		return tell
	case r.Switches == nil:
		return Action{Kind: AskSites}
	}
	for _, site := range []string{c.Active, c.StandbySite} {
		lacking, majority := Lacking(c.In(site), func(svc *catalog.ServiceView) bool { return r.Switches[svc.ServerID] == c.Resizing })
		if majority {
			continue
		}
		servers := make([]string, len(lacking))
		for i, svc := range lacking {
			servers[i] = svc.ServerName
		}
		wait := waitf("the switch needs a majority of site %s, and these servers do not know of it: %s; start them, or run perdure site switch %s",
			site, strings.Join(servers, ", "), c.StandbySite)
		wait.Soon = r.majorityAnswers(c.Services) && r.majorityAnswers(c.Standbys())
		return wait
	}
	return tell
}

func (r *Resize) majorityAnswers(services []catalog.ServiceView) bool {
	_, majority := Lacking(services, func(svc *catalog.ServiceView) bool {
		_, answers := r.Switches[svc.ServerID]
		return answers
	})
	return majority
}

// hasVotes reports whether the votes of a group are where the view wants them.
func hasVotes(c *catalog.ClusterView, st *cluster.Status) bool {
	voters := 0
	for _, seat := range st.Seats {
		if c.Votes(seat.ID) && seat.Learner == 0 {
			voters++
		}
	}
	return !st.Joint && voters == len(c.Services)
}

// endSwitch records a switch when the votes are in the active site for good.
func (r *Resize) endSwitch() Action {
	c := r.Cluster
	if r.Switches == nil {
		return Action{Kind: AskSites}
	}
	logged := r.Status.Revision >= c.Resizing
	lacking, majority := Lacking(c.Services, func(svc *catalog.ServiceView) bool {
		told := logged || r.Members[svc.ReplicaID].Told == c.Resizing
		return told && r.agrees(svc)
	})
	switch {
	case logged && majority: // the old voters stay as learners, so a voter that is down learns it later
		return Action{Kind: RecordResize}
	case len(lacking) > 0:
		return Action{Kind: Wait, Soon: true}
	case !r.Applied: // no voter proposes an earlier change from now on, but the log may have one
		return Action{Kind: ApplyLog}
	}
	return Action{Kind: RecordResize}
}
