package amqp

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// codes has the reply codes for errors of the client. Any other error is 541.
var codes = []struct {
	code wire.Code
	errs []error
}{
	{wire.ConnectionForced, []error{context.Canceled, client.ErrClosed, client.ErrStopping, client.ErrUnauthenticated, client.ErrDisconnected}},
	{wire.AccessRefused, []error{client.ErrPermissionDenied}},
	{wire.NotFound, []error{client.ErrNoSuchEndpoint, client.ErrNoSuchDurable, client.ErrDurableDeleted}},
	{wire.PreconditionFailed, []error{
		client.ErrOutcomeUnknown, client.ErrReadOnly, client.ErrStoreFull, client.ErrOverloaded, client.ErrMessageTooLarge, client.ErrBatchTooLarge,
		client.ErrInvalidArgument, client.ErrInvalidName, client.ErrKindMismatch, client.ErrConflict, client.ErrEpochChanged, client.ErrUnwanted,
		client.ErrWrongEndpoint, client.ErrUnsupported,
	}},
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// isMistake reports whether the gateway has refused a method for what the client has asked. No store or server has failed then.
func isMistake(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && e.Code.Soft()
}

// amqpError returns an error as AMQP tells it, with the method that has caused it.
func amqpError(err error, cause wire.ID) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return &wire.Error{Code: e.Code, Text: e.Text, Cause: cmp.Or(e.Cause, cause)}
	}
	for _, c := range codes {
		if isAny(err, c.errs...) {
			return &wire.Error{Code: c.code, Text: err.Error(), Cause: cause}
		}
	}
	return &wire.Error{Code: wire.InternalError, Text: err.Error(), Cause: cause}
}
