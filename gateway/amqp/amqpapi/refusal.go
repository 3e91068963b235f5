package amqpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/server/fault"
)

// refusal is an error as RabbitMQ's tools read it.
type refusal struct {
	status int
	reason string
}

func (f *refusal) Error() string { return f.reason }

// errNotFound is for a missing object. Clients compare its whole text.
var errNotFound = refusef(http.StatusNotFound, "Not Found")

func refusef(status int, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

func invalidf(format string, args ...any) error {
	return refusef(http.StatusBadRequest, format, args...)
}

// unavailable is for a request that has changed nothing.
func unavailable(virtualHost string, err error) error {
	why := httpjson.Plain(err)
	if errors.Is(err, context.DeadlineExceeded) {
		why = "its cluster does not answer in time, and may be suspended or have no leader"
	}
	return refusef(http.StatusServiceUnavailable, "virtual host %q is not available: %s; try again, or ask another server", virtualHost, why)
}

// undecided is for a change that has got no answer.
func undecided(err error) error {
	return refusef(http.StatusGatewayTimeout, "the request may or may not have taken effect: %s; perdure status shows the cluster", httpjson.Plain(err))
}

func describe(err error) *refusal {
	if own, ok := errors.AsType[*refusal](err); ok {
		return own
	}
	if e, ok := errors.AsType[*wire.Error](err); ok {
		switch e.Code {
		case wire.NotFound:
			return &refusal{http.StatusNotFound, e.Text}
		case wire.AccessRefused, wire.NotAllowed:
			return &refusal{http.StatusUnauthorized, e.Text}
		case wire.ConnectionForced, wire.ResourceError, wire.InternalError:
			return &refusal{http.StatusServiceUnavailable, e.Text}
		default:
			return &refusal{http.StatusBadRequest, e.Text}
		}
	}
	f := httpjson.Describe(err)
	if f.Status() == http.StatusForbidden { // as in RabbitMQ
		return &refusal{http.StatusUnauthorized, f.Message}
	}
	return &refusal{f.Status(), f.Message}
}

// kind returns the status as a word, such as not_found.
func (f *refusal) kind() string {
	return strings.ReplaceAll(strings.ToLower(http.StatusText(f.status)), " ", "_")
}

func (f *refusal) write(w http.ResponseWriter, r *http.Request) {
	kind := f.kind()
	switch f.status {
	case http.StatusNotFound:
		kind = "Object Not Found"
	case http.StatusUnauthorized:
		kind = "not_authorised"
	}
	answer := object{{"error", kind}, {"reason", f.reason}}
	if f.status == http.StatusServiceUnavailable { // health checks read this
		answer = append(answer, member{"status", "failed"})
	}
	fault.Advise(w.Header(), r, f.status, 0)
	for i, challenge := range w.Header()["Www-Authenticate"] { // the checks for Nagios answer only RabbitMQ's realm
		w.Header()["Www-Authenticate"][i] = strings.Replace(challenge, `Basic realm="perdure"`, `Basic realm="RabbitMQ Management"`, 1)
	}
	httpjson.Write(w, f.status, appendJSON(nil, answer))
}
