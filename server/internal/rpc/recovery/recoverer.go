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
	s := &Recoverer{o}
	siteStatesCall.Serve(s.Peers, s.onSiteStates)
	siteForksCall.Serve(s.Peers, s.onSiteForks)
	siteLacksCall.Serve(s.Peers, s.onSiteLacks)
	siteCrossedCall.Serve(s.Peers, s.onSiteCrossed)
	siteRepeatedCall.Serve(s.Peers, s.onSiteRepeated)
	siteRoomsCall.Serve(s.Peers, s.onSiteRooms)
	siteMarkCall.Serve(s.Peers, s.onSiteMark)
	return s
}
