package clienterr

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// transient lists the reasons that may not come up again at another server or
// later.
var transient = map[perdurepb.Reason]bool{
	perdurepb.Reason_REASON_STORE_FULL:         true,
	perdurepb.Reason_REASON_NOT_LEADER:         true,
	perdurepb.Reason_REASON_NO_LEADER:          true,
	perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN: true,
	perdurepb.Reason_REASON_OVERLOADED:         true,
	perdurepb.Reason_REASON_STOPPING:           true,
	perdurepb.Reason_REASON_OUTCOME_UNKNOWN:    true,
	perdurepb.Reason_REASON_CLIENT_TIMEOUT:     true,
	perdurepb.Reason_REASON_SUSPENDED:          true,
	perdurepb.Reason_REASON_REALM_FORMING:      true,
	perdurepb.Reason_REASON_THROTTLED:          true,
	perdurepb.Reason_REASON_ISSUER_UNAVAILABLE: true,
}

// Of translates an error frame. It returns nil for nil.
func Of(pb *perdurepb.Error) *Error {
	if pb == nil {
		return nil
	}
	e := &Error{
		Reason:       strings.TrimPrefix(pb.Reason.String(), "REASON_"),
		Message:      pb.Message,
		Retryable:    pb.Retryable || transient[pb.Reason],
		LastSequence: pb.LastSequence,
		Problems:     ProblemsOf(pb.Problems),
		Deletes:      ChangesOf(pb.Deletes),
		KeyReused:    pb.KeyReused,
		Cause:        pb.Cause,
		Durable:      pb.Durable,
	}
	if pb.Leader.GetAddress() != "" {
		e.Leader = &Leader{Server: pb.Leader.Server, Address: pb.Leader.Address}
	}
	return e
}

func ProblemsOf(pbs []*perdurepb.Problem) []Problem {
	var problems []Problem
	for _, p := range pbs {
		problems = append(problems, Problem{
			Line: int(p.Line), Column: int(p.Column), Path: p.Path, Message: p.Message, Warning: p.Warning,
		})
	}
	return problems
}

// FromStatus translates the error of a call or stream. It returns errors of the
// call's context unchanged.
func FromStatus(address string, err error) error {
	var own *Error
	if err == nil || errors.As(err, &own) {
		return err
	}
	s, ok := status.FromError(err)
	if !ok {
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		s = status.New(codes.Unavailable, err.Error())
	}
	for _, d := range s.Details() {
		if pb, ok := d.(*perdurepb.Error); ok {
			return Of(pb)
		}
	}
	e := &Error{Message: fmt.Sprintf("server %s: %s", address, s.Message())}
	switch code := s.Code(); {
	case code == codes.Canceled:
		return fmt.Errorf("client: server %s: %w", address, context.Canceled)
	case code == codes.DeadlineExceeded:
		return fmt.Errorf("client: server %s: %w", address, context.DeadlineExceeded)
	case code == codes.InvalidArgument:
		e.Reason = "INVALID_ARGUMENT"
	// gRPC itself refuses a text that is not UTF-8, and a frame that is too large. It would do so again.
	case code == codes.Internal && strings.Contains(s.Message(), "error while marshaling"),
		code == codes.ResourceExhausted && strings.Contains(s.Message(), "larger than max"):
		e.Reason = "INVALID_ARGUMENT"
	case code == codes.Unimplemented:
		e.Reason, e.Message = "UNSUPPORTED", e.Message+"; check that this is a server of Perdure, and upgrade it"
	default:
		// An error without a reason comes from the connection, not from the server.
		e.Reason, e.Retryable = "UNAVAILABLE", true
	}
	return e
}

// FromCall is fromStatus for a call under ctx. If ctx has not ended, a proxy has cancelled the call, and that is a broken stream.
func FromCall(ctx context.Context, address string, err error) error {
	if s, ok := status.FromError(err); ok && s.Code() == codes.Canceled && ctx.Err() == nil {
		err = status.Error(codes.Unavailable, s.Message())
	}
	return FromStatus(address, err)
}

// EntryTime reads the stamp of an entry. 0 is the zero time.
func EntryTime(stamp int64) time.Time {
	if stamp == 0 {
		return time.Time{}
	}
	return time.Unix(0, stamp).UTC()
}
