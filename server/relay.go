package server

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/meter"
)

// A client that cannot reach a server asks another one to relay its calls there. The client
// names the server, so a relayed call has the same answers as a direct one, hints to the
// leader included. The relaying server copies frames and decides nothing. It uses a
// connection to the peer listener of the other server, where relaying is not offered: no
// call is relayed twice.

const (
	// relayWindow bounds what the relaying server holds of a stream whose client does not
	// read. For the other direction, streamWindow does.
	relayWindow = 1 << 20

	// relayIdle is how long a connection to another server stays open without calls.
	relayIdle = time.Minute
	// reachPatience bounds the wait for a connection to another server.
	reachPatience = time.Second
)

// relay relays calls to other servers, and serves those that other servers relay.
type relay struct {
	perdurepb.UnimplementedRelayServer
	server      *Server
	ownServices []offered      // of messages and of operators
	serves      *grpc.Server   // calls of other servers, and of the admin API
	from        *relayListener // their connections

	mu     sync.Mutex
	closed bool
	conns  map[uint64]*grpc.ClientConn // by server id
}

func newRelay(s *Server) *relay {
	r := &relay{server: s, ownServices: []offered{{&perdurepb.Messages_ServiceDesc, s}, {&perdurepb.Admin_ServiceDesc, s}}, from: newRelayListener(), conns: map[uint64]*grpc.ClientConn{}}
	r.serves = s.trustingServer(withCut, r.relayCall, r.services())
	r.serves.RegisterService(&interruptions, nil)
	return r
}

// run serves the calls that other servers relay, until close.
func (r *relay) run() {
	if err := r.serves.Serve(r.from); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		r.server.logger.Error("relayed calls", "err", err)
	}
}

// close ends the connections to other servers. No calls use them any more.
func (r *relay) close() {
	_ = r.from.Close() // it cannot fail
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, c := range r.conns {
		_ = c.Close() // it only reports that it is closed already
	}
}

// Reach implements perdurepb.RelayServer.
func (r *relay) Reach(ctx context.Context, m *perdurepb.ReachRequest) (*perdurepb.ReachResponse, error) {
	to, err := r.find(m.GetAddress())
	if err != nil {
		return &perdurepb.ReachResponse{Problem: err.Error()}, nil
	}
	if to.Name == r.server.config.Name {
		return &perdurepb.ReachResponse{Reached: true, Itself: true}, nil
	}
	if err := r.reach(ctx, to); err != nil {
		return &perdurepb.ReachResponse{Problem: err.Error()}, nil
	}
	return &perdurepb.ReachResponse{Reached: true}, nil
}

// find returns the server of the realm that has an address for clients. No other address is
// ever connected to.
func (r *relay) find(address string) (catalog.Server, error) {
	if r.server.stopping() {
		return catalog.Server{}, errors.New("server " + r.server.config.Name + " is stopping")
	}
	if own := r.server.registration(); address == own.Client {
		return own, nil
	}
	if v := r.server.realm.view(); v != nil {
		for _, srv := range v.Servers {
			if srv.Client == address && srv.Name != r.server.config.Name {
				return srv, nil
			}
		}
	}
	return catalog.Server{}, errors.New("server " + r.server.config.Name + " knows no server with that address")
}

// reach waits until another server is connected.
func (r *relay) reach(ctx context.Context, to catalog.Server) error {
	lost := errors.New("server " + r.server.config.Name + " does not reach server " + to.Name)
	up := false
	for _, p := range r.server.transport.Peers() {
		up = up || p.Server == to.ID && p.Up
	}
	if !up {
		return lost
	}
	if len(r.server.lacking(ctx, featureRelay, map[uint64]string{to.ID: to.Name}, askIfNeeded)) > 0 {
		return errors.New("server " + to.Name + " runs an earlier version, which takes no relayed calls")
	}
	c, err := r.conn(to)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reachPatience)
	defer cancel()
	for {
		state := c.GetState()
		if state == connectivity.Ready {
			return nil
		}
		c.Connect()
		if !c.WaitForStateChange(ctx, state) {
			return lost
		}
	}
}

// conn returns the connection to another server, which connects when it is used. All calls
// to that server share it.
func (r *relay) conn(to catalog.Server) (*grpc.ClientConn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, errors.New("this server is stopping")
	}
	if c := r.conns[to.ID]; c != nil {
		return c, nil
	}
	c, err := grpc.NewClient("passthrough:///peer",
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the transport between servers has its own
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			c, err := r.server.transport.DialStream(ctx, to.ID)
			if err == nil {
				r.server.logger.Info("relaying calls of clients", "peer", to.Name)
			}
			return c, err
		}),
		grpc.WithNoProxy(), grpc.WithDisableRetry(), grpc.WithIdleTimeout(relayIdle),
		grpc.WithStaticStreamWindowSize(relayWindow), grpc.WithStaticConnWindowSize(connectionWindow),
		grpc.WithReadBufferSize(readBuffer), grpc.WithWriteBufferSize(readBuffer),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}), experimental.WithBufferPool(perdurepb.Pool()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: relayBackoff, MinConnectTimeout: connectionTimeout}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(perdurepb.Codec()), grpc.MaxCallRecvMsgSize(maxReceive), grpc.MaxCallSendMsgSize(math.MaxInt32)),
	)
	if err != nil {
		return nil, err
	}
	r.conns[to.ID] = c
	return c, nil
}

// relayCall handles all calls whose method is not of a service of this server.
func (r *relay) relayCall(_ any, stream grpc.ServerStream) error {
	full, _ := grpc.MethodFromServerStream(stream)
	method, relayed := strings.CutPrefix(full, perdurepb.RelayedPrefix)
	given := metadata.ValueFromIncomingContext(stream.Context(), perdurepb.RelayTo)
	if !relayed || len(given) != 1 {
		return unknownMethod(full)
	}
	to, err := r.find(given[0])
	if err != nil {
		return unrelayed(err)
	}
	if to.Name == r.server.config.Name {
		return r.server.serveHere(r.ownServices, method, stream)
	}
	c, err := r.conn(to)
	if err != nil {
		return unrelayed(err)
	}
	behalf, err := r.server.onBehalf(stream.Context())
	if err != nil {
		return fault.Of(err)
	}
	ctx, cancel := context.WithCancelCause(behalf)
	defer cancel(nil)
	release, err := r.server.streams.add(func(why error) { cancel(unrelayed(why)) })
	if err != nil {
		return fault.Of(err)
	}
	defer release()
	// The other server does not know whether the client reads, and would load messages for it.
	if err := meter.Of(ctx).Room(ctx); err != nil {
		return err
	}
	onward, end := r.server.onward(ctx, c, method)
	defer end()
	there, err := c.NewStream(onward, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err == nil {
		r.server.spawn(func() { forward(stream, there, cancel) })
		err = back(there, stream)
	}
	if cause := context.Cause(ctx); cause != nil && stream.Context().Err() == nil {
		return cause
	}
	return err
}

// forward copies what the client sends. A frame is read only when the last one has left, so
// a slow server slows its client down.
func forward(from grpc.ServerStream, to grpc.ClientStream, cancel context.CancelCauseFunc) {
	var f perdurepb.RawFrame
	for {
		err := from.RecvMsg(&f)
		if errors.Is(err, io.EOF) {
			_ = to.CloseSend() // the other direction has the reason if it fails
			return
		}
		if err != nil {
			cancel(receiveFault(err))
			return
		}
		if to.SendMsg(&f) != nil {
			f.Release()
			return // the other direction has the reason
		}
	}
}

// back copies what the server sends, and returns the status with which it ends.
func back(from grpc.ClientStream, to grpc.ServerStream) error {
	held := meter.Of(to.Context())
	var f perdurepb.RawFrame
	for {
		if err := held.Room(to.Context()); err != nil {
			return err
		}
		err := from.RecvMsg(&f)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := held.Behind(relayWindow, func() error { return to.SendMsg(&f) }); err != nil {
			f.Release()
			return err
		}
	}
}

// services returns the gRPC services that clients and other servers may call.
func (r *relay) services() []offered {
	return append(slices.Clone(r.ownServices), offered{&perdurepb.Relay_ServiceDesc, r})
}
