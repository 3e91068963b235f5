package reconcile

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/hosted"
	"github.com/perdure/perdure/server/internal/memory"
)

// spaceOf returns [cluster.Options.Space] for a service: the room on its disk, or less while memory is short.
func (r *Reconciler) spaceOf(h *hosted.Service, log *raftlog.Log) func() cluster.Space {
	return func() cluster.Space {
		switch short := r.Process.Memory.Shortage(); {
		case short.Reached(memory.Spent) && r.mayFallBehind(h):
			return cluster.SpaceNone
		case short.Reached(memory.Low) && h.Durability == realm.Memory:
			return max(log.Space(), cluster.SpaceShort) // it frees the log that it keeps for others
		}
		return log.Space()
	}
}

// mayFallBehind reports whether no commit waits for a service. Its leader refuses nothing for it, so it must protect its server itself.
func (r *Reconciler) mayFallBehind(h *hosted.Service) bool {
	c := r.Realm.View().ClusterByID(h.Cluster)
	if c == nil {
		return false
	}
	svc := c.Service(h.Seat)
	return svc != nil && svc.Reader && (!svc.Standby || c.Standby != realm.StandbySync)
}

// logDivisor returns [cluster.Options.LogDivisor] for a service.
func (r *Reconciler) logDivisor(h *hosted.Service) int {
	if h.Durability != realm.Memory {
		return 1
	}
	return r.Process.Memory.Limit.Divisor()
}
