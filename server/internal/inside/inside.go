// Package inside lets the tests of server/integration change and examine a server. Programs cannot name its types.
//
// This package is not offered to users, and may change in any version.
package inside

import (
	"time"

	"google.golang.org/grpc"

	"github.com/perdure/perdure/server/history"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/leaders"
	"github.com/perdure/perdure/server/internal/control/readonly"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/control/traces"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/rpc/link"
	"github.com/perdure/perdure/server/internal/rpc/relay"
	"github.com/perdure/perdure/server/internal/rpc/report"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
)

// Tests has what a test changes. Zero values mean the usual ones.
type Tests struct {
	Streams int           // that may be open at once
	Step    time.Duration // of the history
	Heap    memory.Heap
	Level   uint32           // the highest one that the server announces, as another release would
	Now     func() time.Time // by which credentials expire

	Parts *Parts // the server fills it in when it has started
}

// Parts are the parts of a server that tests examine.
type Parts struct {
	Process  *process.Process
	Engines  *datadir.Engines
	Seats    *datadir.Seats
	TLS      *listeners.TLS
	Tracing  *traces.Tracing
	Meter    *meter.Meter
	Peers    *peers.Peers
	Realm    *realmnode.Node
	Guard    *guard.Guard
	Services *hosted.Table
	Finder   *route.Finder
	Leaders  *leaders.Mover
	Transfer *transfer.Transfer
	Repair   *repair.Repairer
	Switcher *readonly.Switcher
	Relay    *relay.Relay
	Links    *link.Links
	Gateways *inproc.Host
	Report   *report.Reporter
	Charts   *history.History

	WakeReconciler process.Signal
	GRPC           *grpc.Server
	LeanShare      guard.Share
	Gateway        any      // the server.Gateway of the admin API
	Probes         []string // their patterns
}
