package watchdog

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/fitness"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
)

// A leader that is cut off steps down, and that ends its streams. A leader with a hung disk may get no turn for it.
// Its quiet followers would not miss it, because its server still sends keepalives.

// endStreams ends the streams of the clusters for which a hung disk has just made the server unfit.
func (w *Watchdog) endStreams(v *catalog.View, before, now fitness.Verdicts) {
	ends := map[uint64]error{} // by store
	for i := range v.Clusters {
		c := &v.Clusters[i]
		was, is := before.Clusters[c.ID], now.Clusters[c.ID]
		if is == nil || !is.Disk || was != nil && was.Disk {
			continue
		}
		why := fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "%s; unconfirmed changes may or may not be stored; use another server", is.Text())
		for k := range c.Stores {
			ends[c.Stores[k].ID] = why
		}
	}
	if len(ends) > 0 {
		w.Streams.EndStores(ends)
	}
}

// hungCall names the clusters whose leader at the calling server gets no turn.
const hungCall = peers.Call[[]uint64, peers.None](peers.CallHung)

// wakeFollowers lets the followers replace a leader that should give way, and has not handed over.
func (w *Watchdog) wakeFollowers(ctx context.Context) {
	var stuck []uint64
	for _, h := range w.Services.All() {
		if h.Leads() && w.Process.Fitness.Hangs(h.Cluster) && w.Process.Fitness.Of(h.Cluster) != nil {
			stuck = append(stuck, h.Cluster)
		}
	}
	if len(stuck) > 0 {
		telling, cancel := context.WithTimeout(ctx, callTime)
		defer cancel()
		hungCall.Tell(telling, w.Peers, stuck)
	}
	process.Pause(ctx, askPause)
}

func (w *Watchdog) onHung(ctx context.Context, clusters []uint64) (peers.None, error) {
	for _, id := range clusters {
		for _, h := range w.Services.Of(id) {
			if h.Running() {
				h.Group.Silent(peers.Asker(ctx))
			}
		}
	}
	return peers.None{}, nil
}
