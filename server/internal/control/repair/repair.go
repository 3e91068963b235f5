package repair

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/states"
)

// Options are what a Repairer needs.
type Options struct {
	Process        *process.Process
	Engines        *datadir.Engines
	Seats          *datadir.Seats
	Streams        *streaming.Streams
	Peers          *peers.Peers
	Realm          *realmnode.Node
	Services       *hosted.Table
	Finder         *route.Finder
	States         *states.States
	StartLoads     *states.StartLoads
	Transfer       *transfer.Transfer
	WakeReconciler process.Signal
}

// Repairer repairs the clusters of one server.
type Repairer struct {
	Options
	Readmitting process.Busy[[2]uint64] // by cluster and seat: a new replica is being asked for

	admitting      process.Busy[uint64] // by cluster: a new service is being admitted
	saving         process.Busy[uint64] // by cluster: an old copy is being saved or deleted
	reportedFenced sync.Map             // the cluster and seat of services that were reported as fenced
	tidied         bool                 // see retireLeftCopies
	leftovers      sync.Map             // copy -> leftover; see retire
	unretired      sync.Map             // copy -> keptCopy
	retiring       atomic.Bool          // see retireCopies
	forsaking      atomic.Bool          // likewise
	promotion      atomic.Uint64        // the newest one in the view of the last pass
	coreStall      hosted.Stall
}

// New returns a Repairer that answers other servers.
func New(o Options) *Repairer {
	rp := &Repairer{Options: o}
	realmnode.ReadmitCall.Serve(rp.Peers, rp.onReadmit)
	retiredCall.Serve(rp.Peers, rp.onRetired)
	rescueCall.Serve(rp.Peers, rp.onRescue)
	copyStateCall.Serve(rp.Peers, func(ctx context.Context, m stateCopy) (peers.None, error) {
		return peers.None{}, rp.onCopyState(ctx, m)
	})
	return rp
}

// Pass does the repairs that are due for the services of a view. Only the reconciler calls it, once in each pass.
func (rp *Repairer) Pass(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	rp.readmitAll(ctx, v, list)
	rp.confirmRejoin(ctx, v, list)
	rp.resizeAll(ctx, v, list)
	rp.recordEpochStart(ctx, v, list)
	rp.retireCopies(ctx, v, list)
	rp.watchCore(v)
}
