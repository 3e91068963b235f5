package report

import (
	"context"
	"net/http"
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/control/scrub"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/rpc/link"
	"github.com/perdure/perdure/server/internal/rpc/messaging"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	table "github.com/perdure/perdure/server/metrics"
	"github.com/perdure/perdure/server/states"
)

// Options are what a Reporter needs.
type Options struct {
	Process    *process.Process
	Engines    *datadir.Engines
	TLS        *listeners.TLS
	Streams    *streaming.Streams
	Meter      *meter.Meter
	Peers      *peers.Peers
	Guard      *guard.Guard
	Realm      *realmnode.Node
	Services   *hosted.Table
	Finder     *route.Finder
	States     *states.States
	StartLoads *states.StartLoads
	Transfer   *transfer.Transfer
	Repair     *repair.Repairer
	Mender     *scrub.Mender
	Messaging  *messaging.Messaging
	Links      *link.Links
	Data       string // the data directory

	Clients *listeners.Bounded
	// Describe returns what the configuration says, for a diagnosis.
	Describe func() *perdurepb.DiagnoseResponse
	// BackupFailure returns why the server's scheduled backups of the realm fail, or "".
	BackupFailure func() string
	// DiskProblems describes the disks that are too slow to lead.
	DiskProblems func() []findings.Finding
	// QueueProblems describes the damage and the waiting letters of the virtual hosts that this server leads.
	QueueProblems func(context.Context) []findings.Finding
	// GatewayProblems names the full virtual hosts whose publishers stay blocked at this server.
	GatewayProblems func() []findings.Finding
	// Gateway and Backlogs add the metrics of the gateways to a scrape, and Ask passes a question to one of them.
	Backlogs table.Backlogs
	Gateway  func(*table.Scrape)
	Ask      func(ctx context.Context, gateway string, question []byte) ([]byte, error)
}

// Reporter has the handlers. Its methods may be called concurrently.
type Reporter struct {
	Options
	Health *Readiness

	eventsOver chan struct{} // closed when calls must not wait for events any more
	probe      diskProbe
	scrapes    func() http.Handler
}

// New returns a Reporter.
func New(o Options) *Reporter {
	rep := &Reporter{Options: o, eventsOver: make(chan struct{}), probe: diskProbe{turn: make(chan struct{}, 1)}}
	rep.Health = newReadiness(rep)
	rep.scrapes = sync.OnceValue(func() http.Handler { return table.Handler(o.Process.Name, o.Process.Logger, rep.collect) })
	return rep
}

// EndWaits answers the calls that wait for events. The server calls it once, when it stops.
func (rep *Reporter) EndWaits() { close(rep.eventsOver) }

// AskGateway implements perdurepb.AdminServer.
func (rep *Reporter) AskGateway(ctx context.Context, m *perdurepb.AskGatewayRequest) (*perdurepb.AskGatewayResponse, error) {
	answer, err := rep.Ask(ctx, m.GetGateway(), m.GetQuestion())
	if err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "gateway %s: %v", m.GetGateway(), err)
	}
	return &perdurepb.AskGatewayResponse{Server: rep.Process.Name, Answer: answer}, nil
}
