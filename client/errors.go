package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/message"
)

// Errors to compare with errors.Is. An error of a server arrives as an *Error,
// whose Reason is the code.
var (
	// ErrOutcomeUnknown means that the operation may or may not have happened.
	ErrOutcomeUnknown = newSentinel("OUTCOME_UNKNOWN", "the outcome is unknown")
	// ErrWindowFull means that the message was not sent, because too many earlier ones
	// are unconfirmed.
	ErrWindowFull = newSentinel("WINDOW_FULL", "the window is full")
	// ErrClosed means that the program has closed the client, publisher or
	// subscription.
	ErrClosed = newSentinel("CLOSED", "closed")
	// ErrTimeout means that the retry duration or another time limit is over.
	ErrTimeout = newSentinel("TIMEOUT", "gave up after the time allowed")
	// ErrUnavailable means that no server could be reached.
	ErrUnavailable = newSentinel("UNAVAILABLE", "no server could be reached")

	// ErrTLS means that a server uses TLS differently than the client, or that one of them
	// does not accept the certificate of the other. It comes with ErrUnavailable.
	ErrTLS = newSentinel("TLS", "the connection cannot be secured")

	// ErrUnsupported means that the server does not have the call.
	ErrUnsupported = newSentinel("UNSUPPORTED", "the server does not have the call")

	// ErrNoReplier means that no durable wants a request, so no subscriber will receive it.
	ErrNoReplier = newSentinel("NO_REPLIER", "no durable wants the request")
	// ErrRejected means that a subscriber has received a request, and has rejected it. The text of the error ends with its reason.
	ErrRejected = newSentinel("REJECTED", "a subscriber has rejected the request")

	// ErrNotFound matches each of ErrNoSuchEndpoint, ErrNoSuchStore, ErrNoSuchDurable,
	// ErrNoSuchCluster, ErrNoSuchLoad and ErrNoSuchFile.
	ErrNotFound = newSentinel("NOT_FOUND", "not found")

	ErrInvalidArgument = newSentinel("INVALID_ARGUMENT", "malformed request")
	ErrNoSuchEndpoint  = newSentinel("NO_SUCH_ENDPOINT", "no such endpoint")
	ErrNoSuchStore     = newSentinel("NO_SUCH_STORE", "no such store")
	ErrNoSuchDurable   = newSentinel("NO_SUCH_DURABLE", "no such durable")
	ErrNoSuchCluster   = newSentinel("NO_SUCH_CLUSTER", "no such cluster")
	ErrInvalidName     = newSentinel("INVALID_NAME", "invalid name")
	ErrInvalidMatcher  = newSentinel("INVALID_MATCHER", "the matcher does not parse")
	ErrMatcherMismatch = newSentinel("MATCHER_MISMATCH", "the durable has another matcher")
	ErrRulesMismatch   = newSentinel("RULES_MISMATCH", "the durable has other rules")
	ErrKindMismatch    = newSentinel("KIND_MISMATCH", "the durable is of another kind")
	ErrNoTemplate      = newSentinel("NO_TEMPLATE", "the endpoint has no template of that kind")

	ErrMessageTooLarge  = newSentinel("MESSAGE_TOO_LARGE", "the message is too large")
	ErrBatchTooLarge    = newSentinel("BATCH_TOO_LARGE", "the batch is too large")
	ErrBatchCorrupt     = newSentinel("BATCH_CORRUPT", "the batch is corrupt")
	ErrStoreFull        = newSentinel("STORE_FULL", "the store is full")
	ErrSequenceGap      = newSentinel("SEQUENCE_GAP", "a batch of the session is missing")
	ErrSequenceReused   = newSentinel("SEQUENCE_REUSED", "the session stored another batch under that sequence")
	ErrReceiptForgotten = newSentinel("RECEIPT_FORGOTTEN", "the batch was stored before, but the store no longer has its receipt") // with ErrOutcomeUnknown: a transaction that may have been refused
	ErrAborted          = newSentinel("ABORTED", "an earlier batch was rejected")
	ErrSessionUnknown   = newSentinel("SESSION_UNKNOWN", "the publisher session is unknown")
	// ErrConflict means that nothing of a transaction was done. Check for ErrDeliveryGone first, which also matches ErrConflict.
	// Otherwise a condition does not hold: read the present state, and build the transaction again.
	ErrConflict     = newSentinel("CONFLICT", "a condition of the transaction does not hold")
	ErrEpochChanged = newSentinel("EPOCH_CHANGED", "the store was replaced, or began a new epoch")
	// ErrKeyForgotten comes with ErrOutcomeUnknown. The call has stored nothing, but an earlier one with its automatic key may have.
	ErrKeyForgotten = newSentinel("KEY_FORGOTTEN", "the store may have evicted the automatic key")
	// ErrWrongEndpoint means that the endpoint does not have the subject of a message: see BySubject.
	ErrWrongEndpoint = newSentinel("WRONG_ENDPOINT", "the endpoint does not have the subject")
	// ErrUnwanted means that nothing of a batch was stored, because the store would have dropped one of its messages: see MustBeWanted.
	ErrUnwanted = newSentinel("UNWANTED", "no durable wants a message")

	ErrNotOwner          = newSentinel("NOT_OWNER", "another subscriber holds the message")
	ErrForceClosed       = newSentinel("FORCE_CLOSED", "a newer subscriber took over the durable")
	ErrDurableDeleted    = newSentinel("DURABLE_DELETED", "the durable was deleted")
	ErrAlreadySubscribed = newSentinel("ALREADY_SUBSCRIBED", "this client already subscribes to the durable")
	ErrFenced            = newSentinel("FENCED", "the token is outdated: another client has the lock, or is the active member of the group")
	ErrNoRetention       = newSentinel("NO_RETENTION", "the store has no earlier messages, because it keeps only what durables want")
	// ErrCompacted means that the cluster no longer knows every deletion after a revision, or the keys
	// as they were when a Range began.
	ErrCompacted = newSentinel("COMPACTED", "the store no longer has all that followed that position")

	ErrNotLeader        = newSentinel("NOT_LEADER", "not the leader")
	ErrNoLeader         = newSentinel("NO_LEADER", "the cluster has no leader")
	ErrMayHaveForgotten = newSentinel("MAY_HAVE_FORGOTTEN", "the replica may have lost data and is fenced")
	ErrOverloaded       = newSentinel("OVERLOADED", "the server is overloaded")
	ErrStopping         = newSentinel("STOPPING", "the server is stopping")
	ErrClientTimeout    = newSentinel("CLIENT_TIMEOUT", "the client was silent for too long")
	ErrSuspended        = newSentinel("SUSPENDED", "the cluster is suspended")
	ErrNotSuspended     = newSentinel("NOT_SUSPENDED", "the cluster is not suspended")
	ErrDisconnected     = newSentinel("DISCONNECTED", "an operator has disconnected the client")
	ErrReadOnly         = newSentinel("READ_ONLY", "the store is read-only")
	ErrCannotLead       = newSentinel("CANNOT_LEAD", "the service cannot lead the cluster now")
	ErrCorrupt          = newSentinel("CORRUPT", "stored data failed a check")

	ErrStateTruncated = newSentinel("STATE_TRUNCATED", "the state file is truncated")
	ErrStateAltered   = newSentinel("STATE_ALTERED", "the state file is altered")
	ErrStateForeign   = newSentinel("STATE_FOREIGN", "this is not a state file")
	ErrStateNewer     = newSentinel("STATE_NEWER", "the state file is of a later version")
	ErrNotEmpty       = newSentinel("NOT_EMPTY", "the store has been used")
	ErrForceRefused   = newSentinel("FORCE_REFUSED", "no quorum is forced")
	ErrNoSuchSite     = newSentinel("NO_SUCH_SITE", "no such site")
	ErrSiteRefused    = newSentinel("SITE_REFUSED", "the site is not switched, promoted or released")
	ErrLoadRefused    = newSentinel("LOAD_REFUSED", "the state does not fit the cluster")
	ErrLoading        = newSentinel("LOADING", "a state is being loaded")
	ErrNoSuchLoad     = newSentinel("NO_SUCH_LOAD", "no state is being loaded")
	ErrNoSuchFile     = newSentinel("NO_SUCH_FILE", "the server has no such file")
	ErrFileFailed     = newSentinel("FILE_FAILED", "the server could not read or write a file")

	ErrUnauthenticated  = newSentinel("UNAUTHENTICATED", "the server does not know who the client is")
	ErrPermissionDenied = newSentinel("PERMISSION_DENIED", "the user may not do this")
	ErrThrottled        = newSentinel("THROTTLED", "too many failed attempts to authenticate")
	// ErrIssuerUnavailable is temporary: the server lacks the key with which it could check the token.
	ErrIssuerUnavailable = newSentinel("ISSUER_UNAVAILABLE", "the server cannot check the token now")

	ErrRealmInvalid     = newSentinel("REALM_INVALID", "the realm definition is invalid")
	ErrRevisionConflict = newSentinel("REVISION_CONFLICT", "the realm was changed meanwhile")
	ErrWouldDelete      = newSentinel("WOULD_DELETE", "the definition would delete stored messages")
	ErrWouldOpen        = newSentinel("WOULD_OPEN", "the definition would remove all permissions")
	ErrRealmLocked      = newSentinel("REALM_LOCKED", "another owner has locked the realm")
	ErrRealmForming     = newSentinel("REALM_FORMING", "the realm is still forming")
	ErrInternal         = newSentinel("INTERNAL", "internal error of the server")
)

// ErrDeliveryGone means that a transaction acknowledges a message which is not pending any more, for example because another worker
// has finished it. No further try can succeed, so stop working on the message. It is ErrConflict with the cause "delivery-gone".
var ErrDeliveryGone = errors.New("client: the delivery is gone")

// deliveryGone returns an error that matches ErrDeliveryGone.
func deliveryGone(format string, args ...any) *Error {
	e := refusal(ErrConflict, nil, format, args...)
	e.Cause = cause.DeliveryGone
	return e
}

// sentinels has the sentinel of each code. newSentinel fills it; later it is only
// read.
var sentinels = map[string]*sentinel{}

// sentinel is an error that stands for every *Error of its code.
type sentinel struct{ code, text string }

func newSentinel(code, text string) error {
	s := &sentinel{code: code, text: text}
	sentinels[code] = s
	return s
}

func (s *sentinel) Error() string { return "client: " + s.text }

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
	if s := sentinels[e.Reason]; text == "" && s != nil {
		text = s.text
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

// during adds to err the operation in which it happened.
func during(err error, format string, args ...any) error {
	return &placed{fmt.Sprintf(format, args...), err}
}

func (e *placed) Error() string {
	return "client: " + e.where + ": " + strings.TrimPrefix(e.err.Error(), "client: ")
}

func (e *placed) Unwrap() error { return e.err }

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

// errorOf translates an error frame. It returns nil for nil.
func errorOf(pb *perdurepb.Error) *Error {
	if pb == nil {
		return nil
	}
	e := &Error{
		Reason:       strings.TrimPrefix(pb.Reason.String(), "REASON_"),
		Message:      pb.Message,
		Retryable:    pb.Retryable || transient[pb.Reason],
		LastSequence: pb.LastSequence,
		Problems:     problemsOf(pb.Problems),
		Deletes:      changesOf(pb.Deletes),
		KeyReused:    pb.KeyReused,
		Cause:        pb.Cause,
		Durable:      pb.Durable,
	}
	if pb.Leader.GetAddress() != "" {
		e.Leader = &Leader{Server: pb.Leader.Server, Address: pb.Leader.Address}
	}
	return e
}

func problemsOf(pbs []*perdurepb.Problem) []Problem {
	var problems []Problem
	for _, p := range pbs {
		problems = append(problems, Problem{
			Line: int(p.Line), Column: int(p.Column), Path: p.Path, Message: p.Message, Warning: p.Warning,
		})
	}
	return problems
}

// fromStatus translates the error of a call or stream. It returns errors of the
// call's context unchanged.
func fromStatus(address string, err error) error {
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
			return errorOf(pb)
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

// fromCall is fromStatus for a call under ctx. If ctx has not ended, a proxy has cancelled the call, and that is a broken stream.
func fromCall(ctx context.Context, address string, err error) error {
	if s, ok := status.FromError(err); ok && s.Code() == codes.Canceled && ctx.Err() == nil {
		err = status.Error(codes.Unavailable, s.Message())
	}
	return fromStatus(address, err)
}

// isRetryable reports whether the same request may succeed elsewhere or later.
func isRetryable(err error) bool {
	var own *ownSide
	if errors.As(err, &own) {
		return false
	}
	var e *Error
	if errors.As(err, &e) {
		return e.Retryable
	}
	return errors.Is(err, context.DeadlineExceeded)
}

// isLost reports whether err says that no server has a whole copy of some messages.
func isLost(err error) bool { return errors.Is(err, ErrCorrupt) && !isRetryable(err) }

// ownSide is an error of a file that the client reads or writes. Another server would
// not help.
type ownSide struct{ err error }

func (e *ownSide) Error() string { return e.err.Error() }
func (e *ownSide) Unwrap() error { return e.err }

// leaderHint returns the address that an error names as the leader's, or "".
func leaderHint(err error) string {
	var e *Error
	if errors.As(err, &e) && e.Leader != nil {
		return e.Leader.Address
	}
	return ""
}

// refusal returns an *Error that the client itself raises.
func refusal(sentinelErr, cause error, format string, args ...any) *Error {
	return &Error{Reason: sentinelErr.(*sentinel).code, Message: fmt.Sprintf(format, args...), wrapped: cause}
}

// encodingError translates an error of encoding a message into the one that a
// server would return.
func encodingError(err error) error {
	switch {
	case errors.Is(err, message.ErrTooLarge), errors.Is(err, message.ErrFull):
		return refusal(ErrMessageTooLarge, err, "%v", err)
	case errors.Is(err, message.ErrName):
		return refusal(ErrInvalidName, err, "%v", err)
	}
	return refusal(ErrInvalidArgument, err, "%v", err)
}

// unknown returns an ErrOutcomeUnknown: the operation may have been carried out in
// spite of cause.
func unknown(cause error) error {
	if errors.Is(cause, ErrOutcomeUnknown) {
		return cause
	}
	return errors.Join(ErrOutcomeUnknown, cause)
}
