package realmedit

import (
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Options are what an Editor needs.
type Options struct {
	Process  *process.Process
	Peers    *peers.Peers
	Guard    *guard.Guard
	Realm    *realmnode.Node
	Services *hosted.Table
	Transfer *transfer.Transfer

	ClientCertificates bool                   // clients can log in with a certificate
	Held               func(link string) bool // a backup has paused it
}

// Editor has the handlers. Its methods may be called concurrently.
type Editor struct {
	Options
	ensuring ensuring
}

// New returns an Editor that answers other servers.
func New(o Options) *Editor {
	ed := &Editor{Options: o}
	roomCall.Serve(ed.Peers, ed.roomHere)
	heldCall.Serve(ed.Peers, ed.heldHere)
	closeCall.Serve(ed.Peers, ed.closeHere)
	madeCall.Serve(ed.Peers, ed.localDynamicDurables)
	matchingCall.Serve(ed.Peers, ed.matchingHere)
	usersCall.Serve(ed.Peers, ed.onUsers)
	saveCall.Serve(ed.Peers, ed.onSave)
	return ed
}
