package repairplan

import (
	"maps"
	"slices"

	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// Members are what the servers of a cluster say of its services, by seat. A server that does not answer is missing.
type Members = map[uint64]lostquorum.Member

// AtOneMoment joins two rounds of questions. A lost replica stays lost, but while the servers are asked, its service may return with
// another replica. If both rounds name the same replica as lost, it was lost at the moment between them. Otherwise it counts as silent.
func AtOneMoment(first, second Members) Members {
	both := maps.Clone(second)
	maps.DeleteFunc(both, func(seat uint64, m lostquorum.Member) bool {
		before := first[seat]
		return m.Lost && (!before.Lost || before.Replica != m.Replica)
	})
	return both
}

// Assess is [lostquorum.Assess] for a cluster of the realm.
func Assess(c *catalog.ClusterView, members Members) lostquorum.Outlook {
	return lostquorum.Assess(seatsOf(c), members)
}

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

// Broken looks for a server whose disk is too damaged for a new replica. It returns advice for the operator, or "".
func Broken(c *catalog.ClusterView, members Members) string {
	for _, svc := range c.Present() {
		if m := members[svc.ReplicaID]; m.Broken != "" && m.Lost {
			return "on server " + svc.ServerName + ", " + m.Broken
		}
	}
	return ""
}

// CountOn reports whether the voters count on a replica that has taken over a seat. A replica campaigns with the configuration that it
// has applied. If the next server fails before the last replica has applied the new one, the group may find no leader. So a server is
// not ready before that: whoever restarts servers in turn waits for it. Nobody waits for a server that does not answer.
func CountOn(c *catalog.ClusterView, members Members, replica uint64) bool {
	for _, svc := range c.Services {
		m, answers := members[svc.ReplicaID]
		if answers && !m.Lost && !slices.Contains(m.Voters, replica) {
			return false
		}
	}
	return true
}

// Lacking returns the services that fail a test, and reports whether the others are a majority.
func Lacking(services []catalog.ServiceView, passes func(*catalog.ServiceView) bool) (lacking []catalog.ServiceView, majority bool) {
	lacking = slices.DeleteFunc(slices.Clone(services), func(svc catalog.ServiceView) bool { return passes(&svc) })
	return lacking, 2*len(lacking) < len(services)
}
