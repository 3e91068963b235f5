package fault

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// OfReceive returns why a stream ends whose next frame was not received.
func OfReceive(err error) error {
	if f := (*Fault)(nil); errors.As(err, &f) {
		return f
	}
	return &Gone{Cause: err}
}

// Unrelayed is the error of a call that did not reach the server to which it was to be
// relayed, or lost it. It has no reason, as if the client had lost its own connection.
func Unrelayed(why error) error { return status.Error(codes.Unavailable, why.Error()) }

// UnknownMethod is the error for a method that this server does not offer.
func UnknownMethod(name string) error {
	return status.Errorf(codes.Unimplemented, "this server has no method %.200s", name)
}

// CompressedCall has the code that gRPC prescribes for an encoding that a server does not accept.
func CompressedCall(encoding string) error {
	return status.Errorf(codes.Unimplemented, "this server does not accept the grpc-encoding %.40q; turn the compression of your gRPC library off, and compress batches instead", encoding)
}

// unsent reports whether err is gRPC's error for a frame that could not be sent because
// the client is gone.
func unsent(err error) bool {
	var f *Fault
	if errors.As(err, &f) {
		return false
	}
	s, ok := status.FromError(err)
	return ok && (s.Code() == codes.Canceled || s.Code() == codes.Unavailable || s.Code() == codes.DeadlineExceeded)
}

// ClientGone returns the error for a call that has ended with err because its client is gone, or nil. ctx
// is gRPC's.
func ClientGone(ctx context.Context, err error) (gone *Gone) {
	if !errors.As(err, &gone) && (unsent(err) || ctx.Err() != nil) {
		gone = &Gone{Cause: err}
	}
	return gone
}
