package relay

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/internal/longlock"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/meter"
)

// A client that cannot reach a server asks another one to relay its calls there. The client
// names the server, so a relayed call has the same answers as a direct one, hints to the
// leader included. The relaying server copies frames and decides nothing. It uses a
// connection to the peer listener of the other server, where relaying is not offered: no
// call is relayed twice.

const (
	// relayWindow bounds what the relaying server holds of a stream whose client does not
	// read. For the other direction, streaming.StreamWindow does.
	relayWindow = 1 << 20
	// narrowWindow does that for the watches of a gateway, which have a connection of their own.
	narrowWindow = 64 << 10

	// relayIdle is how long a connection to another server stays open without calls.
	relayIdle = time.Minute
	// reachTimeout bounds the wait for a connection to another server.
	reachTimeout = time.Second
)

// Options are what a Relay needs.
type Options struct {
	Process *process.Process
	Streams *streaming.Streams
	Peers   *peers.Peers
	Guard   *guard.Guard
	Realm   *realmnode.Node
}

// Relay relays calls to other servers, and serves those that other servers relay.
type Relay struct {
	perdurepb.UnimplementedRelayServer
	Options
	Trusting *grpc.Server // serves the calls of other servers, and of the admin API
	Lean     *lean.Server // serves the connections of DialLean

	ownServices []guard.GRPCService
	ofServers   []*grpc.ServiceDesc // that no client may call
	from        *listener           // the connections of Trusting

	mu     longlock.Mutex
	closed bool
	conns  map[connKey]*grpc.ClientConn
}

type connKey struct {
	server uint64
	window int32 // of each stream
}

// New returns a Relay. It serves nothing before Offer.
func New(o Options) *Relay {
	return &Relay{Options: o, from: newListener(), conns: map[connKey]*grpc.ClientConn{}, ofServers: []*grpc.ServiceDesc{&interruptions}}
}

// OfferToServers adds a stream that only servers may open, over [Relay.Conn]. The name of its service begins
// with guard.PeerPackage. Call it before Offer.
func (r *Relay) OfferToServers(service, method string, serve func(grpc.ServerStream) error) {
	r.ofServers = append(r.ofServers, &grpc.ServiceDesc{ServiceName: service, Streams: []grpc.StreamDesc{{
		StreamName: method, ClientStreams: true, ServerStreams: true, Handler: func(_ any, stream grpc.ServerStream) error { return serve(stream) },
	}}})
}

// Offer serves services to other servers, until Close. It returns them together with the relay's own.
func (r *Relay) Offer(services ...guard.GRPCService) []guard.GRPCService {
	r.ownServices = services
	all := append(slices.Clone(services), guard.GRPCService{Desc: &perdurepb.Relay_ServiceDesc, Server: r})
	r.Trusting, r.Lean = r.Guard.TrustingServers(withCut, r.Carry, all)
	for _, service := range r.ofServers {
		r.Trusting.RegisterService(service, nil)
	}
	r.Process.Go(func() {
		if err := r.Trusting.Serve(r.from); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			r.Process.Logger.Error("relayed calls", "err", err)
		}
	})
	return all
}

// Close ends the connections to other servers. No calls use them any more.
func (r *Relay) Close() {
	_ = r.from.Close() // it cannot fail
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, c := range r.conns {
		_ = c.Close() // it only reports that it is closed already
	}
}

// Reach implements perdurepb.RelayServer.
func (r *Relay) Reach(ctx context.Context, m *perdurepb.ReachRequest) (*perdurepb.ReachResponse, error) {
	if standing := r.Realm.Standing(); standing != "" {
		_ = grpc.SetHeader(ctx, metadata.Pairs(realmnode.StandingHeader, standing)) // it fails only outside a call
	}
	to, err := r.find(m.GetAddress())
	if err != nil {
		return &perdurepb.ReachResponse{Problem: err.Error()}, nil
	}
	if to.Name == r.Process.Name {
		return &perdurepb.ReachResponse{Reached: true, Itself: true}, nil
	}
	if err := r.reach(ctx, to); err != nil {
		return &perdurepb.ReachResponse{Problem: err.Error()}, nil
	}
	return &perdurepb.ReachResponse{Reached: true}, nil
}

// find returns the server of the realm that has an address for clients. No other address is
// ever connected to.
func (r *Relay) find(address string) (catalog.Server, error) {
	if r.Process.Stopping() {
		return catalog.Server{}, errors.New("server " + r.Process.Name + " is stopping")
	}
	if own := r.Realm.Registration(); address == own.Client {
		return own, nil
	}
	if v := r.Realm.View(); v != nil {
		for _, srv := range v.Servers {
			if srv.Client == address && srv.Name != r.Process.Name {
				return srv, nil
			}
		}
	}
	return catalog.Server{}, errors.New("server " + r.Process.Name + " knows no server with that address")
}

// reach waits until another server is connected.
func (r *Relay) reach(ctx context.Context, to catalog.Server) error {
	lost := errors.New("server " + r.Process.Name + " does not reach server " + to.Name)
	up := false
	for _, p := range r.Peers.Transport.Peers() {
		up = up || p.Server == to.ID && p.Up
	}
	if !up {
		return lost
	}
	c, err := r.Conn(to)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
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

// Conn returns the connection to a server, which may be this one. It connects when it is used. All calls
// to that server share it.
func (r *Relay) Conn(to catalog.Server) (*grpc.ClientConn, error) { return r.conn(to, relayWindow) }

func (r *Relay) conn(to catalog.Server, window int32) (*grpc.ClientConn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, errors.New("this server is stopping")
	}
	if c := r.conns[connKey{to.ID, window}]; c != nil {
		return c, nil
	}
	c, err := grpc.NewClient("passthrough:///peer",
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the transport between servers has its own
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			if to.Name == r.Process.Name {
				near, far := net.Pipe()
				r.AcceptPeer(to.Name, far)
				return near, nil
			}
			c, err := r.Peers.Transport.DialStream(ctx, to.ID)
			if err == nil {
				r.Process.Logger.Info("connected for relayed calls and links", "peer", to.Name)
			}
			return c, err
		}),
		grpc.WithNoProxy(), grpc.WithDisableRetry(), grpc.WithIdleTimeout(relayIdle),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(streaming.ConnectionWindow),
		grpc.WithReadBufferSize(streaming.ReadBuffer), grpc.WithWriteBufferSize(streaming.ReadBuffer),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}), experimental.WithBufferPool(perdurepb.Pool()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: relayBackoff, MinConnectTimeout: streaming.ConnectionTimeout}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(perdurepb.Codec()), grpc.MaxCallRecvMsgSize(streaming.MaxReceive), grpc.MaxCallSendMsgSize(math.MaxInt32)),
	)
	if err != nil {
		return nil, err
	}
	r.conns[connKey{to.ID, window}] = c
	return c, nil
}

// Carry handles all calls whose method is not of a service of this server.
func (r *Relay) Carry(_ any, stream grpc.ServerStream) error {
	full, _ := grpc.MethodFromServerStream(stream)
	method, relayed := strings.CutPrefix(full, perdurepb.RelayedPrefix)
	given := metadata.ValueFromIncomingContext(stream.Context(), perdurepb.RelayTo)
	if !relayed || len(given) != 1 || strings.Contains(method, guard.PeerPackage) {
		return fault.UnknownMethod(full)
	}
	to, err := r.find(given[0])
	if err != nil {
		return fault.Unrelayed(err)
	}
	if to.Name == r.Process.Name {
		return r.Guard.ServeHere(r.ownServices, method, stream)
	}
	behalf, err := guard.OnBehalf(stream.Context())
	if err != nil {
		return fault.Of(err)
	}
	window := int32(relayWindow)
	frames, delivers := consumers[method]
	ofGateway := !guard.OwnerOf(stream.Context()).Client
	switch {
	case delivers && frames.waits != nil:
		behalf = guard.Reserving(behalf)
	case ofGateway && method == perdurepb.Messages_WatchKeys_FullMethodName:
		window, behalf = narrowWindow, guard.Reading(guard.Reserving(behalf), meter.Grant{})
	case delivers:
		behalf = guard.Reading(behalf, meter.Grant{})
	}
	c, err := r.conn(to, window)
	if err != nil {
		return fault.Unrelayed(err)
	}
	ctx, cancel := context.WithCancelCause(behalf)
	defer cancel(nil)
	release, err := r.Streams.Add(guard.OwnerOf(ctx), 0, func(why error) { cancel(fault.Unrelayed(why)) })
	if err != nil {
		return fault.Of(err)
	}
	defer release()
	// The other server does not know whether the client reads, and would load messages for it.
	if !onlyConfirms(method) {
		if err := meter.Of(ctx).RoomFor(ctx, &meter.Consumer{}); err != nil {
			return err
		}
	}
	onward, end := r.onward(ctx, c, method)
	defer end()
	if request := reads[method]; request != nil && !ofGateway { // a gateway has reserved for itself
		err = r.read(onward, c, method, stream, request())
	} else {
		err = r.copyBoth(ctx, onward, c, method, stream, cancel)
	}
	if cause := context.Cause(ctx); cause != nil && stream.Context().Err() == nil {
		return cause
	}
	return err
}

// copyBoth opens the stream to the other server, and copies the frames of both directions.
func (r *Relay) copyBoth(ctx, onward context.Context, c *grpc.ClientConn, method string, stream grpc.ServerStream, cancel context.CancelCauseFunc) error {
	there, err := c.NewStream(onward, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.ForceCodecV2(streaming.FrameCodec()))
	if err != nil {
		return err
	}
	up := &upstream{ClientStream: there}
	r.Process.Spawn(func() { forward(stream, up, cancel) })
	if frames, delivers := consumers[method]; delivers {
		return r.deliver(ctx, up, stream, frames, cancel)
	}
	waiting := &meter.Consumer{}
	if onlyConfirms(method) {
		waiting = nil
	}
	return statusOf(copyFrames(there, stream, new(streaming.Frame), waiting))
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
			cancel(fault.OfReceive(err))
			return
		}
		var left <-chan struct{}
		if f.Len() > streaming.LargeFrame {
			left = f.Left()
		}
		if to.SendMsg(&f) != nil {
			f.Release()
			return // the other direction has the reason
		}
		if left != nil { // the meter counts the frame only until the next receive
			select {
			case <-left:
			case <-from.Context().Done():
			}
		}
	}
}

func statusOf(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// copyFrames copies what the server sends, until f has an announcement or the stream ends. waiting is nil if the frames need no further room.
func copyFrames(from grpc.ClientStream, to grpc.ServerStream, f *streaming.Frame, waiting *meter.Consumer) (err error) {
	held := meter.Of(to.Context())
	for {
		if waiting != nil {
			err = held.RoomFor(to.Context(), waiting)
		}
		if err == nil {
			err = from.RecvMsg(f)
		}
		if err != nil || f.Announces {
			return err
		}
		if err := held.Behind(relayWindow, func() error { return to.SendMsg(&f.Raw) }); err != nil {
			f.Raw.Release()
			return err
		}
	}
}

var relayBackoff = backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.3, MaxDelay: 500 * time.Millisecond}
