package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/proxies"
	"github.com/perdure/perdure/server/internal/rpc/ops"
	"github.com/perdure/perdure/server/meter"
)

// Version is the version of this source. [BuildVersion] returns the version of the running program.
const Version = version.Next

// Server is one process of Perdure. Open starts it, Close stops and joins it. It has the methods of the gRPC
// services Messages and Admin.
type Server struct {
	rpcs

	config  Config
	proxies *proxies.Trusted // a slice would keep programs from comparing a Server
	parts

	grpc                *grpc.Server
	lean                *lean.Server // gets its connections from grpc
	clients             *listeners.Bounded
	ops                 *ops.Listener
	clientAddr, opsAddr string

	// Of the data API; zero without Config.ListenHTTP.
	http     *ops.Listener
	data     inproc.Gateway
	httpAddr string

	// Of the AMQP gateway; zero without Config.ListenAMQP.
	amqp        *listeners.Acceptor
	amqpGateway inproc.ConnGateway
	amqpAddr    string

	// Of the management API; zero without Config.ListenAMQPAPI.
	amqpAPI     *ops.Listener
	management  inproc.Gateway
	amqpAPIAddr string

	backups atomic.Pointer[inproc.Backups] // nil without Config.BackupTo, and until the server answers

	closing atomic.Bool
	done    chan struct{}
	err     error // of Close
}

// rpcs gives a Server the methods of the gRPC services, and none of the other methods of its parts.
type rpcs struct {
	perdurepb.MessagesServer
	perdurepb.AdminServer
}

// OpenOn is Open on a network that is not plain TCP.
func OpenOn(ctx context.Context, network Network, config Config, logger *slog.Logger) (_ *Server, err error) {
	core, err := config.CoreServers()
	if err != nil {
		return nil, err
	}
	trusted, err := proxies.Parse(config.TrustedProxies)
	if err != nil {
		return nil, fmt.Errorf("trusted_proxies: %w", err)
	}
	limit, err := memory.ParseLimit(config.MemoryLimit)
	if err != nil {
		return nil, fmt.Errorf("memory_limit: %w", err)
	}
	if config.ListenHTTP != "" && network.DataAPI == nil {
		return nil, errors.New("listen_http: this server has no data API; start it with embedded.Open, or leave the address out")
	}
	if config.ListenAMQP != "" && network.AMQP == nil {
		return nil, errors.New("listen_amqp: this server has no AMQP; start it with embedded.Open, or leave the address out")
	}
	if config.ListenAMQPAPI != "" && config.ListenAMQP == "" {
		return nil, errors.New("listen_amqp_api: the management API needs an AMQP listener; also give --listen-amqp")
	}
	if config.ListenAMQPAPI != "" && network.AMQPAPI == nil {
		return nil, errors.New("listen_amqp_api: this server has no management API; start it with embedded.Open, or leave the address out")
	}
	if config.BackupTo != "" && (network.Backups == nil || config.BackupEvery <= 0 || config.BackupKeep <= 0) {
		return nil, errors.New("backup_to: it needs Network.Backups, BackupEvery and BackupKeep; start the server with embedded.Open, or leave the place out")
	}
	if config.alone {
		network = network.withOwnPeers()
	}
	if network.SetUp == nil && config.AwaitsSetup() {
		return nil, errors.New("this server cannot set a realm up; start it with embedded.Open, or leave the settings of the setup out")
	}
	if err := datadir.Prepare("data", config.Data); err != nil {
		return nil, err
	}
	if config.StateDir != "" {
		if err := datadir.Prepare("state-dir", config.StateDir); err != nil {
			return nil, err
		}
	}
	s := &Server{config: config, proxies: &trusted, done: make(chan struct{})}
	if s.process, err = process.New(ctx, config.Name, logger, config.LogLevel); err != nil {
		return nil, err
	}
	s.process.Memory.Limit, s.process.Memory.Heap = limit, cmp.Or[memory.Heap](network.Tests.Heap, memory.ProcessHeap{})
	s.process.Events.Add(eventlog.ServerStarted, "", "%s has started (version %s)", config.Name, BuildVersion())
	var open []net.Listener
	defer func() {
		if err != nil {
			for _, l := range open {
				err = errors.Join(err, l.Close())
			}
			err = errors.Join(err, s.Close(ctx))
		}
	}()
	if err := s.openFiles(); err != nil {
		return nil, err
	}
	for _, l := range config.listeners() {
		ln, err := s.listen(network, l)
		if err != nil {
			return nil, err
		}
		open = append(open, ln)
	}
	firstAMQP := len(open) - 1 // where those of AMQP begin
	if host, _, _ := net.SplitHostPort(config.ListenAMQP); host == "localhost" && network.Listen == nil {
		// Some clients try only the first address of that name.
		_, port, _ := net.SplitHostPort(open[firstAMQP].Addr().String())
		if ln, err := s.listen(network, listening{key: "listen_amqp", addr: net.JoinHostPort("::1", port)}); err == nil { // the machine may lack IPv6
			open = append(open, ln)
		}
	}
	if err := s.start(ctx, network, core, open[0], open[1], open[2]); err != nil {
		return nil, err
	}
	if config.ListenHTTP != "" {
		s.serveData(network, open[3])
		s.process.Logger.Info("serving the data API", "http", s.httpAddr)
	}
	if config.ListenAMQP != "" {
		s.serveAMQP(network, open[firstAMQP:])
	}
	if config.ListenAMQPAPI != "" {
		s.serveManagement(network, open[firstAMQP-1])
	}
	if network.Tests.Parts != nil {
		*network.Tests.Parts = s.inside()
	}
	return s, nil
}

// listen opens a listener. Except between servers, it reads the PROXY header of a trusted proxy.
func (s *Server) listen(network Network, l listening) (net.Listener, error) {
	ln, err := network.listen(l.addr)
	if errors.As(err, new(*net.DNSError)) {
		return nil, fmt.Errorf("%s: cannot listen on %s: %w; add that name to /etc/hosts, or give an IP address", l.key, l.addr, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: cannot listen on %s: %w; stop what uses the port, or choose another", l.key, l.addr, err)
	}
	if l.key == "listen_peer" {
		return ln, nil
	}
	_, most := listeners.MostConnections() // those that wait for their header use the reserved files
	return s.proxies.Listen(ln, max(1, most/2), s.process.LimitLog(s.process.ClientLog)), nil
}

// clientTLS returns the TLS of all listeners but that for other servers.
func (s *Server) clientTLS() *listeners.TLS { return s.tls.PlainFrom(s.guard.PlainLogins.Reaches) }

// serveAMQP gives the connections of the listeners to the AMQP gateway. They count among those of clients.
func (s *Server) serveAMQP(network Network, open []net.Listener) {
	s.amqpAddr, s.amqpGateway = open[0].Addr().String(), network.AMQP(s.host)
	bounded := make([]net.Listener, len(open))
	for i, l := range open {
		bounded[i] = s.clients.Beside(s.clientTLS().Frugal(l))
	}
	s.amqp = listeners.OpenAcceptor(s.process, s.amqpGateway.Serve, bounded...)
	s.process.Logger.Info("serving AMQP", "amqp", s.amqpAddr)
}

// start builds the parts, and serves the three listeners until the server stops.
func (s *Server) start(ctx context.Context, network Network, core []CoreServer, clients, servers, operators net.Listener) error {
	pr, peerAddr := s.process, servers.Addr().String()
	s.clientAddr, s.opsAddr = clients.Addr().String(), operators.Addr().String()
	mostClients, mostOperators := listeners.MostConnections()
	mostClients = min(mostClients, pr.Memory.Limit.Count(memory.PerConnection, mostClients))
	s.clients = listeners.NewBounded(clients, mostClients, pr.LimitLog(pr.ClientLog.With("listener", "clients")))
	self := catalog.Server{
		Name: pr.Name, Region: s.config.Region,
		Client: cmp.Or(s.config.AdvertiseClient, s.clientAddr), Peer: cmp.Or(s.config.AdvertisePeer, peerAddr), Ops: s.opsAddr,
	}
	if err := s.build(ctx, network, core, self); err != nil {
		return err
	}
	s.host.OnQuestion(inproc.VitalsGateway, s.answerVitals)
	connected := func() {
		s.watchdog.Wake.Send()
		s.wakeReconciler.Send()
	}
	if err := s.peers.Open(network.Now, connected, func(o peer.Options) peer.Options {
		o.Listener, o.Dial, o.OnStream = s.tls.Peers(servers), s.tls.Dialer(network.Dial), s.relay.AcceptPeer
		return s.realm.Admitting(o)
	}); err != nil {
		return err
	}

	services := s.relay.Offer(guard.GRPCService{Desc: &perdurepb.Messages_ServiceDesc, Server: s.rpcs},
		guard.GRPCService{Desc: &perdurepb.Admin_ServiceDesc, Server: s.rpcs})
	services = append(services, guard.GRPCService{Desc: &healthpb.Health_ServiceDesc, Server: s.report.Health})
	s.grpc, s.lean = s.guard.ClientServers(s.clientTLS().Clients(s.guard.Secured), s.config.leanShare(), s.relay.Carry, services)
	s.ops = s.newWeb(mostOperators)
	s.meter.SetPlaces(meter.Administers, int64(min(meter.MostAdministering, max(1, mostOperators/2)))) // probes need connections too

	for _, l := range []struct{ kind, listen, advertise string }{
		{"client", s.clientAddr, s.config.AdvertiseClient}, {"peer", peerAddr, s.config.AdvertisePeer},
	} {
		if at, err := netip.ParseAddrPort(l.listen); err == nil && at.Addr().IsUnspecified() && l.advertise == "" {
			pr.Logger.Warn("others are told an address that means their own machine; give --advertise-"+l.kind, "address", l.listen)
		}
	}
	pr.Logger.Info("listening", "client", s.clientAddr, "peer", peerAddr, "ops", s.opsAddr)
	s.realm.Start()
	s.guard.Start()
	s.leaders.Start()
	s.tls.Watch(pr, s.config.PeerTLSCA)
	pr.Run(s.reconciler.Run, s.readOnly.Run, s.links.Run, s.transfer.RunBackups, s.mender.Run, s.mender.RunVerify, s.watchdog.Run)
	if network.API != nil && !s.config.NoAdminAPI { // nothing else reads the history
		pr.Run(s.history.Run)
	}

	// Others may be waiting at the listeners already. So the server answers only now, when it is whole.
	s.peers.Transport.Serve()
	pr.Go(func() {
		if err := s.grpc.Serve(s.clients); err != nil {
			pr.Logger.Error("client listener", "err", err)
		}
	})
	if c := &s.config; c.BackupTo != "" {
		keep := c.BackupKeep
		if keep == math.MaxInt {
			keep = 0 // all
		}
		s.backups.Store(new(network.Backups(s.host, inproc.BackupPlan{Place: c.BackupTo, Every: c.BackupEvery, Keep: keep})))
	}
	if network.SetUp != nil {
		pr.Run(func(ctx context.Context) { network.SetUp(ctx, s.setup) })
	}
	s.ops.Serve(s.clientTLS().Operators(operators), s.webRoutes(network))
	return nil
}

// Ready reports whether the server does everything that the realm requires of it. Suspended
// clusters do not count.
func (s *Server) Ready() bool { return s.report.Ready() }

// StopAsked returns a channel that is closed when a client has asked the server to
// stop. The process must then call Close.
func (s *Server) StopAsked() <-chan struct{} { return s.process.StopAsked() }

// Done returns a channel that is closed when the server has stopped.
func (s *Server) Done() <-chan struct{} { return s.done }

// ClientAddr returns the address on which the server listens for clients.
func (s *Server) ClientAddr() string { return s.clientAddr }

// PeerAddr returns the address on which it listens for other servers.
func (s *Server) PeerAddr() string { return s.peers.Transport.Addr().String() }

// OpsAddr returns the address on which it listens for operators.
func (s *Server) OpsAddr() string { return s.opsAddr }

// HTTPAddr returns the address on which it serves the data API, or "".
func (s *Server) HTTPAddr() string { return s.httpAddr }

// AMQPAddr returns the address on which it serves AMQP, or "".
func (s *Server) AMQPAddr() string { return s.amqpAddr }

// AMQPAPIAddr returns the address on which it serves RabbitMQ's management API, or "".
func (s *Server) AMQPAPIAddr() string { return s.amqpAPIAddr }

// Close stops the server: it hands leadership over, ends streams with a leader hint,
// and closes everything in the reverse order of opening. ctx bounds the handover and
// the wait for streams; remaining streams are then cut off. Calling Close again is
// harmless.
func (s *Server) Close(ctx context.Context) error {
	if !s.closing.Swap(true) {
		s.err = s.close(ctx)
		close(s.done)
	}
	<-s.done
	return s.err
}

func (s *Server) close(ctx context.Context) error {
	pr := s.process
	amqpFirst := s.amqpGateway != nil && s.grpc != nil && ctx.Err() == nil
	if amqpFirst { // it needs new calls to store the publishes that it has read, and a stopping server refuses these
		s.amqpGateway.Stop()
	}
	pr.BeginStop(ctx.Err() != nil)
	defer pr.Levels.Reset() // stops its timers
	if s.engines == nil {
		pr.Join()
		return nil
	}
	defer s.engines.Hurry(roomTimeout)()
	var errs []error
	if s.grpc != nil {
		pr.Events.Add(eventlog.ServerStopping, "", "%s is stopping", pr.Name)
		s.report.Health.Shutdown()
		var gateways sync.WaitGroup // their clients release their messages while their streams still work
		if s.data != nil {
			gateways.Go(s.data.Stop)
		}
		if s.management != nil {
			gateways.Go(s.management.Stop)
		}
		if s.amqpGateway != nil && !amqpFirst {
			gateways.Go(s.amqpGateway.Stop)
		}
		if b := s.backups.Load(); b != nil {
			gateways.Go((*b).Stop)
		}
		gateways.Wait()
		s.leaders.HandOver(ctx)
		if s.amqp != nil {
			errs = append(errs, s.amqp.Close())
		}
		if s.http != nil {
			errs = append(errs, s.http.Close())
		}
		if s.amqpAPI != nil {
			errs = append(errs, s.amqpAPI.Close())
		}
		s.report.EndWaits()
		s.streams.EndAll(fault.Newf(perdurepb.Reason_REASON_STOPPING, "server %s is stopping; reconnect to another", pr.Name))
		s.stopGRPC(ctx, s.grpc, s.lean, s.relay.Trusting, s.relay.Lean)
		s.relay.Close()
		pr.JoinSpawned()
		errs = append(errs, s.ops.Close())
	}
	if s.meter != nil {
		s.meter.Close()
	}
	if s.guard != nil {
		errs = append(errs, s.guard.Close())
	}
	pr.Join()
	if s.services != nil {
		for _, h := range s.services.All() {
			if h.Group != nil {
				s.transfer.Stop(h)
			}
		}
		if g := s.realm.Group(); g != nil {
			_ = g.Close()
		}
		errs = append(errs, s.peers.Close())
	}
	errs = append(errs, s.engines.Close())
	if s.tracing != nil {
		s.tracing.Close(ctx)
	}
	return errors.Join(errs...)
}

const (
	// stopTimeout is how long streams may take to end by themselves.
	stopTimeout = 2 * time.Second
	// roomTimeout is how long a stopping server waits for room on a full disk. It is
	// shorter than the usual time after which a supervisor kills a process that does
	// not stop.
	roomTimeout = 10 * time.Second
)

// stoppable is a gRPC server of either transport.
type stoppable interface {
	GracefulStop()
	Stop()
}

// stopGRPC waits a little for handlers to return, then cuts them off.
func (s *Server) stopGRPC(ctx context.Context, servers ...stoppable) {
	s.clients.Stop()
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
			case <-time.After(stopTimeout):
				g.Stop()
			}
			<-stopped
		})
	}
	wait.Wait()
}
