package repairplan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// DurabilityChange says how far the change of a cluster's durability is, or returns nil if the cluster
// keeps its mode. st is the status of the leader.
func DurabilityChange(c *catalog.ClusterView, st *cluster.Status) *string {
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

// CopiesFirst returns an error while another new service than the one in this seat copies the data of a cluster. New services get
// their copies one after the other, so that the leader and the network have the load of one.
// st is the status of the leader, and down has servers by their ids.
func CopiesFirst(c *catalog.ClusterView, st *cluster.Status, down map[uint64]bool, seat uint64) error {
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

// Progress describes the change of a cluster's services. stage differs while the change gets on, and awaits says what it waits for.
// st is the status of the leader.
func Progress(c *catalog.ClusterView, st *cluster.Status, now time.Time) (stage, awaits string) {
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
