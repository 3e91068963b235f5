package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store/statefile"
)

// Fault is an error for a client: what happened, where, and what to do.
type Fault struct {
	Reason   perdurepb.Reason
	Cause    string // from package cause, or empty
	Durable  string // with cause.DurableLimit
	Text     string
	Leader   *perdurepb.Leader    // the server that the client should ask instead, if it is known
	Last     uint64               // the last sequence that the publisher's session has stored
	Problems []*perdurepb.Problem // of a realm definition
	Deletes  []*perdurepb.Change  // that would delete messages

	Final     bool   // no server will answer otherwise, although the reason is usually temporary
	Promotion uint64 // the number of the newest promotion that the server knows
	KeyReused bool   // the conflict concerns the publish key, and no condition

	Pause time.Duration // before which a repeat fails again, if it is known; only HTTP has a place for it
}

// Newf returns a fault with a formatted text.
func Newf(reason perdurepb.Reason, format string, args ...any) *Fault {
	return &Fault{Reason: reason, Text: fmt.Sprintf(format, args...)}
}

// Because gives a new fault its cause, and returns it.
func (f *Fault) Because(cause string) *Fault {
	f.Cause = cause
	return f
}

// Error implements the interface error.
func (f *Fault) Error() string { return f.Text }

// reasonStatus is what clients in other languages branch on: the status code, and whether the
// same request can succeed later, perhaps on another server.
type reasonStatus struct {
	code  codes.Code
	retry bool
}

// statusByReason has an entry for every reason.
var statusByReason = map[perdurepb.Reason]reasonStatus{
	perdurepb.Reason_REASON_INVALID_ARGUMENT:   {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_NO_SUCH_ENDPOINT:   {codes.NotFound, false},
	perdurepb.Reason_REASON_NO_SUCH_STORE:      {codes.NotFound, false},
	perdurepb.Reason_REASON_NO_SUCH_DURABLE:    {codes.NotFound, false},
	perdurepb.Reason_REASON_INVALID_NAME:       {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_INVALID_MATCHER:    {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_RULES_MISMATCH:     {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_MATCHER_MISMATCH:   {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_KIND_MISMATCH:      {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_NO_TEMPLATE:        {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_NO_SUCH_CLUSTER:    {codes.NotFound, false},
	perdurepb.Reason_REASON_NO_SUCH_LINK:       {codes.NotFound, false},
	perdurepb.Reason_REASON_NO_SUCH_SITE:       {codes.NotFound, false},
	perdurepb.Reason_REASON_MESSAGE_TOO_LARGE:  {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_BATCH_TOO_LARGE:    {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_BATCH_CORRUPT:      {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_STORE_FULL:         {codes.ResourceExhausted, true},
	perdurepb.Reason_REASON_SEQUENCE_GAP:       {codes.FailedPrecondition, true},
	perdurepb.Reason_REASON_SEQUENCE_REUSED:    {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_KEY_FORGOTTEN:      {codes.OutOfRange, false},
	perdurepb.Reason_REASON_RECEIPT_FORGOTTEN:  {codes.OutOfRange, false},
	perdurepb.Reason_REASON_ABORTED:            {codes.Aborted, true},
	perdurepb.Reason_REASON_SESSION_UNKNOWN:    {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_EPOCH_CHANGED:      {codes.DataLoss, false},
	perdurepb.Reason_REASON_CONFLICT:           {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_WRONG_ENDPOINT:     {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_UNWANTED:           {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_NOT_OWNER:          {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_FORCE_CLOSED:       {codes.Aborted, false},
	perdurepb.Reason_REASON_DURABLE_DELETED:    {codes.NotFound, false},
	perdurepb.Reason_REASON_ALREADY_SUBSCRIBED: {codes.AlreadyExists, false},
	perdurepb.Reason_REASON_FENCED:             {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_NO_RETENTION:       {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_COMPACTED:          {codes.OutOfRange, false},
	perdurepb.Reason_REASON_NOT_LEADER:         {codes.Unavailable, true},
	perdurepb.Reason_REASON_NO_LEADER:          {codes.Unavailable, true},
	perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN: {codes.Unavailable, true},
	perdurepb.Reason_REASON_OVERLOADED:         {codes.ResourceExhausted, true},
	perdurepb.Reason_REASON_STOPPING:           {codes.Unavailable, true},
	perdurepb.Reason_REASON_OUTCOME_UNKNOWN:    {codes.Unknown, true},
	perdurepb.Reason_REASON_CLIENT_TIMEOUT:     {codes.DeadlineExceeded, true},
	perdurepb.Reason_REASON_CORRUPT:            {codes.DataLoss, true},
	perdurepb.Reason_REASON_SUSPENDED:          {codes.Unavailable, true},
	perdurepb.Reason_REASON_NOT_SUSPENDED:      {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_DISCONNECTED:       {codes.Unavailable, true},
	perdurepb.Reason_REASON_READ_ONLY:          {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_CANNOT_LEAD:        {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_REALM_INVALID:      {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_REVISION_CONFLICT:  {codes.Aborted, false},
	perdurepb.Reason_REASON_REALM_FORMING:      {codes.Unavailable, true},
	perdurepb.Reason_REASON_WOULD_DELETE:       {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_WOULD_OPEN:         {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_REALM_LOCKED:       {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_STATE_TRUNCATED:    {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_STATE_ALTERED:      {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_STATE_FOREIGN:      {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_STATE_NEWER:        {codes.InvalidArgument, false},
	perdurepb.Reason_REASON_NOT_EMPTY:          {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_LOAD_REFUSED:       {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_FORCE_REFUSED:      {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_SITE_REFUSED:       {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_LOADING:            {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_NO_SUCH_LOAD:       {codes.NotFound, false},
	perdurepb.Reason_REASON_NO_SUCH_FILE:       {codes.NotFound, false},
	perdurepb.Reason_REASON_FILE_FAILED:        {codes.FailedPrecondition, false},
	perdurepb.Reason_REASON_UNAUTHENTICATED:    {codes.Unauthenticated, false},
	perdurepb.Reason_REASON_PERMISSION_DENIED:  {codes.PermissionDenied, false},
	perdurepb.Reason_REASON_THROTTLED:          {codes.ResourceExhausted, true},
	perdurepb.Reason_REASON_ISSUER_UNAVAILABLE: {codes.Unavailable, true},
	perdurepb.Reason_REASON_INTERNAL:           {codes.Internal, false},
}

// Proto returns the fault as clients get it.
func (f *Fault) Proto() *perdurepb.Error {
	return &perdurepb.Error{
		Reason: f.Reason, Message: f.Text, Retryable: statusByReason[f.Reason].retry && !f.Final,
		Leader: f.Leader, LastSequence: f.Last, Problems: f.Problems, Deletes: f.Deletes, Promotion: f.Promotion, KeyReused: f.KeyReused,
		Cause: f.Cause, Durable: f.Durable,
	}
}

// GRPCStatus lets gRPC send the fault with its details. It cuts the details to fit into maxTrailers.
func (f *Fault) GRPCStatus() *status.Status {
	e := f.Proto()
	fit(e)
	s := status.New(statusByReason[f.Reason].code, e.GetMessage())
	if detailed, err := s.WithDetails(e); err == nil {
		return detailed
	}
	return s
}

// Of gives every error a reason. An error without one becomes REASON_INTERNAL, and
// its text is not sent to the client.
func Of(err error) *Fault {
	var f *Fault
	if errors.As(err, &f) {
		return f
	}
	if wrong := (*statefile.Error)(nil); errors.As(err, &wrong) {
		return Newf(stateReasons[wrong.Code], "%v", wrong)
	}
	if _, lost := LostEntry(err); lost { // the caller could not name the messages
		return &Fault{Reason: perdurepb.Reason_REASON_CORRUPT, Text: err.Error() + "; perdure status says what to do", Final: true}
	}
	for _, k := range known {
		if errors.Is(err, k.err) {
			if k.text != "" {
				return Newf(k.reason, "%s", k.text)
			}
			return Newf(k.reason, "%v", err)
		}
	}
	return Newf(perdurepb.Reason_REASON_INTERNAL, "internal error; see the server's log")
}

// stateReasons maps the defects of a state file to reasons.
var stateReasons = map[statefile.Code]perdurepb.Reason{
	statefile.Truncated: perdurepb.Reason_REASON_STATE_TRUNCATED,
	statefile.Altered:   perdurepb.Reason_REASON_STATE_ALTERED,
	statefile.Foreign:   perdurepb.Reason_REASON_STATE_FOREIGN,
	statefile.Newer:     perdurepb.Reason_REASON_STATE_NEWER,
}

// known maps errors of other packages to reasons, the more precise errors first.
// Without a text in the entry, the error's own text is used.
var known = []struct {
	err    error
	reason perdurepb.Reason
	text   string
}{
	{cluster.ErrCorrupt, perdurepb.Reason_REASON_CORRUPT, "stored data failed a check; see the server's log"}, // it may match the next row too
	{cluster.ErrMayHaveForgotten, perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN, ""},
	{cluster.ErrRepairWaits, perdurepb.Reason_REASON_OVERLOADED, ""},
	{cluster.ErrNotLeader, perdurepb.Reason_REASON_NOT_LEADER, "this server does not lead the cluster"},
	{cluster.ErrInstalling, perdurepb.Reason_REASON_OVERLOADED, "the service takes over a snapshot and has no state of its own; try again soon"},
	{cluster.ErrStopped, perdurepb.Reason_REASON_STOPPING, "the service has stopped on this server; ask another"},
	{cluster.ErrUnknownOutcome, perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "leadership was lost meanwhile: it may or may not have been carried out"},
	{cluster.ErrTooLarge, perdurepb.Reason_REASON_BATCH_TOO_LARGE, ""},
	{service.ErrNoDurable, perdurepb.Reason_REASON_NO_SUCH_DURABLE, "the durable was deleted meanwhile"},
	{service.ErrForceClosed, perdurepb.Reason_REASON_FORCE_CLOSED, "a newer subscriber took the durable"},
	{service.ErrNotActive, perdurepb.Reason_REASON_FENCED, "another member of the group is active"},
	{service.ErrSubscribed, perdurepb.Reason_REASON_ALREADY_SUBSCRIBED, "the standard durable has a subscriber, which gets all its messages; close that subscription, or use a shared durable"},
	{service.ErrTooManyLeases, perdurepb.Reason_REASON_OVERLOADED, fmt.Sprintf("the durable has %d leases and waiting takes, which is its limit; settle messages, or try later", service.MaxLeases)},
	{service.ErrLeaseInUse, perdurepb.Reason_REASON_INVALID_ARGUMENT, "another take has this lease; draw a random number for each take"},
	{service.ErrSuspended, perdurepb.Reason_REASON_SUSPENDED, "the cluster is suspended; perdure cluster resume ends that"},
	{message.ErrMatcher, perdurepb.Reason_REASON_INVALID_MATCHER, ""},
	{message.ErrName, perdurepb.Reason_REASON_INVALID_NAME, ""},
	{message.ErrTooLarge, perdurepb.Reason_REASON_MESSAGE_TOO_LARGE, ""},
	{message.ErrCorrupt, perdurepb.Reason_REASON_BATCH_CORRUPT, ""},
	{message.ErrVersion, perdurepb.Reason_REASON_BATCH_CORRUPT, ""},
	{message.ErrUTF8, perdurepb.Reason_REASON_INVALID_ARGUMENT, ""},
	{message.ErrDuplicate, perdurepb.Reason_REASON_INVALID_ARGUMENT, ""},
	{message.ErrValue, perdurepb.Reason_REASON_INVALID_ARGUMENT, ""},
	{context.Canceled, perdurepb.Reason_REASON_OUTCOME_UNKNOWN, ""},
	{context.DeadlineExceeded, perdurepb.Reason_REASON_OUTCOME_UNKNOWN, ""},
}

// Gone means that the client's stream ended first, so the client cannot receive an
// error.
type Gone struct{ Cause error }

// Error implements the interface error.
func (e *Gone) Error() string { return e.Cause.Error() }

// Unwrap returns the cause.
func (e *Gone) Unwrap() error { return e.Cause }

// GRPCStatus returns the status that the cause has.
func (e *Gone) GRPCStatus() *status.Status { return status.Convert(e.Cause) }

// ErrPanicked is the error of a stream's goroutine that panicked.
var ErrPanicked = errors.New("panic in a stream")
