package guard

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"strings"
	"time"

	"google.golang.org/grpc"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/proxies"
)

// loggedCall is guardCall with a line for clients=debug.
func (gd *Guard) loggedCall(ctx context.Context, method string, handle unary) (any, error) {
	if gd.Process.ClientLog.Enabled(ctx, slog.LevelDebug) {
		began := time.Now()
		answer, err := gd.guardCall(ctx, method, handle)
		gd.logCall(ctx, "call answered", method, began, err)
		return answer, err
	}
	return gd.guardCall(ctx, method, handle)
}

// loggedStream is guardStream with lines for clients=debug, and with an event if the server ends
// the stream at a limit.
func (gd *Guard) loggedStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	ctx, began := stream.Context(), time.Now()
	gd.Process.ClientLog.Debug("stream opened", "method", path.Base(info.FullMethod), "address", addressOf(ctx))
	err := gd.guardStream(server, stream, info, handle)
	gd.logCall(ctx, "stream ended", info.FullMethod, began, err)
	gd.noteEnd(ctx, err)
	return err
}

// logCall logs the reason of an error, and not its text: that may quote the request.
func (gd *Guard) logCall(ctx context.Context, what, method string, began time.Time, err error) {
	if gd.Process.ClientLog.Enabled(ctx, slog.LevelDebug) {
		gd.Process.ClientLog.Debug(what, "method", path.Base(method), "address", addressOf(ctx), "took", time.Since(began), "outcome", outcomeName(err))
	}
}

// noteEnd makes an event of a stream that the server has ended at a limit.
func (gd *Guard) noteEnd(ctx context.Context, err error) {
	var f *fault.Fault
	if !errors.As(err, &f) {
		return
	}
	switch f.Reason {
	case perdurepb.Reason_REASON_OVERLOADED:
		gd.Process.Events.AddRarely(eventlog.LimitReached, f.Text, "", "%s", f.Text)
	case perdurepb.Reason_REASON_CLIENT_TIMEOUT:
		gd.Process.Events.AddRarely(eventlog.ClientEnded, addressOf(ctx), "", "client at %s: %s", addressOf(ctx), f.Text)
	}
}

// addressOf returns the address of the client of a call.
func addressOf(ctx context.Context) string {
	if f, ok := proxies.Of(ctx); ok {
		return f.Caller
	}
	if p, ok := grpcpeer.FromContext(ctx); ok && p.Addr != nil {
		return p.Addr.String()
	}
	return ""
}

// outcomeName returns the reason of a call's error, or its status code.
func outcomeName(err error) string {
	if f := (*fault.Fault)(nil); errors.As(err, &f) {
		return strings.TrimPrefix(f.Reason.String(), "REASON_")
	}
	return status.Code(err).String()
}
