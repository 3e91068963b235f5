package relay

import (
	"context"
	"errors"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// The end of a stream is not always the end of its client. If a server has interrupted the
// stream, the client resumes on another one, and the leader keeps what the client holds.
//
// A relaying server cancels its stream to the leader in both cases, and gRPC carries no reason
// for that. So the relaying server announces an interruption with a call of its own, before it
// cancels.

const (
	// relayedStream is the metadata with the number of a relayed stream.
	relayedStream = "perdure-relay-stream"
	// The call that announces an interruption. Its request is the number of the stream. Only
	// the peer listener offers it.
	interruptService, interruptMethod = guard.PeerPackage + "Relayed", "Interrupt"
	// interruptTimeout bounds that call. It is shorter than server.stopTimeout.
	interruptTimeout = time.Second
)

// Interrupted reports whether the client of a stream is probably alive and will resume: this
// server has ended the stream, or the relaying server has ended it or was lost. It reports false
// if the client has closed the stream, has broken its own connection, was silent, was disconnected
// by an operator, or has lost its permission. ctx is the context of the stream, and err is why
// the stream ended.
func (r *Relay) Interrupted(ctx context.Context, err error) bool {
	expired, revoked := guard.LostRights(ctx)
	if revoked != nil {
		err = revoked
	}
	var f *fault.Fault
	switch {
	case errors.Is(err, io.EOF):
		return false
	case errors.As(err, &f):
		return resumable(f)
	case r.Process.Stopping():
		return true
	}
	if cut, relayed := ctx.Value(cutKey{}).(*relayCut); relayed {
		return cut.announced.Load() || cut.from.lost.Load()
	}
	// The server closes a connection whose certificate has expired, with all its streams.
	return expired
}

// resumable reports whether a healthy client opens a stream again that a server has ended with f.
func resumable(f *fault.Fault) bool {
	switch f.Reason {
	case perdurepb.Reason_REASON_CLIENT_TIMEOUT, perdurepb.Reason_REASON_DISCONNECTED:
		return false
	case perdurepb.Reason_REASON_UNAUTHENTICATED:
		return true
	}
	return f.Proto().Retryable
}

// relayPeer is the remote address of a connection over which another server relays calls.
type relayPeer struct {
	serverName
	lost    atomic.Bool // the connection has ended
	streams sync.Map    // the *relayCut of each open stream, by its number
}

// relayCut says whether the relaying server is the reason for the end of a stream.
type relayCut struct {
	from      *relayPeer
	announced atomic.Bool
}

type cutKey struct{}

func relayPeerOf(ctx context.Context) (from *relayPeer, ok bool) {
	if p, known := grpcpeer.FromContext(ctx); known {
		from, ok = p.Addr.(*relayPeer)
	}
	return from, ok
}

// withCut adds a relayCut to the context of a stream that another server relays. The caller calls
// release when the stream has ended.
func withCut(ctx context.Context) (_ context.Context, release func()) {
	from, ok := relayPeerOf(ctx)
	if !ok {
		return ctx, func() {}
	}
	cut := &relayCut{from: from}
	ctx = context.WithValue(ctx, cutKey{}, cut)
	given := metadata.ValueFromIncomingContext(ctx, relayedStream)
	if len(given) != 1 {
		return ctx, func() {}
	}
	from.streams.Store(given[0], cut)
	return ctx, func() { from.streams.Delete(given[0]) }
}

// interruptions serves the announcements of relaying servers. The call needs no guard: it reaches
// only the streams of its own connection.
var interruptions = grpc.ServiceDesc{
	ServiceName: interruptService,
	Methods: []grpc.MethodDesc{{
		MethodName: interruptMethod,
		Handler: func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			var number wrapperspb.StringValue
			if err := decode(&number); err != nil {
				return nil, err
			}
			if from, ok := relayPeerOf(ctx); ok {
				if cut, open := from.streams.Load(number.GetValue()); open {
					cut.(*relayCut).announced.Store(true)
				}
			}
			return &emptypb.Empty{}, nil
		},
	}},
}

// onward returns the context for a stream to another server, which relays the client's stream
// that has ctx. It ends after ctx, or when the caller calls end. If this server has interrupted
// the client's stream, the other server learns that first.
func (r *Relay) onward(ctx context.Context, to *grpc.ClientConn, method string) (_ context.Context, end func()) {
	if !guard.Holds(method) {
		return ctx, func() {}
	}
	number := strconv.FormatUint(r.Process.NextID(), 16)
	there, cancel := context.WithCancel(context.WithoutCancel(ctx))
	finish := func() {
		defer cancel()
		if !r.Interrupted(ctx, context.Cause(ctx)) {
			return
		}
		call, done := context.WithTimeout(there, interruptTimeout)
		defer done()
		// If the call fails, the other server takes the client for dead, or has lost this server too.
		_ = to.Invoke(call, "/"+interruptService+"/"+interruptMethod, wrapperspb.String(number), &emptypb.Empty{})
	}
	stop := context.AfterFunc(ctx, finish)
	return metadata.AppendToOutgoingContext(there, relayedStream, number), func() {
		if stop() {
			finish()
		}
		<-there.Done()
	}
}
