package sites

import (
	"github.com/perdure/perdure/server/datadir"
	"github.com/perdure/perdure/server/hosted"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/process"
	"github.com/perdure/perdure/server/realmnode"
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
}

// Sites has the handlers. Its methods may be called concurrently.
type Sites struct{ Options }

// New returns the handlers.
func New(o Options) *Sites {
	s := &Sites{o}
	surveyCall.Serve(s.Peers, s.onSurvey)
	return s
}
