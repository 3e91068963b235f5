package server

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// receiveFault returns why a stream ends whose next frame was not received.
func receiveFault(err error) error {
	if f := (*fault.Fault)(nil); errors.As(err, &f) {
		return f
	}
	return &fault.Gone{Cause: err}
}

// streamEnd returns what a stream that ended with err returns to gRPC. ctx is gRPC's.
func (t *target) streamEnd(ctx context.Context, err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	if gone := clientGone(ctx, err); gone != nil {
		return gone
	}
	return t.streamFault(err)
}

// unrelayed is the error of a call that did not reach the server to which it was to be
// relayed, or lost it. It has no reason, as if the client had lost its own connection.
func unrelayed(why error) error { return status.Error(codes.Unavailable, why.Error()) }

func unknownMethod(name string) error {
	return status.Errorf(codes.Unimplemented, "this server has no method %.200s", name)
}

// compressedCall has the code that gRPC prescribes for an encoding that a server does not accept.
func compressedCall(encoding string) error {
	return status.Errorf(codes.Unimplemented, "this server does not accept the grpc-encoding %.40q; turn the compression of your gRPC library off, and compress batches instead", encoding)
}

// unsent reports whether err is gRPC's error for a frame that could not be sent because
// the client is gone.
func unsent(err error) bool {
	var f *fault.Fault
	if errors.As(err, &f) {
		return false
	}
	s, ok := status.FromError(err)
	return ok && (s.Code() == codes.Canceled || s.Code() == codes.Unavailable || s.Code() == codes.DeadlineExceeded)
}

// ending returns the error for a stream that the service ended.
func (s *Server) ending(why perdurepb.Reason, what string) *fault.Fault {
	if why == perdurepb.Reason_REASON_NOT_LEADER && s.stopping() {
		why = perdurepb.Reason_REASON_STOPPING
	}
	return fault.Newf(why, "%s ended: %s", what, endings[why])
}

var endings = map[perdurepb.Reason]string{
	perdurepb.Reason_REASON_NOT_LEADER:      "this server does not lead any more",
	perdurepb.Reason_REASON_STOPPING:        "this server is stopping",
	perdurepb.Reason_REASON_OUTCOME_UNKNOWN: "this server does not lead any more; what was on its way may or may not be stored",
	perdurepb.Reason_REASON_FENCED:          "another member of the group is active",
	perdurepb.Reason_REASON_FORCE_CLOSED:    "a newer subscriber took the durable",
	perdurepb.Reason_REASON_DURABLE_DELETED: "the durable was deleted",
}

// clientGone returns the error for a call that has ended with err because its client is gone, or nil. ctx
// is gRPC's.
func clientGone(ctx context.Context, err error) (gone *fault.Gone) {
	if !errors.As(err, &gone) && (unsent(err) || ctx.Err() != nil) {
		gone = &fault.Gone{Cause: err}
	}
	return gone
}
