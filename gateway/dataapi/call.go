package dataapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/recycle"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/meter"
)

// call is one request.
type call struct {
	httpjson.Params
	api      *api
	route    *route
	tally    *tally // of the route
	began    time.Time
	w        http.ResponseWriter
	r        *http.Request
	who      *access.Principal // shared with other requests of the connection; nil before the login
	endpoint string            // of the path
	goal     string            // the endpoint of the path, of its subject, or of the first publish of a transaction
	client   *sharedClient     // acts in the name of who; nil for an audited route
	own      *client.Client    // of an audited route

	held   *meter.Request
	kind   meter.Kind              // of its place
	store  string                  // in whose share it counts
	usage  usage                   // of client
	end    context.CancelCauseFunc // of a request that waits
	noWait error                   // why a receive may not wait
	needs  int64                   // bytes that it keeps until its end
	wanted int64                   // bytes in all that it has asked for last

	fetching     bool            // see fetch
	asText, acks bool            // a receive has fields=text, or ack
	read         bool            // the body was read
	raw          []byte          // a body that is not JSON; nil if it is
	buffer       *recycle.Buffer // of the answer, or nil
	unsent       func()          // if it is set, finish calls it when the answer does not reach the caller
}

// A handler returns a value for json.Marshal, or one of these.
type (
	encoded  []byte   // the JSON of the answer
	answered struct{} // the handler has sent the answer
)

func (a *api) serve(route *route, tally *tally, w http.ResponseWriter, r *http.Request) {
	c := &call{api: a, route: route, tally: tally, began: time.Now(), w: w, r: r, held: inproc.Metered(w), endpoint: pathName(r, "endpoint")}
	if route.open {
		c.finish(route.serve(r.Context(), c))
		return
	}
	err := c.admit()
	if err == nil {
		err = a.begin()
	}
	if err != nil {
		c.finish(nil, err)
		return
	}
	defer a.requests.Done()
	ctx := r.Context()
	if route.waits {
		ctx, c.end = context.WithCancelCause(ctx)
	}
	defer c.leave()
	c.finish(c.run(ctx))
}

// leave gives back what a request has taken. The listener does that for its place and its memory.
func (c *call) leave() {
	if c.client != nil {
		c.api.clients.put(c.client, c.usage)
	}
	if c.end != nil {
		c.end(nil)
	}
}

// admit decides from the headers whether the server reads the request.
func (c *call) admit() error {
	host := c.api.host
	if err := cmp.Or(host.Forming(), host.AwaitsData()); err != nil {
		f := httpjson.Describe(err)
		f.Retryable = true // whatever the reason, another server may know the realm
		return f.WithStatus(http.StatusServiceUnavailable)
	}
	if err := httpjson.CheckEncoding(c.r); err != nil {
		return err
	}
	var err error
	if c.who, err = host.Login(c.r); err != nil {
		return c.refused(err)
	}
	if err := c.checkNames(); err != nil {
		return err
	}
	if c.publishesAnywhere() {
		if err := host.PermitSomewhere(*c.who, realm.MayPublish); err != nil {
			return c.refused(err)
		}
	}
	for _, p := range c.route.needs {
		if err := c.permit(p, c.endpoint); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) permit(p realm.Permission, endpoint string) error {
	if err := c.api.host.Permit(*c.who, p, endpoint); err != nil {
		return c.refused(err)
	}
	return nil
}

// refused records a refusal in the audit log, with the address of the caller.
func (c *call) refused(err error) error {
	object := c.route.pattern
	if c.who.Method != access.Anonymous && message.ValidName(c.endpoint) == nil { // a stranger chooses no text of the log
		object = strings.Replace(object, "{endpoint}", c.endpoint, 1)
	}
	c.api.host.Record(*c.who, "HTTP", object, err)
	return err
}

func (c *call) timeout() time.Duration {
	return httpjson.ValueOr(c.Params, "timeout", httpjson.DefaultTimeout)
}

// bounded returns a context that ends a moment after the client has stopped to retry.
func (c *call) bounded(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, wait+c.timeout()+httpjson.TimeoutGrace)
}

// survive turns a panic into an error. Defer it.
func (c *call) survive(err *error) {
	if p := recover(); p != nil {
		c.api.host.Logger().Error("panic while serving the data API", "where", c.route.pattern, "panic", p, "stack", string(debug.Stack()))
		*err = &httpjson.Failure{Reason: "INTERNAL", Message: "internal error; see the server's log", Outcome: httpjson.Unknown}
	}
}

func (c *call) run(ctx context.Context) (_ any, err error) {
	defer c.survive(&err)
	if err := c.enterFirst(); err != nil {
		return nil, err
	}
	if err := c.readParams(); err != nil {
		return nil, err
	}
	if c.route.audited {
		return c.runAudited()
	}
	if err := c.enterAgain(); err != nil {
		return nil, err
	}
	if err := c.unfit(); err != nil {
		return nil, err
	}
	if !c.route.waits {
		ctx, cancel := c.bounded(ctx, 0)
		defer cancel()
		if !c.allowsStale() {
			defer c.api.host.OnUnfit(c.goal, func(error) { cancel() }).Stop()
		}
		if c.r.Method == http.MethodGet || c.r.Method == http.MethodHead {
			return c.fetch(ctx)
		}
		return c.route.serve(ctx, c)
	}
	defer c.api.host.OnUnfit(c.goal, c.end).Stop()
	// The guard ends the streams of a user who loses a permission or a password, but it does not know this caller's expiry.
	defer c.api.host.OnExpiry(*c.who, c.end)()
	if c.api.running.Err() != nil { // Stop has ended only the requests that had a place
		c.end(context.Cause(c.api.running))
	}
	return c.route.serve(ctx, c)
}

// allowsStale reports whether the request is a read that needs no leader.
func (c *call) allowsStale() bool { return httpjson.Value[time.Duration](c.Params, "stale") > 0 }

// unfit returns why the caller must ask another server, or nil.
func (c *call) unfit() error {
	if err := c.api.host.Unfit(c.goal); err != nil && !c.allowsStale() {
		return err
	}
	return nil
}

// runAudited gives the request a client of its own, so that the audit log has the address of the caller.
func (c *call) runAudited() (any, error) {
	if err := c.unfit(); err != nil {
		return nil, err
	}
	if err := c.hold(workBytes); err != nil {
		return nil, err
	}
	own, err := c.api.clients.connect(*c.who, c.timeout(), false)
	if err != nil {
		return nil, err
	}
	defer closeNow(own)
	ctx, cancel := c.bounded(c.r.Context(), 0)
	defer cancel()
	defer c.api.host.OnUnfit(c.goal, func(error) { cancel() }).Stop()
	c.own = own
	answer, err := c.route.serve(ctx, c)
	return answer, httpjson.Doubtful(err) // package client repeats these changes like reads
}

// describe returns an error as the caller sees it.
func (c *call) describe(err error) *httpjson.Failure {
	if own, ok := err.(*httpjson.Failure); ok {
		return own
	}
	f := httpjson.Describe(err)
	switch leave := cmp.Or(c.api.host.Stopping(), c.unfit()); {
	case f.Outcome != httpjson.NotDone:
	case leave != nil && (f.Retryable || errors.Is(err, client.ErrClosed)):
		return httpjson.Describe(leave)
	case errors.Is(err, client.ErrNoSuchDurable) && c.r.Method != http.MethodDelete:
		f.Message = cmp.Or(c.howToCreate(), f.Message)
	case errors.Is(err, client.ErrWindowFull):
		f.Reason, f.Retryable = "OVERLOADED", true
	case errors.Is(err, client.ErrPermissionDenied) && !c.route.audited: // the guard has recorded only the shared client
		_ = c.refused(fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "%s", f.Message))
	case f.Reason == "INTERNAL" && c.r.Method != http.MethodGet:
		f.Outcome = httpjson.Unknown
	}
	return f
}

// failure is describe for an answer.
func (c *call) failure(err error) *httpjson.Failure {
	f := c.describe(err)
	if rest, ok := strings.CutPrefix(f.Message, "transaction: "); ok && (c.endpoint != "" || c.name("subject") != "") {
		f.Message = rest // the caller has asked for no transaction, although the gateway uses one
	}
	return f
}

// howToCreate explains that the durable or map of the path is missing. It returns "" if the path names none.
func (c *call) howToCreate() string {
	what, kind := "durable", "shared"
	if c.name("map") != "" {
		what, kind = "map", "map"
	}
	name := c.name(what)
	if name == "" {
		return ""
	}
	return fmt.Sprintf("endpoint %s has no %s %q; check the name, or create it with PUT /v1/endpoints/%s/durables/%s?kind=%s",
		c.endpoint, what, name, url.PathEscape(c.endpoint), url.PathEscape(name), kind)
}

// finish sends the answer.
func (c *call) finish(answer any, err error) {
	if _, sent := answer.(answered); sent {
		c.count(nil, nil)
		return
	}
	var body []byte
	if err == nil {
		body, err = c.encode(answer)
	}
	if c.api.running.Err() != nil || !c.read && c.r.ContentLength != 0 && c.r.ProtoMajor == 1 {
		c.w.Header().Set("Connection", "close") // otherwise net/http waits for the body before it answers
	}
	if err != nil {
		f := c.failure(err)
		c.count(f, err)
		writeFailure(c.w, c.r, f)
	} else {
		c.count(nil, nil)
		err = httpjson.Answer(c.w, http.StatusOK, body)
	}
	if err == nil && c.buffer != nil { // after an error, HTTP/2 may still read it
		c.buffer.Release()
	} else if err != nil && c.unsent != nil {
		c.unsent()
	}
}

// encode returns the JSON of an answer. From then on, the request counts that instead of what it was built from.
func (c *call) encode(answer any) (body []byte, err error) {
	body, ready := answer.(encoded)
	if !ready {
		body, err = httpjson.Marshal(answer)
	}
	c.held.Count(c.needs + int64(cap(body)))
	return body, err
}
