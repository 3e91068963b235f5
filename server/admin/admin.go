package admin

import (
	"github.com/perdure/perdure/server/guard"
	"github.com/perdure/perdure/server/hosted"
	"github.com/perdure/perdure/server/internal/virtual"
	"github.com/perdure/perdure/server/leaders"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/process"
	"github.com/perdure/perdure/server/realmnode"
	"github.com/perdure/perdure/server/relay"
	"github.com/perdure/perdure/server/repair"
	"github.com/perdure/perdure/server/route"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/server/transfer"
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
	Virtual  *virtual.Hosts
}

// Admin has the handlers. Its methods may be called concurrently.
type Admin struct{ Options }

// New returns the handlers.
func New(o Options) *Admin { return &Admin{o} }
