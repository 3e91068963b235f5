package sites

import (
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/states"
)

// Options are what Sites needs.
type Options struct {
	Process  *process.Process
	Engines  *datadir.Engines
	Seats    *datadir.Seats
	Identity *datadir.Identity
	Peers    *peers.Peers
	Realm    *realmnode.Node
	Services *hosted.Table
	States   *states.States
	Repair   *repair.Repairer
}

// Sites has the handlers. Its methods may be called concurrently.
type Sites struct{ Options }

// New returns the handlers.
func New(o Options) *Sites {
	s := &Sites{o}
	surveyCall.Serve(s.Peers, s.onSurvey)
	listCall.Serve(s.Peers, s.onList)
	return s
}
