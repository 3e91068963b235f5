package httpjson

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/fault"
)

// The outcomes of a request that has failed.
const (
	NotDone = "not_done"
	Unknown = "unknown"
	Partial = "partial"
)

// Failure is an error as the APIs show it.
type Failure struct {
	Reason    string           `json:"reason"`
	Message   string           `json:"message"`
	Outcome   string           `json:"outcome"`
	Retryable bool             `json:"retryable"`
	Cause     string           `json:"cause,omitempty"`
	Durable   string           `json:"durable,omitempty"`
	Problems  []client.Problem `json:"problems,omitempty"`
	Deletes   []client.Change  `json:"deletes,omitempty"`
	Result    any              `json:"result,omitempty"`

	status int           // 0: that of the reason
	pause  time.Duration // 0: unknown
}

func (f *Failure) Error() string { return f.Message }

// statuses has the HTTP status of each reason that is neither a conflict nor temporary.
var statuses = map[string]int{
	"INVALID_ARGUMENT": http.StatusBadRequest, "INVALID_NAME": http.StatusBadRequest, "INVALID_MATCHER": http.StatusBadRequest, "REALM_INVALID": http.StatusBadRequest,
	"MESSAGE_TOO_LARGE": http.StatusRequestEntityTooLarge, "BATCH_TOO_LARGE": http.StatusRequestEntityTooLarge,
	"UNAUTHENTICATED": http.StatusUnauthorized, "PERMISSION_DENIED": http.StatusForbidden, "THROTTLED": http.StatusTooManyRequests,
	"NOT_FOUND": http.StatusNotFound, "UNSUPPORTED": http.StatusNotImplemented, "OUTCOME_UNKNOWN": http.StatusGatewayTimeout,
	"INTERNAL": http.StatusInternalServerError, "FILE_FAILED": http.StatusInternalServerError, "INCOMPLETE": http.StatusInternalServerError,
	"FAILED": http.StatusInternalServerError, "KEY_FORGOTTEN": http.StatusGatewayTimeout,
}

// Failuref returns the failure of a request that was not done.
func Failuref(reason, format string, args ...any) *Failure {
	retryable := reason == "OVERLOADED" || reason == "THROTTLED" || reason == "STOPPING" || reason == "ISSUER_UNAVAILABLE" || reason == "REALM_FORMING" || reason == "TIMEOUT"
	return &Failure{Reason: reason, Message: fmt.Sprintf(format, args...), Outcome: NotDone, Retryable: retryable}
}

// Invalid is Failuref for INVALID_ARGUMENT.
func Invalid(format string, args ...any) *Failure {
	return Failuref("INVALID_ARGUMENT", format, args...)
}

// WithStatus replaces the HTTP status of the reason.
func (f *Failure) WithStatus(status int) *Failure {
	f.status = status
	return f
}

// WithPause says how long the caller must wait before a repeat can succeed.
func (f *Failure) WithPause(pause time.Duration) *Failure {
	f.pause = pause
	return f
}

// Status returns the HTTP status.
func (f *Failure) Status() int {
	switch status := cmp.Or(f.status, statuses[f.Reason]); {
	case status != 0:
		return status
	case strings.HasPrefix(f.Reason, "NO_SUCH_"):
		return http.StatusNotFound
	case f.Retryable && f.Outcome == NotDone:
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}

// Describe finds the reason and the outcome of an error.
func Describe(err error) *Failure {
	var own *Failure
	var refusal *fault.Fault
	var answered *client.Error
	f := Failuref("FAILED", "%s", Plain(err))
	switch {
	case errors.Is(err, client.ErrKeyForgotten): // a caller whose key is new knows more than that the outcome is unknown
		f.Reason, f.Outcome = "KEY_FORGOTTEN", Unknown
	case errors.Is(err, client.ErrOutcomeUnknown): // it matters more than its cause
		f.Reason, f.Outcome = "OUTCOME_UNKNOWN", Unknown
	case errors.As(err, &own):
		return own
	case errors.As(err, &answered):
		f.Reason, f.Retryable, f.Problems, f.Deletes = answered.Reason, answered.Retryable, answered.Problems, answered.Deletes
		f.Cause, f.Durable = answered.Cause, answered.Durable
	case errors.As(err, &refusal):
		f = Failuref(strings.TrimPrefix(refusal.Reason.String(), "REASON_"), "%s", refusal.Text)
		f.Retryable, f.pause = f.Retryable || refusal.Proto().GetRetryable(), refusal.Pause
		f.Cause, f.Durable = refusal.Cause, refusal.Durable
	case errors.As(err, new(*fs.PathError)):
		f.Reason = "FILE_FAILED"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, client.ErrTimeout):
		return Failuref("TIMEOUT", "%s; try again, perhaps with a longer timeout", f.Message)
	}
	return f
}

// Plain returns the text of an error without codes and the names of packages.
func Plain(err error) string {
	answered, _ := errors.AsType[*client.Error](err)
	return usertext.Plain(err.Error(), func(part string) bool {
		if answered != nil && part == answered.Reason {
			return true
		}
		_, code := perdurepb.Reason_value["REASON_"+part]
		return code || part == "UNAVAILABLE" || part == "UNSUPPORTED" || part == "client" || part == "message"
	})
}

// Doubtful marks an error as an unknown outcome if the server did not answer. It is for changes that
// package client repeats like reads.
func Doubtful(err error) error {
	if errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return errors.Join(client.ErrOutcomeUnknown, err)
	}
	return err
}

// Encode returns the answer with the failure.
func (f *Failure) Encode() []byte {
	text, err := Encode(map[string]*Failure{"error": f})
	if err != nil {
		return []byte(`{"error":{"reason":"INTERNAL","message":"the error has no JSON","outcome":"unknown","retryable":false}}`)
	}
	return text
}

// WriteFailure sends a failure as the whole answer to a request.
func WriteFailure(w http.ResponseWriter, r *http.Request, f *Failure) {
	fault.Advise(w.Header(), r, f.Status(), f.pause)
	Write(w, f.Status(), f.Encode())
}

// WriteFailureEvent sends a failure as a stream of one server-sent event, with the status 200 and the time of the next attempt.
func WriteFailureEvent(w http.ResponseWriter, f *Failure) {
	w.Header().Set("Content-Type", "text/event-stream")
	event := fmt.Appendf(nil, "retry: %d\nevent: error\ndata: %s\n", fault.Seconds(f.pause)*1000, usertext.Harmless(f.Encode()))
	_ = Send(w, event) // the caller may have disconnected
}
