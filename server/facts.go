package server

import (
	"context"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// addMatched adds how far the leader knows the services of its cluster to be. A service
// that does not hear the leader cannot know itself how far it is behind.
func addMatched(out *perdurepb.ClusterStatus, c *catalog.ClusterView, led *cluster.Status) {
	for i, svc := range c.Present() {
		at := slices.IndexFunc(led.Seats, func(seat cluster.Seat) bool { return seat.ID == svc.ReplicaID })
		if at < 0 {
			continue
		}
		replica := led.Seats[at].Replica
		if learner := led.Seats[at].Learner; learner != 0 {
			replica = learner
		}
		out.Services[i].Matched = led.Match[replica]
	}
}

// askTime bounds the questions to other servers within a status.
const askTime = 500 * time.Millisecond

// awaited returns the servers that a service needs to return to its cluster with a new
// replica, and that do not answer or do not know how. All servers of the cluster must.
func (s *Server) awaited(ctx context.Context, c *catalog.ClusterView) (names []string) {
	if len(c.Present()) < 2 {
		return nil
	}
	down, others := s.down(), serversOf(c)
	for id, name := range others {
		if down[id] {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		ctx, cancel := context.WithTimeout(ctx, askTime)
		defer cancel()
		return s.lacking(ctx, featureReadmit, others, askAlways)
	}
	slices.Sort(names)
	return names
}
