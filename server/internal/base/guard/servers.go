package guard

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// PeerPackage begins the names of the gRPC services that servers offer to each other. They have no row in the table
// of methods, so the guard refuses them to every client.
const PeerPackage = "perdure.peer.v1."

// GRPCService is a gRPC service with its implementation.
type GRPCService struct {
	Desc   *grpc.ServiceDesc
	Server any
}

// ClientServers returns the servers for clients. grpc-go's server takes the listener, and passes the connections that
// share names to the lean one. creds is nil without TLS. unknown handles the calls of all other services.
func (gd *Guard) ClientServers(
	creds credentials.TransportCredentials, share Share, unknown grpc.StreamHandler, services []GRPCService,
) (*grpc.Server, *lean.Server) {
	l := lean.NewServer(lean.ServerOptions{
		Options: leanOptions(), Encoded: relayedFrame, MaxStreams: streaming.MaxStreams, Tap: gd.tap, Interceptor: gd.loggedStream, Unknown: unknown,
	})
	register(l, services, gd.loggedCall)
	return newGRPC(services, gd.loggedCall, grpc.StreamInterceptor(gd.loggedStream), grpc.UnknownServiceHandler(unknown),
		grpc.Creds(sorter{gd.Meter.Credentials(creds), share, l}), grpc.InTapHandle(gd.tap), grpc.ReadBufferSize(0),
		grpc.MaxConcurrentStreams(streaming.MaxStreams)), l
}

func leanOptions() lean.Options {
	return lean.Options{
		Append: perdurepb.Append, Unmarshal: perdurepb.Codec().Unmarshal, PingAfter: pingAfter, PingTimeout: pingTimeout,
		StreamWindow: streaming.StreamWindow, ConnectionWindow: streaming.ConnectionWindow,
		MaxReceive: streaming.MaxReceive, MaxHeaderList: streaming.MaxHeadersRead,
	}
}

// relayedFrame returns the buffers of a frame that this server only passes on. The codec tells the meter their size.
func relayedFrame(m any) (mem.BufferSlice, bool) {
	frame := m
	if counted, ok := m.(*perdurepb.Counted); ok {
		frame = counted.Message
	}
	if _, ok := frame.(*perdurepb.RawFrame); !ok {
		return nil, false
	}
	parts, err := perdurepb.Codec().Marshal(m)
	return parts, err == nil
}

// TrustingServers returns the gRPC servers for calls whose user is known already: those that other servers relay, and
// those of gateways. begin adds to the context of a stream, until the stream has ended. Neither limits the streams of a connection.
func (gd *Guard) TrustingServers(
	begin func(context.Context) (_ context.Context, end func()), unknown grpc.StreamHandler, services []GRPCService,
) (*grpc.Server, *lean.Server) {
	call := func(ctx context.Context, method string, handle unary) (any, error) {
		if err := relaysOnce(ctx, method); err != nil {
			return nil, err
		}
		return gd.guardCall(marked(ctx), method, handle)
	}
	stream := func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
		if strings.HasPrefix(info.FullMethod, "/"+PeerPackage) && fromServer(stream.Context()) {
			defer gd.Process.Recovered(info.FullMethod, &err)
			return handle(server, stream)
		}
		if err := relaysOnce(stream.Context(), info.FullMethod); err != nil {
			return err
		}
		ctx, end := begin(marked(stream.Context()))
		defer end()
		return gd.guardStream(server, &markedStream{stream, ctx}, info, handle)
	}
	l := lean.NewServer(lean.ServerOptions{Options: leanOptions(), Encoded: relayedFrame, MaxStreams: math.MaxInt32, Interceptor: stream, Unknown: unknown})
	register(l, services, call)
	return newGRPC(services, call, grpc.StreamInterceptor(stream), grpc.UnknownServiceHandler(unknown), grpc.ReadBufferSize(streaming.ReadBuffer)), l
}

// A server pings a silent client after pingAfter, and ends its connection after a further pingTimeout.
const pingAfter, pingTimeout = 30 * time.Second, 10 * time.Second

// callGuard serves a unary call, if its client may make it.
type callGuard func(ctx context.Context, method string, handle unary) (any, error)

// newGRPC returns a gRPC server whose unary calls pass guard.
func newGRPC(services []GRPCService, guard callGuard, options ...grpc.ServerOption) *grpc.Server {
	g := grpc.NewServer(append(options,
		grpc.ForceServerCodecV2(perdurepb.Codec()), experimental.BufferPool(perdurepb.Pool()),
		grpc.MaxRecvMsgSize(streaming.MaxReceive), grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.InitialWindowSize(streaming.StreamWindow), grpc.InitialConnWindowSize(streaming.ConnectionWindow),
		grpc.ConnectionTimeout(streaming.ConnectionTimeout), grpc.MaxHeaderListSize(streaming.MaxHeadersRead),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true), grpc.UnaryInterceptor(notOffered),
	)...)
	register(g, services, guard)
	mustBeGuarded(g)
	return g
}

// register adds services to a server, so that their unary calls pass guard.
func register(g grpc.ServiceRegistrar, services []GRPCService, guard callGuard) {
	for _, service := range services {
		// An interceptor cannot guard a unary call: gRPC reads and decodes the request before it calls one.
		d := *service.Desc
		d.Methods = slices.Clone(d.Methods)
		for i, m := range service.Desc.Methods {
			name, handle := "/"+d.ServiceName+"/"+m.MethodName, unaryOf(service.Server, m)
			d.Methods[i].Handler = func(_ any, ctx context.Context, _ func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
				return guard(ctx, name, handle)
			}
		}
		g.RegisterService(&d, service.Server)
	}
}

// relaysOnce returns an error if another server asks this one to relay a call. Only the admin API of this
// server may do that.
func relaysOnce(ctx context.Context, method string) error {
	relays := strings.HasPrefix(method, perdurepb.RelayedPrefix) || method == perdurepb.Relay_Reach_FullMethodName
	if _, known := methods[method]; (relays || !known) && operatorOf(ctx) == nil {
		return fault.UnknownMethod(method)
	}
	return nil
}

// markedStream is the stream of a relayed call.
type markedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (m *markedStream) Context() context.Context { return m.ctx }

// ServeHere serves a call that was to be relayed to this server: its client has reached this
// server at another address than the one that it advertises.
func (gd *Guard) ServeHere(services []GRPCService, method string, stream grpc.ServerStream) error {
	if g, ok := stream.(*guardedStream); ok {
		stream = g.ServerStream // the call is guarded again, now under its own method
	}
	for _, service := range services {
		name, ours := strings.CutPrefix(method, "/"+service.Desc.ServiceName+"/")
		if !ours {
			continue
		}
		for _, m := range service.Desc.Streams {
			if m.StreamName == name {
				info := &grpc.StreamServerInfo{FullMethod: method, IsClientStream: m.ClientStreams, IsServerStream: m.ServerStreams}
				return gd.guardStream(service.Server, stream, info, m.Handler)
			}
		}
		for _, m := range service.Desc.Methods {
			if m.MethodName == name {
				answer, err := gd.guardCall(stream.Context(), method, unaryOf(service.Server, m))
				if err != nil {
					return err
				}
				return stream.SendMsg(answer)
			}
		}
	}
	return fault.UnknownMethod(method)
}
