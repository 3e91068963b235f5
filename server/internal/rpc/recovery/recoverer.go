package recovery

import (
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/states"
)

// Options are what Recoverer needs.
type Options struct {
	Process  *process.Process
	Peers    *peers.Peers
	Realm    *realmnode.Node
	Services *hosted.Table
	Finder   *route.Finder
	States   *states.States
	Transfer *transfer.Transfer
	Repair   *repair.Repairer
}

// Recoverer has the handlers. Its methods may be called concurrently.
type Recoverer struct{ Options }

// New returns the handlers.
func New(o Options) *Recoverer {
	r := &Recoverer{o}
	listStatesCall.Serve(r.Peers, r.onListStates)
	listForksCall.Serve(r.Peers, r.onListForks)
	dryRunCall.Serve(r.Peers, r.onDryRun)
	linkPositionsCall.Serve(r.Peers, r.onLinkPositions)
	republishedCall.Serve(r.Peers, r.onRepublished)
	pathEndsCall.Serve(r.Peers, r.onPathEnds)
	markRecoveredCall.Serve(r.Peers, r.onMarkRecovered)
	return r
}
