package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/audit"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/meter"
	table "github.com/perdure/perdure/server/metrics"
	"github.com/perdure/perdure/server/placement"
	"github.com/perdure/perdure/server/states"
)

// Version is the version of this source. [BuildVersion] returns the version of the running program.
const Version = version.Next

// Limits of the client listener. Each method also has its sizes.
const (
	maxReceive        = 34 << 20 // the largest permitted message, and its frame
	streamWindow      = 4 << 20
	connectionWindow  = 16 << 20
	maxStreams        = 4096  // of one connection
	maxStreamsInAll   = 65536 // publish and subscribe streams of all connections
	connectionTimeout = 10 * time.Second
	maxHeaderList     = 16 << 10
	readBuffer        = 128 << 10 // of a connection between servers; one system call reads a batch of usual size
	maxHeadersRead    = 64 << 10  // up to here, headers that are too large get a reason
)

// Limits of the lists in a request.
const (
	maxSettled    = 16384   // ranges in one frame, which a turn of the group handles at once
	maxHeldRanges = 1 << 17 // ranges that a subscriber names when it opens a stream
)

// Server is one process of Perdure. Open starts it, Close stops and joins it.
type Server struct {
	perdurepb.UnimplementedMessagesServer
	perdurepb.UnimplementedAdminServer

	config         Config
	logger         *slog.Logger
	clientLog      *slog.Logger
	peerLog        *slog.Logger
	levels         *loglevel.Levels
	events         *eventlog.Ring
	eventsOver     chan struct{} // closed when calls must not wait for events any more
	reportedDown   sync.Map      // the ids of servers that were reported as down
	reportedFenced sync.Map      // the seats (cluster id, replica) of services that were reported as fenced
	probe          diskProbe
	id             *identity
	incarnation    uint64
	began          time.Time
	engines        *engines
	seats          *seats
	announced      *announced
	handlers       map[uint8]handler
	meeting        busy[uint64]    // servers that are being asked for their features
	readmitting    busy[[2]uint64] // by cluster and seat: a new replica is being asked for
	admitting      busy[uint64]    // by cluster: a new service is being admitted
	saving         busy[uint64]    // by cluster: an old copy is being saved or deleted
	tls            serverTLS
	access         *access.Authenticator
	audit          *audit.Log
	host           *cluster.Host
	transport      *peer.Transport
	realm          *realmNode
	reconciler     *reconciler
	readOnly       *readOnly
	afterPass      func()
	services       atomic.Pointer[services] // replaced as a whole, never modified
	wakeReconciler signal
	wakeReadOnly   signal
	states         *states.States
	startLoads     *states.StartLoads
	grpc           *grpc.Server
	relay          *relay
	arrivedStores  sync.Map     // the keys are of type arrival
	copyingStores  busy[uint64] // by the id of the store
	copyFailures   sync.Map     // likewise: why the last attempt failed
	clients        *boundedListener
	meter          *meter.Meter // of the clients' data
	health         *readiness
	ops            *http.Server
	web            web
	tracing        *tracing
	observed       observed
	streams        *streams
	values         valueCache // of keys
	guarded        guarded
	barred         barred
	ensuring       ensuring
	inboxes        inboxes
	inflating      turns
	lists          *listRoom
	dropped        atomic.Uint64 // noconfirm publishes that were not stored
	panics         atomic.Uint64 // while serving clients
	scrapes        func() http.Handler
	shortages      shortages
	occupied       occupations
	chosen         chosen
	parts          atomic.Pointer[[]placement.Part]
	steady         atomic.Int64 // placement.Steady; tests shorten it

	ids    atomic.Uint64
	server atomic.Uint64 // this server's id; 0 until registered
	stops  atomic.Bool
	hasty  atomic.Bool   // Close has no time to hand anything over
	asked  chan struct{} // closed when a client asks the server to stop
	asking sync.Once
	cancel context.CancelFunc
	wg     sync.WaitGroup // goroutines that run until the server stops
	closer sync.Once
	done   chan struct{}
	err    error // of Close

	helpers sync.WaitGroup // goroutines of streams

	// background runs a function on a goroutine that Close joins. Its context ends when the
	// server has handed over its leaderships.
	background func(func(context.Context))

	clientAddr, opsAddr string
}

// OpenOn is Open on a network that is not plain TCP.
func OpenOn(ctx context.Context, network Network, config Config, logger *slog.Logger) (_ *Server, err error) {
	core, err := config.CoreServers()
	if err != nil {
		return nil, err
	}
	if err := prepareDir("data", config.Data); err != nil {
		return nil, err
	}
	if config.StateDir != "" {
		if err := prepareDir("state-dir", config.StateDir); err != nil {
			return nil, err
		}
	}
	s := &Server{
		config: config, incarnation: random64(), began: time.Now(), done: make(chan struct{}), asked: make(chan struct{}),
		engines:        &engines{dir: config.Data, networkFS: config.NetworkFS, byMode: map[realm.Durability]*raftlog.Engine{}, there: map[realm.Durability]map[uint64]bool{}},
		wakeReconciler: newSignal(), wakeReadOnly: newSignal(),
		handlers: map[uint8]handler{}, streams: newStreams(maxStreamsInAll), inflating: make(turns, 1), lists: newListRoom(),
		events: new(eventlog.Ring), eventsOver: make(chan struct{}), probe: diskProbe{turn: make(chan struct{}, 1)},
	}
	if err := s.openLogs(logger); err != nil {
		return nil, err
	}
	s.engines.logger = loglevel.Of(s.levels.Logger(), loglevel.Storage)
	s.events.Add(eventlog.ServerStarted, "", "%s has started (version %s)", config.Name, BuildVersion())
	run, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	s.background = func(f func(context.Context)) {
		s.wg.Go(func() {
			var err error
			defer s.recovered("background", &err)
			f(run)
		})
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close(ctx))
		}
	}()
	// The engine comes first, because it locks the directory.
	if _, err := s.engines.engine(syncEngine); err != nil {
		return nil, err
	}
	if s.id, err = openIdentity(config.Data, config.Name); err != nil {
		return nil, err
	}
	if err := s.openAudit(); err != nil {
		return nil, err
	}
	if s.tracing, err = s.openTracing(ctx); err != nil {
		return nil, err
	}
	s.announced = openAnnounced(config.Data, s.logger)
	if s.seats, err = openSeats(config.Data); err != nil {
		return nil, err
	}
	s.ids.Store(random64())
	s.scrapes = sync.OnceValue(func() http.Handler { return table.Handler(s.config.Name, s.logger, s.collect) })
	s.steady.Store(int64(placement.Steady))
	s.reconciler = newReconciler(s)
	s.readOnly = newReadOnly(s)
	s.realm = newRealmNode(s, core)
	s.states, s.startLoads = newStates(s)
	for _, serve := range []func(){s.servePeers, s.realm.serveCalls, s.serveHosted, s.serveLeaders, s.serveTransfer, s.serveRepair, s.serveEdits} {
		serve()
	}
	if err := s.listen(network); err != nil {
		return nil, err
	}
	for _, f := range []func(context.Context){s.realm.run, s.realm.cache, s.realm.register, s.reconciler.run, s.readOnly.run, s.runBackups, s.watchSpace, s.placeLeaders, s.reviewRights, s.watchCertificates, s.noteCertificates} {
		s.wg.Go(func() { f(run) })
	}
	authenticator := s.access // tests replace it
	s.wg.Go(func() { s.fetchKeys(run, authenticator) })
	return s, nil
}

// listen opens the three listeners and the servers behind them.
func (s *Server) listen(network Network) error {
	listeners := make([]net.Listener, 0, 3)
	var err error
	if s.tls, err = s.config.openTLS(s.logger); err != nil {
		return err
	}
	s.tls.logger = s.clientLog
	for _, l := range []struct{ key, addr string }{
		{"listen_client", s.config.ListenClient}, {"listen_peer", s.config.ListenPeer}, {"listen_ops", s.config.ListenOps},
	} {
		ln, err := network.listen(l.addr)
		if err != nil {
			for _, open := range listeners {
				err = errors.Join(err, open.Close())
			}
			return fmt.Errorf("%s: cannot listen on %s: %w; stop what uses the port, or choose another", l.key, l.addr, err)
		}
		listeners = append(listeners, ln)
	}
	listeners[1], listeners[2] = s.tls.peers(listeners[1]), s.tls.operators(listeners[2])
	s.clientAddr, s.opsAddr = listeners[0].Addr().String(), listeners[2].Addr().String()
	s.host = cluster.OpenHost(cluster.HostOptions{Server: s.serverID(), Incarnation: s.incarnation, Logger: loglevel.Of(s.logger, loglevel.Raft), OnPeerUp: s.wakeReconciler.send, Now: network.Now})
	s.relay = newRelay(s)
	s.transport, err = peer.Open(peer.Options{
		Server: s.serverID(), Name: s.config.Name, Realm: s.realm.realmID, Incarnation: s.incarnation, Now: network.Now,
		Listener: listeners[1], Dial: s.tls.dialer(network.Dial), Identify: s.identifyPeer, Receiving: s.watched(), Beat: s.host.Beat, Logger: s.peerLog, Accept: s.accept,
		OnCall: func(ctx context.Context, from peer.PeerIdentity, kind uint8, body []byte) ([]byte, error) {
			s.peerLog.Debug("call of a peer", "peer", from.Server, "kind", kind, "bytes", len(body))
			return s.onCall(ctx, from.Server, kind, body)
		},
		OnStream: s.relay.acceptPeer,
	})
	if err != nil {
		return errors.Join(err, listeners[0].Close(), listeners[1].Close(), listeners[2].Close())
	}
	s.host.SetTransport(s.transport)
	s.realm.connect()
	s.serve(network, listeners[0], listeners[2])
	for _, l := range []struct{ kind, listen, advertise string }{
		{"client", s.clientAddr, s.config.AdvertiseClient}, {"peer", listeners[1].Addr().String(), s.config.AdvertisePeer},
	} {
		if at, err := netip.ParseAddrPort(l.listen); err == nil && at.Addr().IsUnspecified() && l.advertise == "" {
			s.logger.Warn("others are told an address that means their own machine; give --advertise-"+l.kind, "address", l.listen)
		}
	}
	s.logger.Info("listening", "client", s.clientAddr, "peer", listeners[1].Addr().String(), "ops", s.opsAddr)
	return nil
}

// serve serves clients and operators until the server stops.
func (s *Server) serve(network Network, clients, operators net.Listener) {
	mostClients, mostOperators := mostConnections()
	s.clients = newBoundedListener(clients, mostClients, s.limitLog(s.clientLog.With("listener", "clients")))
	operators = newBoundedListener(operators, mostOperators, s.limitLog(s.clientLog.With("listener", "operators")))
	s.access, s.meter = s.newAccess(time.Now), meter.New(meter.Limit, s.limitLog(s.clientLog))
	s.health = newReadiness(s)
	s.afterPass = s.health.refresh
	services := append(s.relay.services(), offered{&healthpb.Health_ServiceDesc, s.health})
	s.grpc = s.clientServer(s.tls.clients(s.secured), s.relay.relayCall, services)
	s.wg.Go(s.relay.run)
	s.ops = s.openWeb(network)
	s.wg.Go(func() {
		if err := s.grpc.Serve(s.clients); err != nil {
			s.logger.Error("client listener", "err", err)
		}
	})
	s.wg.Go(func() {
		if err := s.ops.Serve(operators); !errors.Is(err, http.ErrServerClosed) {
			s.logger.Error("operators' listener", "err", err)
		}
	})
}

// accept reports whether a server may send a peer message: the replica that the message
// names as its sender must be on that server. Only the group knows the places of replicas
// to which it has assigned the id; these must at least be on a server of the cluster.
func (s *Server) accept(server uint64, e cluster.Envelope) bool {
	if e.Group == catalog.RealmGroup {
		return s.realm.hosts(server, e.From)
	}
	v := s.realm.view()
	if v == nil {
		return false
	}
	c := v.ClusterByID(e.Group)
	if c == nil {
		return false
	}
	for _, list := range [...][]catalog.ServiceView{c.Services, c.Readers, c.Leaving} { // without an allocation for each message
		for i := range list {
			if list[i].ServerID == server && (list[i].ReplicaID == e.From || cluster.AssignedByGroup(e.From)) {
				return true
			}
		}
	}
	return false
}

func (s *Server) setCorePeers(core []CoreServer) {
	peers := map[uint64]peer.Peer{}
	for _, c := range core {
		if c.Name != s.config.Name {
			peers[c.ID] = peer.Peer{Name: c.Name, Address: c.Addr}
		}
	}
	s.transport.SetPeers(peers)
}

// setPeers tells the transport the servers of the realm. The addresses of core servers
// come from the configuration.
func (s *Server) setPeers(v *catalog.View) {
	peers := map[uint64]peer.Peer{}
	for _, srv := range v.Servers {
		if srv.Name != s.config.Name && srv.Peer != "" {
			peers[srv.ID] = peer.Peer{Name: srv.Name, Address: srv.Peer}
		}
	}
	for _, c := range s.realm.known().all() {
		if c.Name != s.config.Name {
			peers[c.ID] = peer.Peer{Name: c.Name, Address: c.Addr}
		}
	}
	s.transport.SetPeers(peers)
}

// registration returns what this server registers with the realm.
func (s *Server) registration() catalog.Server {
	r := catalog.Server{Name: s.config.Name, Client: s.clientAddr, Peer: s.transport.Addr().String(), Ops: s.opsAddr, Region: s.config.Region, Core: s.realm.isCore()}
	if s.config.AdvertiseClient != "" {
		r.Client = s.config.AdvertiseClient
	}
	r.Ops = reachable(r.Ops, r.Client)
	if s.config.AdvertisePeer != "" {
		r.Peer = s.config.AdvertisePeer
	}
	return r
}

// reachable returns the address of a listener for others. If it listens on all addresses, they
// find it on the host at which clients find the server.
func reachable(listen, client string) string {
	at, err := netip.ParseAddrPort(listen)
	host, _, clientErr := net.SplitHostPort(client)
	if err != nil || clientErr != nil || !at.Addr().IsUnspecified() {
		return listen
	}
	return net.JoinHostPort(host, fmt.Sprint(at.Port()))
}

func (s *Server) serverID() uint64 { return s.server.Load() }

// setServerID records the id that the realm assigned to this server.
func (s *Server) setServerID(id uint64) {
	if s.server.Swap(id) == id {
		return
	}
	s.host.SetServer(id)
	if err := s.transport.SetServer(id); err != nil {
		s.logger.Error("server id", "err", err)
	}
	if err := s.realm.formation.numbered(id); err != nil {
		s.logger.Error("server id not saved", "err", err) // not fatal: the realm reports the id again
	}
	s.wakeReconciler.send()
}

// nextID returns an id for a stream. The ids start at a random number, so two processes
// hardly ever use the same id.
func (s *Server) nextID() uint64 { return s.ids.Add(1) }

// groupFailed reports that a replica stopped. Other replicas continue. cluster is empty for the realm group.
func (s *Server) groupFailed(cluster string, err error) {
	s.logger.Error("a replica stopped", "err", err)
	s.events.Add(eventlog.ServiceFailed, cluster, "a replica has stopped: %s", plainError(err))
}

func (s *Server) stopping() bool { return s.stops.Load() }

// StopAsked returns a channel that is closed when a client has asked the server to
// stop. The process must then call Close.
func (s *Server) StopAsked() <-chan struct{} { return s.asked }

// Done returns a channel that is closed when the server has stopped.
func (s *Server) Done() <-chan struct{} { return s.done }

// ClientAddr returns the address on which the server listens for clients.
func (s *Server) ClientAddr() string { return s.clientAddr }

// PeerAddr returns the address on which it listens for other servers.
func (s *Server) PeerAddr() string { return s.transport.Addr().String() }

// OpsAddr returns the address on which it listens for operators.
func (s *Server) OpsAddr() string { return s.opsAddr }

// Close stops the server: it hands leadership over, ends streams with a leader hint,
// and closes everything in the reverse order of opening. ctx bounds the handover and
// the wait for streams; remaining streams are then cut off. Calling Close again is
// harmless.
func (s *Server) Close(ctx context.Context) error {
	s.closer.Do(func() {
		s.err = s.close(ctx)
		close(s.done)
	})
	<-s.done
	return s.err
}

func (s *Server) close(ctx context.Context) error {
	s.hasty.Store(ctx.Err() != nil)
	s.stops.Store(true)
	defer s.engines.hurry(roomPatience)()
	var errs []error
	if s.grpc != nil {
		s.events.Add(eventlog.ServerStopping, "", "%s is stopping", s.config.Name)
		s.health.Shutdown()
		s.handOver(ctx)
		close(s.eventsOver)
		s.streams.endAll(fault.Newf(perdurepb.Reason_REASON_STOPPING, "server %s is stopping; reconnect to another", s.config.Name))
		s.stopGRPC(ctx, s.grpc, s.relay.serves)
		s.relay.close()
		s.helpers.Wait()
		s.meter.Close()
	}
	if s.ops != nil {
		errs = append(errs, s.closeWeb())
	}
	if s.audit != nil {
		errs = append(errs, s.audit.Close())
	}
	s.cancel()
	s.wg.Wait()
	defer s.levels.Reset() // stops its timers
	if s.reconciler != nil {
		for _, h := range s.all() {
			if h.group != nil {
				_ = h.group.Close() // the reason was logged when it stopped
			}
		}
	}
	if s.realm != nil {
		if g := s.realm.group(); g != nil {
			_ = g.Close()
		}
	}
	if s.transport != nil {
		errs = append(errs, s.transport.Close())
	}
	if s.host != nil {
		errs = append(errs, s.host.Close())
	}
	return errors.Join(append(errs, s.engines.close(), s.tracing.close(ctx))...)
}

const (
	// stopPatience is how long streams may take to end by themselves.
	stopPatience = 2 * time.Second
	// roomPatience is how long a stopping server waits for room on a full disk. It is
	// shorter than the usual time after which a supervisor kills a process that does
	// not stop.
	roomPatience = 10 * time.Second
)

// stopGRPC waits a little for handlers to return, then cuts them off.
func (s *Server) stopGRPC(ctx context.Context, servers ...*grpc.Server) {
	s.clients.stop()
	var wait sync.WaitGroup
	for _, g := range servers {
		wait.Go(func() {
			stopped := make(chan struct{})
			go func() {
				g.GracefulStop()
				close(stopped)
			}()
			select {
			case <-stopped:
			case <-ctx.Done():
				g.Stop()
			case <-time.After(stopPatience):
				g.Stop()
			}
			<-stopped
		})
	}
	wait.Wait()
}
