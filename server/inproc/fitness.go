package inproc

import "github.com/perdure/perdure/server/internal/base/fitness"

// Unfit returns why the server cannot serve the cluster of an endpoint, or nil. For an unknown endpoint, it fails
// only if the server can serve no cluster. It takes no lock.
func (h *Host) Unfit(endpoint string) error {
	if verdicts := h.process.Fitness.Verdicts().Clusters; len(verdicts) > 0 {
		if v := verdicts[h.clusterOf(endpoint)]; v != nil {
			return v.Refusal()
		}
	}
	return nil
}

// OnUnfit calls end if Unfit fails before the caller has stopped the watch. end must not block.
func (h *Host) OnUnfit(endpoint string, end func(error)) *fitness.Watch {
	return h.process.Fitness.Watch(h.clusterOf(endpoint), end)
}

func (h *Host) clusterOf(endpoint string) uint64 {
	if v := h.realm.View(); v != nil {
		if e, ok := v.Endpoints[endpoint]; ok {
			return e.ClusterID
		}
	}
	return fitness.AnyCluster
}
