package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/message"
)

// Errors to compare with errors.Is. An error of a server arrives as an *Error,
// whose Reason is the code.
var (
	// ErrOutcomeUnknown means that the operation may or may not have happened.
	ErrOutcomeUnknown = clienterr.ErrOutcomeUnknown
	// ErrWindowFull means that the message was not sent, because too many earlier ones
	// are unconfirmed.
	ErrWindowFull = clienterr.Sentinel("WINDOW_FULL", "the window is full")
	// ErrClosed means that the program has closed the client, publisher or
	// subscription.
	ErrClosed = clienterr.ErrClosed
	// ErrTimeout means that the retry duration or another time limit is over.
	ErrTimeout = clienterr.ErrTimeout
	// ErrUnavailable means that no server could be reached.
	ErrUnavailable = clienterr.ErrUnavailable

	// ErrTLS means that a server uses TLS differently than the client, or that one of them
	// does not accept the certificate of the other. It comes with ErrUnavailable.
	ErrTLS = clienterr.ErrTLS

	// ErrUnsupported means that the server does not have the call.
	ErrUnsupported = clienterr.Sentinel("UNSUPPORTED", "the server does not have the call")

	// ErrNoReplier means that no durable wants a request, so no subscriber will receive it.
	ErrNoReplier = clienterr.Sentinel("NO_REPLIER", "no durable wants the request")
	// ErrRejected means that a subscriber has received a request, and has rejected it. The text of the error ends with its reason.
	ErrRejected = clienterr.Sentinel("REJECTED", "a subscriber has rejected the request")

	// ErrNotFound matches each of ErrNoSuchEndpoint, ErrNoSuchStore, ErrNoSuchDurable,
	// ErrNoSuchCluster, ErrNoSuchLoad and ErrNoSuchFile.
	ErrNotFound = clienterr.ErrNotFound

	ErrInvalidArgument = clienterr.ErrInvalidArgument
	ErrNoSuchEndpoint  = clienterr.ErrNoSuchEndpoint
	ErrNoSuchStore     = clienterr.ErrNoSuchStore
	ErrNoSuchDurable   = clienterr.Sentinel("NO_SUCH_DURABLE", "no such durable")
	ErrNoSuchCluster   = clienterr.Sentinel("NO_SUCH_CLUSTER", "no such cluster")
	ErrInvalidName     = clienterr.Sentinel("INVALID_NAME", "invalid name")
	ErrInvalidMatcher  = clienterr.Sentinel("INVALID_MATCHER", "the matcher does not parse")
	ErrMatcherMismatch = clienterr.Sentinel("MATCHER_MISMATCH", "the durable has another matcher")
	ErrRulesMismatch   = clienterr.Sentinel("RULES_MISMATCH", "the durable has other rules")
	ErrKindMismatch    = clienterr.Sentinel("KIND_MISMATCH", "the durable is of another kind")
	ErrNoTemplate      = clienterr.Sentinel("NO_TEMPLATE", "the endpoint has no template of that kind")

	ErrMessageTooLarge = clienterr.Sentinel("MESSAGE_TOO_LARGE", "the message is too large")
	ErrBatchTooLarge   = clienterr.Sentinel("BATCH_TOO_LARGE", "the batch is too large")
	ErrBatchCorrupt    = clienterr.Sentinel("BATCH_CORRUPT", "the batch is corrupt")
	ErrStoreFull       = clienterr.Sentinel("STORE_FULL", "the store is full")
	ErrSequenceGap     = clienterr.Sentinel("SEQUENCE_GAP", "a batch of the session is missing")
	ErrSequenceReused  = clienterr.Sentinel("SEQUENCE_REUSED", "the session stored another batch under that sequence")
	// ErrReceiptForgotten comes with ErrOutcomeUnknown for a transaction that may have been refused.
	ErrReceiptForgotten = clienterr.Sentinel("RECEIPT_FORGOTTEN", "the batch was stored before, but the store no longer has its receipt")
	ErrAborted          = clienterr.Sentinel("ABORTED", "an earlier batch was rejected")
	ErrSessionUnknown   = clienterr.Sentinel("SESSION_UNKNOWN", "the publisher session is unknown")
	// ErrConflict means that nothing of a transaction was done. Check for ErrDeliveryGone first, which also matches ErrConflict.
	// Otherwise a condition does not hold: read the present state, and build the transaction again.
	ErrConflict     = clienterr.Sentinel("CONFLICT", "a condition of the transaction does not hold")
	ErrEpochChanged = clienterr.Sentinel("EPOCH_CHANGED", "the store was replaced, or began a new epoch")
	// ErrKeyForgotten comes with ErrOutcomeUnknown. The call has stored nothing, but an earlier one with its automatic key may have.
	ErrKeyForgotten = clienterr.Sentinel("KEY_FORGOTTEN", "the store may have evicted the automatic key")
	// ErrWrongEndpoint means that the endpoint does not have the subject of a message: see BySubject.
	ErrWrongEndpoint = clienterr.Sentinel("WRONG_ENDPOINT", "the endpoint does not have the subject")
	// ErrUnwanted means that nothing of a batch was stored, because the store would have dropped one of its messages: see MustBeWanted.
	ErrUnwanted = clienterr.Sentinel("UNWANTED", "no durable wants a message")

	ErrNotOwner          = clienterr.Sentinel("NOT_OWNER", "another subscriber holds the message")
	ErrForceClosed       = clienterr.Sentinel("FORCE_CLOSED", "a newer subscriber took over the durable")
	ErrDurableDeleted    = clienterr.Sentinel("DURABLE_DELETED", "the durable was deleted")
	ErrAlreadySubscribed = clienterr.ErrAlreadySubscribed
	ErrFenced            = clienterr.Sentinel("FENCED", "the token is outdated: another client has the lock, or is the active member of the group")
	ErrNoRetention       = clienterr.Sentinel("NO_RETENTION", "the store has no earlier messages, because it keeps only what durables want")
	// ErrCompacted means that the cluster no longer knows every deletion after a revision, or the keys
	// as they were when a Range began.
	ErrCompacted = clienterr.Sentinel("COMPACTED", "the store no longer has all that followed that position")

	ErrNotLeader        = clienterr.Sentinel("NOT_LEADER", "not the leader")
	ErrNoLeader         = clienterr.Sentinel("NO_LEADER", "the cluster has no leader")
	ErrMayHaveForgotten = clienterr.Sentinel("MAY_HAVE_FORGOTTEN", "the replica may have lost data and is fenced")
	ErrOverloaded       = clienterr.ErrOverloaded
	ErrStopping         = clienterr.Sentinel("STOPPING", "the server is stopping")
	ErrClientTimeout    = clienterr.Sentinel("CLIENT_TIMEOUT", "the client was silent for too long")
	ErrSuspended        = clienterr.ErrSuspended
	ErrNotSuspended     = clienterr.Sentinel("NOT_SUSPENDED", "the cluster is not suspended")
	ErrDisconnected     = clienterr.Sentinel("DISCONNECTED", "an operator has disconnected the client")
	ErrReadOnly         = clienterr.Sentinel("READ_ONLY", "the store is read-only")
	ErrCannotLead       = clienterr.Sentinel("CANNOT_LEAD", "the service cannot lead the cluster now")
	ErrCorrupt          = clienterr.ErrCorrupt

	ErrStateTruncated = clienterr.Sentinel("STATE_TRUNCATED", "the state file is truncated")
	ErrStateAltered   = clienterr.Sentinel("STATE_ALTERED", "the state file is altered")
	ErrStateForeign   = clienterr.Sentinel("STATE_FOREIGN", "this is not a state file")
	ErrStateNewer     = clienterr.Sentinel("STATE_NEWER", "the state file is of a later version")
	ErrNotEmpty       = clienterr.Sentinel("NOT_EMPTY", "the store has been used")
	ErrForceRefused   = clienterr.Sentinel("FORCE_REFUSED", "no quorum is forced")
	ErrNoSuchSite     = clienterr.Sentinel("NO_SUCH_SITE", "no such site")
	ErrSiteRefused    = clienterr.Sentinel("SITE_REFUSED", "the site is not switched, promoted or released")
	ErrLoadRefused    = clienterr.Sentinel("LOAD_REFUSED", "the state does not fit the cluster")
	ErrLoading        = clienterr.Sentinel("LOADING", "a state is being loaded")
	ErrNoSuchLoad     = clienterr.Sentinel("NO_SUCH_LOAD", "no state is being loaded")
	ErrNoSuchFile     = clienterr.Sentinel("NO_SUCH_FILE", "the server has no such file")
	ErrFileFailed     = clienterr.Sentinel("FILE_FAILED", "the server could not read or write a file")

	ErrUnauthenticated  = clienterr.ErrUnauthenticated
	ErrPermissionDenied = clienterr.ErrPermissionDenied
	ErrThrottled        = clienterr.Sentinel("THROTTLED", "too many failed attempts to authenticate")
	// ErrIssuerUnavailable is temporary: the server lacks the key with which it could check the token.
	ErrIssuerUnavailable = clienterr.Sentinel("ISSUER_UNAVAILABLE", "the server cannot check the token now")

	ErrRealmInvalid     = clienterr.Sentinel("REALM_INVALID", "the realm definition is invalid")
	ErrRevisionConflict = clienterr.Sentinel("REVISION_CONFLICT", "the realm was changed meanwhile")
	ErrWouldDelete      = clienterr.Sentinel("WOULD_DELETE", "the definition would delete stored messages")
	ErrWouldOpen        = clienterr.Sentinel("WOULD_OPEN", "the definition would remove all permissions")
	ErrRealmLocked      = clienterr.Sentinel("REALM_LOCKED", "another owner has locked the realm")
	ErrRealmForming     = clienterr.Sentinel("REALM_FORMING", "the realm is still forming")
	ErrInternal         = clienterr.ErrInternal
)

// ErrDeliveryGone means that a transaction acknowledges a message which is not pending any more, for example because another worker
// has finished it. No further try can succeed, so stop working on the message. It is ErrConflict with the cause "delivery-gone".
var ErrDeliveryGone = clienterr.ErrDeliveryGone

// Error is an error that a server returned, or with which the client itself refused a call. Use errors.Is to compare it
// with the Err variables of this package, and errors.As to read its fields:
//
//   - Reason is the stable code, such as NO_SUCH_ENDPOINT or STORE_FULL. Cause tells apart the situations that share a reason.
//     docs/reference/errors.md lists both.
//   - Message says what happened, where, and what to do.
//   - Retryable says that the same request may succeed later.
//   - Durable, Leader, LastSequence, Problems, Deletes and KeyReused have the details of some reasons.
type Error = clienterr.Error

// The details of an [Error], a [Plan] and a [Status].
type (
	// Leader is the server that leads a cluster, and its address for clients.
	Leader = clienterr.Leader
	// Problem is one error or warning about a realm definition.
	Problem = clienterr.Problem
	// Change is one difference between two definitions.
	Change = clienterr.Change
	// Held describes the messages that a deletion deletes.
	Held = clienterr.Held
	// HeldDurable is a durable that a subscriber created, in a store that would be deleted.
	HeldDurable = clienterr.HeldDurable
)

// deliveryGone returns an error that matches ErrDeliveryGone.
func deliveryGone(format string, args ...any) *Error {
	e := clienterr.Refusal(ErrConflict, nil, format, args...)
	e.Cause = cause.DeliveryGone
	return e
}

// isLost reports whether err says that no server has a whole copy of some messages.
func isLost(err error) bool { return errors.Is(err, ErrCorrupt) && !clienterr.IsRetryable(err) }

// encodingError translates an error of encoding a message into the one that a
// server would return.
func encodingError(err error) error {
	switch {
	case errors.Is(err, message.ErrTooLarge), errors.Is(err, message.ErrFull):
		return clienterr.Refusal(ErrMessageTooLarge, err, "%v", err)
	case errors.Is(err, message.ErrName):
		return clienterr.Refusal(ErrInvalidName, err, "%v", err)
	}
	return clienterr.Refusal(ErrInvalidArgument, err, "%v", err)
}

// A context that ends says nothing about the trouble. So each call that ends while it waits adds why it waited.
// The reason is only text: errors.Is does not find it, because the client may still be trying. For example, a Publish at a full
// store names the full store, but matches only ErrOutcomeUnknown and the error of its context. The message may still be stored.

// waited returns the error of a call whose context has ended. why may be nil. A program that cancels a call gets the plain error.
func waited(ctx context.Context, why error) error {
	ended := context.Cause(ctx)
	if why == nil || errors.Is(ended, context.Canceled) {
		return ended
	}
	return fmt.Errorf("%w; %s", ended, sentence(why, "the call waited"))
}

// errUnanswered is the reason for a wait on a working connection.
var errUnanswered = errors.New("the leader has not answered yet")

// lastFailure has the reason why the client is still trying. It needs no lock.
type lastFailure struct{ err atomic.Pointer[error] }

func (f *lastFailure) set(err error) { f.err.Store(&err) }

func (f *lastFailure) clear() {
	if f.err.Load() != nil {
		f.err.Store(nil)
	}
}

// or returns the failure, or otherwise if there is none.
func (f *lastFailure) or(otherwise error) error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return otherwise
}
