package admin

import (
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/leaders"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/control/vhosts"
	"github.com/perdure/perdure/server/internal/rpc/relay"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/states"
)

// Options are what an Admin needs.
type Options struct {
	Process  *process.Process
	Peers    *peers.Peers
	Guard    *guard.Guard
	Realm    *realmnode.Node
	Services *hosted.Table
	Finder   *route.Finder
	States   *states.States
	Leaders  *leaders.Mover
	Transfer *transfer.Transfer
	Repair   *repair.Repairer
	Relay    *relay.Relay
	Virtual  *vhosts.Hosts
}

// Admin has the handlers. Its methods may be called concurrently.
type Admin struct{ Options }

// New returns the handlers.
func New(o Options) *Admin { return &Admin{o} }
