package clienterr

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/perdure/perdure/internal/cause"
)

// The errors that the packages below client compare or return. Package client describes them.
var (
	ErrOutcomeUnknown    = Sentinel("OUTCOME_UNKNOWN", "the outcome is unknown")
	ErrClosed            = Sentinel("CLOSED", "closed")
	ErrTimeout           = Sentinel("TIMEOUT", "gave up after the time allowed")
	ErrUnavailable       = Sentinel("UNAVAILABLE", "no server could be reached")
	ErrTLS               = Sentinel("TLS", "the connection cannot be secured")
	ErrNotFound          = Sentinel("NOT_FOUND", "not found")
	ErrInvalidArgument   = Sentinel("INVALID_ARGUMENT", "malformed request")
	ErrNoSuchEndpoint    = Sentinel("NO_SUCH_ENDPOINT", "no such endpoint")
	ErrNoSuchStore       = Sentinel("NO_SUCH_STORE", "no such store")
	ErrAlreadySubscribed = Sentinel("ALREADY_SUBSCRIBED", "this client already subscribes to the durable")
	ErrOverloaded        = Sentinel("OVERLOADED", "the server is overloaded")
	ErrSuspended         = Sentinel("SUSPENDED", "the cluster is suspended")
	ErrCorrupt           = Sentinel("CORRUPT", "stored data failed a check")
	ErrUnauthenticated   = Sentinel("UNAUTHENTICATED", "the server does not know who the client is")
	ErrPermissionDenied  = Sentinel("PERMISSION_DENIED", "the user may not do this")
	ErrInternal          = Sentinel("INTERNAL", "internal error of the server")

	ErrDeliveryGone = errors.New("client: the delivery is gone")
)

// Sentinels has the sentinel of each code. newSentinel fills it; later it is only
// read.
var Sentinels = map[string]*sentinel{}

// sentinel is an error that stands for every *Error of its code.
type sentinel struct{ code, Text string }

func Sentinel(code, text string) error {
	s := &sentinel{code: code, Text: text}
	Sentinels[code] = s
	return s
}

func (s *sentinel) Error() string { return "client: " + s.Text }

// Error is an error that a server returned, or with which the client itself refused
// a call. Use errors.Is to compare it with the Err variables of this package.
type Error struct {
	// Reason is the stable code, such as NO_SUCH_ENDPOINT or STORE_FULL.
	Reason string
	// Cause tells apart the situations that share a reason, or is empty. For STORE_FULL, it is for example "store-limit",
	// "durable-limit", "disk" or "memory". docs/reference/errors.md lists all causes.
	Cause string
	// Durable is the durable whose limit has refused the messages. It is set with the cause "durable-limit".
	Durable string
	// Message says what happened, where, and what to do.
	Message string
	// Retryable says that the same request may succeed later.
	Retryable bool
	// Leader is the server that can serve the request, if it is known.
	Leader *Leader
	// LastSequence is the last sequence that the store has. It is set for
	// SEQUENCE_GAP.
	LastSequence uint64
	// Problems lists what is wrong with a realm definition, or with the rules of a durable. It is set for
	// REALM_INVALID, and for INVALID_ARGUMENT about rules.
	Problems []Problem
	// Deletes lists what a definition would delete, with its messages. It is set for
	// WOULD_DELETE.
	Deletes []Change
	// KeyReused says that a CONFLICT concerns the publish key, and no condition.
	KeyReused bool

	wrapped error // of what the client refused itself, or nil
}

// Leader is the server that leads a cluster, and its address for clients.
type Leader struct {
	Server  string `json:"server"`
	Address string `json:"address"`
}

// Problem is one error or warning about a realm definition.
type Problem struct {
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Path    string `json:"path"`
	Message string `json:"message"`
	Warning bool   `json:"warning"`
}

// Error returns the message or, if there is none, the meaning of the reason.
func (e *Error) Error() string {
	text := e.Message
	if s := Sentinels[e.Reason]; text == "" && s != nil {
		text = s.Text
	}
	if text == "" {
		return "client: " + e.Reason
	}
	return fmt.Sprintf("client: %s: %s", e.Reason, text)
}

// Is reports whether target is the Err variable of the reason, of its group (ErrNotFound), or of the cause (ErrDeliveryGone).
func (e *Error) Is(target error) bool {
	if target == ErrDeliveryGone {
		return e.Cause == cause.DeliveryGone
	}
	if target == ErrNotFound {
		return strings.HasPrefix(e.Reason, "NO_SUCH_")
	}
	s, ok := target.(*sentinel)
	return ok && s.code == e.Reason
}

// Unwrap returns the underlying error, if there is one.
func (e *Error) Unwrap() error { return e.wrapped }

// placed is an error with the operation in which it happened. Its text does not
// repeat the beginning that both have in common.
type placed struct {
	where string
	err   error
}

// During adds to err the operation in which it happened.
func During(err error, format string, args ...any) error {
	return &placed{fmt.Sprintf(format, args...), err}
}

func (e *placed) Error() string {
	return "client: " + e.where + ": " + strings.TrimPrefix(e.err.Error(), "client: ")
}

func (e *placed) Unwrap() error { return e.err }

// Refusal returns an *Error that the client itself raises.
func Refusal(sentinelErr, cause error, format string, args ...any) *Error {
	return &Error{Reason: sentinelErr.(*sentinel).code, Message: fmt.Sprintf(format, args...), wrapped: cause}
}

// Temporary is refusal for a failure that another try may not have.
func Temporary(sentinelErr, cause error, format string, args ...any) *Error {
	e := Refusal(sentinelErr, cause, format, args...)
	e.Retryable = true
	return e
}

// Unknown returns an ErrOutcomeUnknown: the operation may have been carried out in
// spite of cause.
func Unknown(cause error) error {
	if errors.Is(cause, ErrOutcomeUnknown) {
		return cause
	}
	return errors.Join(ErrOutcomeUnknown, cause)
}

// OwnSide is an error of a file that the client reads or writes. Another server would
// not help.
type OwnSide struct{ Err error }

func (e *OwnSide) Error() string { return e.Err.Error() }

func (e *OwnSide) Unwrap() error { return e.Err }

// IsRetryable reports whether the same request may succeed elsewhere or later.
func IsRetryable(err error) bool {
	var own *OwnSide
	if errors.As(err, &own) {
		return false
	}
	var e *Error
	if errors.As(err, &e) {
		return e.Retryable
	}
	return errors.Is(err, context.DeadlineExceeded)
}

// LeaderHint returns the address that an error names as the leader's, or "".
func LeaderHint(err error) string {
	var e *Error
	if errors.As(err, &e) && e.Leader != nil {
		return e.Leader.Address
	}
	return ""
}
