package server

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"

	"github.com/perdure/perdure/server/internal/inside"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/history"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/control/leaders"
	"github.com/perdure/perdure/server/internal/control/readonly"
	"github.com/perdure/perdure/server/internal/control/reconcile"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/control/scrub"
	"github.com/perdure/perdure/server/internal/control/traces"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/control/upkeep"
	"github.com/perdure/perdure/server/internal/control/vhosts"
	"github.com/perdure/perdure/server/internal/control/watchdog"
	"github.com/perdure/perdure/server/internal/rpc/admin"
	"github.com/perdure/perdure/server/internal/rpc/link"
	"github.com/perdure/perdure/server/internal/rpc/messaging"
	"github.com/perdure/perdure/server/internal/rpc/realmedit"
	"github.com/perdure/perdure/server/internal/rpc/recovery"
	"github.com/perdure/perdure/server/internal/rpc/relay"
	"github.com/perdure/perdure/server/internal/rpc/report"
	"github.com/perdure/perdure/server/internal/rpc/sites"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/states"
)

// parts are the parts that a Server starts, stops or asks. None of them knows the Server.
type parts struct {
	process    *process.Process
	engines    *datadir.Engines
	id         *datadir.Identity
	seats      *datadir.Seats
	tls        *listeners.TLS
	tracing    *traces.Tracing
	meter      *meter.Meter // of the clients' data
	streams    *streaming.Streams
	peers      *peers.Peers
	realm      *realmnode.Node
	guard      *guard.Guard
	services   *hosted.Table
	finder     *route.Finder
	leaders    *leaders.Mover
	watchdog   *watchdog.Watchdog
	transfer   *transfer.Transfer
	repair     *repair.Repairer
	mender     *scrub.Mender
	readOnly   *readonly.Switcher
	reconciler *reconcile.Reconciler
	relay      *relay.Relay
	links      *link.Links
	host       *inproc.Host
	setup      *inproc.Setup
	report     *report.Reporter
	history    *history.History

	wakeReconciler process.Signal
}

// inside returns the parts that tests examine.
func (s *Server) inside() inside.Parts {
	return inside.Parts{
		Process: s.process, Engines: s.engines, Seats: s.seats, TLS: s.tls, Tracing: s.tracing, Meter: s.meter, Peers: s.peers, Realm: s.realm,
		Guard: s.guard, Services: s.services, Finder: s.finder, Leaders: s.leaders, Transfer: s.transfer, Repair: s.repair, Switcher: s.readOnly,
		Relay: s.relay, Links: s.links, Gateways: s.host, Report: s.report, Charts: s.history,
		WakeReconciler: s.wakeReconciler, GRPC: s.grpc, LeanShare: s.config.leanShare(), Gateway: &Gateway{s},
		Probes: slices.Collect(maps.Keys(probes)),
	}
}

// handlers has the methods of the gRPC services. The compiler checks that exactly one part has each.
type handlers struct {
	*messaging.Messaging
	*admin.Admin
	*realmedit.Editor
	*report.Reporter
	*readonly.Switcher
	*repair.Repairer
	*scrub.Mender
	*realmnode.Node
	*sites.Sites
	*recovery.Recoverer
	*link.Links
	perdurepb.UnsafeMessagesServer
	perdurepb.UnsafeAdminServer
}

// openFiles opens the data directory, and reads the certificates.
func (s *Server) openFiles() (err error) {
	c, pr := &s.config, s.process
	// The engine comes first, because it locks the directory.
	if s.engines, err = datadir.OpenEngines(c.Data, c.NetworkFS, pr.Memory.Limit.Divisor(), loglevel.Of(pr.Levels.Logger(), loglevel.Storage)); err != nil {
		return err
	}
	if s.id, err = datadir.OpenIdentity(c.Data, c.Name); err != nil {
		return err
	}
	if s.seats, err = datadir.OpenSeats(c.Data); err != nil {
		return err
	}
	t, err := c.openTLS(pr.Logger)
	t.Logger, s.tls = pr.ClientLog, &t
	return err
}

// build builds the other parts, the lowest first. It starts none of them. self is what the server registers.
func (s *Server) build(ctx context.Context, network Network, core []CoreServer, self catalog.Server) (err error) {
	c, pr := &s.config, s.process
	wake, wakeReadOnly, elected := process.NewSignal(), process.NewSignal(), process.NewSignal()
	s.wakeReconciler = wake
	s.tracing = traces.Open(ctx, pr, c.TraceEndpoint)
	s.meter = meter.NewDivided(pr.Memory.Limit.Divisor(), pr.LimitLog(pr.ClientLog))
	s.meter.SetPlaces(meter.Polls, int64(min(meter.MostWaiting, pr.Memory.Limit.Count(memory.PerWaiting, meter.MostWaiting))))
	s.streams = streaming.NewStreams(cmp.Or(network.Tests.Streams, pr.Memory.Limit.Count(memory.PerStream, streaming.MaxStreamsInAll/2*3)))
	s.peers = peers.New(pr, c.Data)
	s.peers.Level = cmp.Or(network.Tests.Level, s.peers.Level)

	listed := make([]realmnode.CoreServer, len(core))
	for i := range core {
		listed[i] = realmnode.CoreServer(core[i])
	}
	s.realm = realmnode.New(realmnode.Options{
		Process: pr, Engines: s.engines, Seats: s.seats, Identity: s.id, TLS: s.tls, Peers: s.peers,
		WakeReconciler: wake, WakeReadOnly: wakeReadOnly, Data: c.Data, Listed: listed, Self: self,
		OnHalt: func() { s.reconciler.Halt() },
	})
	tokens, _ := parseIssuerTokens(c.IssuerTokens) // the configuration is valid
	plain, err := c.plainLogins()
	if err != nil {
		return err
	}
	for _, text := range c.Warnings() {
		pr.Logger.Warn("a setting has no effect", "why", text)
	}
	if network.SetUp == nil && c.hasFirstContent() {
		pr.Logger.Info("the realm exists already, so the server ignores the settings of the setup", "advice", firstrealm.LaterChanges)
	}
	if s.guard, err = guard.Open(guard.Options{
		Process: pr, TLS: s.tls, Meter: s.meter, Realm: s.realm, AuditLog: cmp.Or(c.AuditLog, filepath.Join(c.Data, "audit.log")),
		Issuers: access.IssuerFiles{CA: c.IssuerCA, Tokens: tokens}, Now: network.credentialsClock(), Proxies: *s.proxies, PlainLogins: plain,
		SetsUp: c.setsUp() || c.alone, NeverOpen: c.alone && !c.SetupOpen, Open: c.SetupOpen,
	}); err != nil {
		return err
	}

	saved := states.New(states.Options{
		Server: c.Name, Dir: c.stateDir(), LogDir: c.Data, Logger: loglevel.Of(pr.Logger, loglevel.States), Events: pr.Events,
		Realm: s.realm.Watch, Register: s.streams.AddOwn, Go: pr.Spawn, Memory: &pr.Memory,
		Appended: func() uint64 { return s.services.Appended() },
	})
	loads := transfer.NewStartLoads(pr, s.peers, saved, c.Load)
	s.services = hosted.New(hosted.Options{Engines: s.engines, Peers: s.peers, Realm: s.realm})
	s.finder = route.New(route.Options{Process: pr, Engines: s.engines, Peers: s.peers, Realm: s.realm, Services: s.services, StartLoads: loads})
	vhosts := vhosts.New(s.finder, s.guard)
	s.guard.Decide = vhosts.Decide
	s.leaders = leaders.New(leaders.Options{
		Process: pr, Engines: s.engines, Peers: s.peers, Realm: s.realm, Services: s.services, Finder: s.finder, StartLoads: loads, Data: c.Data, Elected: elected,
	})
	s.watchdog = watchdog.New(watchdog.Options{
		Process: pr, Engines: s.engines, Streams: s.streams, Peers: s.peers, Realm: s.realm, Services: s.services, Data: c.Data,
		Outdone: s.leaders.Outdone, Changed: func() {
			s.links.Wake.Send()
			s.report.Health.Refresh()
		},
	})
	s.transfer = transfer.New(transfer.Options{
		Process: pr, Engines: s.engines, Streams: s.streams, Peers: s.peers, Realm: s.realm, Services: s.services, Finder: s.finder,
		States: saved, StartLoads: loads, WakeReconciler: wake,
	})
	s.repair = repair.New(repair.Options{
		Process: pr, Engines: s.engines, Seats: s.seats, Streams: s.streams, Peers: s.peers, Realm: s.realm, Services: s.services,
		Finder: s.finder, States: saved, StartLoads: loads, Transfer: s.transfer, WakeReconciler: wake,
	})
	s.mender = scrub.New(scrub.Options{Process: pr, Engines: s.engines, Streams: s.streams, Peers: s.peers, Realm: s.realm, Services: s.services, Data: c.Data})
	s.readOnly = readonly.New(readonly.Options{
		Process: pr, Peers: s.peers, Realm: s.realm, Services: s.services, Finder: s.finder, WakeReconciler: wake, WakeReadOnly: wakeReadOnly,
	})
	s.relay = relay.New(relay.Options{Process: pr, Streams: s.streams, Peers: s.peers, Guard: s.guard, Realm: s.realm})
	s.links = link.New(link.Options{
		Process: pr, Streams: s.streams, Peers: s.peers, Guard: s.guard, Realm: s.realm, Services: s.services, Finder: s.finder, Relay: s.relay,
		Wake: process.NewSignal(),
	})
	h := &handlers{Switcher: s.readOnly, Repairer: s.repair, Mender: s.mender, Node: s.realm, Links: s.links}
	h.Messaging = messaging.New(messaging.Options{
		Process: pr, Streams: s.streams, Peers: s.peers, Guard: s.guard, Realm: s.realm, Services: s.services, Finder: s.finder,
		Tracing: s.tracing, Relay: s.relay, Virtual: vhosts,
	})
	s.reconciler = reconcile.New(reconcile.Options{
		Process: pr, Engines: s.engines, Seats: s.seats, Identity: s.id, Peers: s.peers, Realm: s.realm, Services: s.services,
		Finder: s.finder, StartLoads: loads, Tracing: s.tracing, Transfer: s.transfer, Repair: s.repair,
		Upkeep: upkeep.New(upkeep.Options{Process: pr, Realm: s.realm, Finder: s.finder}), WakeReconciler: wake, WakeReadOnly: wakeReadOnly,
		AfterPass: func() { s.watchdog.Wake.Send(); s.report.Health.Refresh(); s.mender.Noticed() },
		Attend:    h.Attend, WakeLinks: s.links.Wake, Elected: elected,
	})
	s.host = inproc.New(pr, s.meter, s.tls, s.guard, s.realm, s.relay, h.Refusals.Add)
	s.host.MemoryRefusal = s.finder.MemoryRefusal
	s.host.HasFullDisks = s.finder.HasFullDisks
	s.history = history.New(history.Options{Peers: s.peers, Realm: s.realm, Services: s.services, Step: cmp.Or(network.Tests.Step, history.Step)})

	h.Reporter = report.New(report.Options{
		Process: pr, Engines: s.engines, TLS: s.tls, Streams: s.streams, Meter: s.meter, Peers: s.peers, Guard: s.guard, Realm: s.realm,
		Services: s.services, Finder: s.finder, States: saved, StartLoads: loads, Transfer: s.transfer, Repair: s.repair, Mender: s.mender,
		Messaging: h.Messaging, Links: s.links, Data: c.Data, Clients: s.clients, Describe: func() *perdurepb.DiagnoseResponse { return c.describe(s.tls) },
		Gateway: s.host.Collect, Backlogs: s.host.CollectBacklogs, Ask: s.host.Ask, BackupFailure: func() string { return s.backupStatus().Failure },
		QueueProblems: vhosts.Problems, GatewayProblems: s.host.Findings, DiskProblems: s.leaders.DiskProblems,
	})
	h.Editor = realmedit.New(realmedit.Options{
		Process: pr, Peers: s.peers, Guard: s.guard, Realm: s.realm, Services: s.services, Transfer: s.transfer, ClientCertificates: c.TLSCA != "",
		Held: s.links.Held,
	})
	s.setup = inproc.NewSetup(s.host, h.SetUp)
	h.Admin = admin.New(admin.Options{
		Process: pr, Peers: s.peers, Guard: s.guard, Realm: s.realm, Services: s.services, Finder: s.finder, States: saved,
		Leaders: s.leaders, Transfer: s.transfer, Repair: s.repair, Relay: s.relay, Virtual: vhosts,
	})
	h.Sites = sites.New(sites.Options{
		Process: pr, Engines: s.engines, Seats: s.seats, Identity: s.id, Peers: s.peers, Realm: s.realm, Services: s.services,
		States: saved, Repair: s.repair,
	})
	h.Recoverer = recovery.New(recovery.Options{
		Process: pr, Peers: s.peers, Realm: s.realm, Services: s.services, Finder: s.finder, States: saved, Transfer: s.transfer, Repair: s.repair,
	})
	s.report, s.rpcs = h.Reporter, rpcs{h, h}
	return nil
}
