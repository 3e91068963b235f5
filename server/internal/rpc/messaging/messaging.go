package messaging

import (
	"sync/atomic"

	"github.com/perdure/perdure/internal/idle"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/control/traces"
	"github.com/perdure/perdure/server/internal/control/vhosts"
	"github.com/perdure/perdure/server/internal/rpc/relay"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
)

// Options are what Messaging needs.
type Options struct {
	Process  *process.Process
	Streams  *streaming.Streams
	Peers    *peers.Peers
	Guard    *guard.Guard
	Realm    *realmnode.Node
	Services *hosted.Table
	Finder   *route.Finder
	Tracing  *traces.Tracing // nil while tracing is off
	Relay    *relay.Relay
	Virtual  *vhosts.Hosts
}

// Messaging has the handlers, and what their streams share.
type Messaging struct {
	Options
	Refusals Refusals
	Dropped  atomic.Uint64 // noconfirm publishes that were not stored

	values    valueCache  // of keys
	pulses    idle.Pulses // of subscribers
	cuts      cutCache
	lineups   lineups
	inboxes   inboxes
	budgets   budgets
	inflating turns
}

// New returns the handlers.
func New(o Options) *Messaging {
	msg := &Messaging{Options: o, inflating: make(turns, 1)}
	msg.divideCaches(o.Process.Memory.Limit.Divisor())
	return msg
}
