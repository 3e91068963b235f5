package reconcile

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// spaceOf returns [cluster.Options.Space] for a service: the room on its disk, or less while memory is short.
func (r *Reconciler) spaceOf(h *hosted.Member, log *raftlog.Log) func() cluster.Space {
	if h.Durability != realm.Memory {
		return log.Space
	}
	return func() cluster.Space {
		if r.Process.Memory.Shortage().Reached(memory.Low) {
			return max(log.Space(), cluster.SpaceShort) // it frees the log that it keeps for others
		}
		return log.Space()
	}
}

// logDivisor returns [cluster.Options.LogDivisor] for a service.
func (r *Reconciler) logDivisor(h *hosted.Member) int {
	if h.Durability != realm.Memory {
		return 0
	}
	return r.Process.Memory.Limit.Divisor()
}
