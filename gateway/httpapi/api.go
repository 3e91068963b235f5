package httpapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/meter"
)

// prefix is the beginning of every path.
const prefix = "/api/v1"

// Options configure the API. All fields are required.
type Options struct {
	Logger  *slog.Logger
	Version string // of the server
	// Health returns the answer of GET /health. If it is nil, package client/health gives the answer.
	Health func(context.Context, *client.Client) (any, error)
}

// API is the handler of /api/. Its methods may be called concurrently.
type API struct {
	server    *server.Gateway
	options   Options
	mux       *http.ServeMux
	sessions  *sessions
	backingUp atomic.Bool
	profiling atomic.Bool
	document  func() (json.RawMessage, error) // OpenAPI

	storeRates, durableRates *recentStats
}

// New returns the API of a server. It starts no goroutine that outlives a request.
func New(g *server.Gateway, o Options) *API {
	a := &API{
		server: g, options: o, mux: http.NewServeMux(),
		sessions: newSessions(), storeRates: new(recentStats), durableRates: &recentStats{durables: ratedDurables},
		document: sync.OnceValues(describe),
	}
	var patterns []string
	for i := range routes {
		route := &routes[i]
		a.mux.HandleFunc(route.fullPattern(), func(w http.ResponseWriter, r *http.Request) { a.serve(route, w, r) })
		patterns = append(patterns, route.fullPattern())
	}
	httpjson.RefuseOthers(a.mux, patterns, "docs/reference/routes.md lists the paths, such as "+prefix+"/status", httpjson.WriteFailure)
	return a
}

// ServeHTTP implements [http.Handler].
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	if err := a.server.CheckHost(r); err != nil {
		httpjson.WriteFailure(w, r, httpjson.Describe(err))
		return
	}
	if httpjson.FromOtherOrigin(r) {
		const why = "a page of another origin sent this request; open the console of this server, or use a program such as curl"
		httpjson.WriteFailure(w, r, httpjson.Failuref("PERMISSION_DENIED", why))
		return
	}
	routable, err := httpjson.Routable(r, prefix+"/")
	if err != nil {
		httpjson.WriteFailure(w, r, httpjson.Describe(err))
		return
	}
	a.mux.ServeHTTP(w, routable)
}

// call is one request.
type call struct {
	httpjson.Params
	api    *API
	route  *route
	w      http.ResponseWriter
	r      *http.Request
	held   *meter.Request
	who    access.Principal
	client *client.Client // acts in the name of who
	admin  *admin.Client
	lines  progressLines
}

// diagnoses are the routes that a server answers for its own machine while it does not know its realm.
var diagnoses = []string{"GET /session", "GET /status", "GET /health", "GET /events", "GET /log-levels"}

func (a *API) serve(route *route, w http.ResponseWriter, r *http.Request) {
	c := &call{api: a, route: route, w: w, r: r, held: a.server.Metered(w)}
	if err := a.server.Closed(r, slices.Contains(diagnoses, route.pattern)); err != nil {
		c.finish(nil, err)
		return
	}
	if err := httpjson.CheckEncoding(r); err != nil {
		c.finish(nil, err)
		return
	}
	if route.open {
		c.finish(c.guarded(c.runOpen))
		return
	}
	var err error
	if c.who, _, err = a.admit(r); err != nil {
		c.finish(nil, c.refused(err))
		return
	}
	// The place also covers the answer, which takes memory until the caller has read it.
	if err := c.held.Enter(r.Context(), meter.Administers, meter.Party{User: c.who.Name}, nil); err != nil {
		c.finish(nil, err)
		return
	}
	c.finish(c.guarded(c.run))
}

// guarded turns a panic into an error.
func (c *call) guarded(run func() (any, error)) (answer any, err error) {
	defer func() {
		if p := recover(); p != nil {
			c.api.options.Logger.Error("panic while serving an operator", "where", c.route.pattern, "panic", p, "stack", string(debug.Stack()))
			err = httpjson.Failuref("INTERNAL", "internal error; see the server's log")
		}
	}()
	return run()
}

// refused records a refusal that no call has recorded.
func (c *call) refused(err error) error {
	c.api.server.Record(c.who, "HTTP", c.route.fullPattern(), err)
	return err
}

// runOpen serves a route that needs no login, and makes no calls.
func (c *call) runOpen() (_ any, err error) {
	if c.Params, err = readParams(c.route, c.held, c.r); err != nil {
		return nil, err
	}
	return c.route.serve.run(c.r.Context(), c)
}

func (c *call) run() (_ any, err error) {
	for _, p := range c.route.needs {
		if err := c.api.server.Permit(c.who, p); err != nil {
			return nil, c.refused(err)
		}
	}
	if c.Params, err = readParams(c.route, c.held, c.r); err != nil {
		return nil, err
	}
	if err := c.api.server.Stopping(); err != nil {
		return nil, err
	}
	ctx, timeout := c.r.Context(), httpjson.ValueOr(c.Params, "timeout", httpjson.DefaultTimeout)
	if !c.route.long {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout+httpjson.TimeoutGrace)
		defer cancel()
	}
	if err := c.connect(ctx, timeout); err != nil {
		return nil, err
	}
	defer func() {
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_ = c.client.Close(ended) // the answer has the outcome already
	}()
	if c.route.long && httpjson.AsksFor(c.r, linesType) {
		defer c.lines.start(c.w)()
	}
	return c.route.serve.run(ctx, c)
}

// connect opens a client in the name of the user. It reaches other servers only through this one.
func (c *call) connect(ctx context.Context, retry time.Duration) (err error) {
	g := c.api.server
	c.client, err = client.Connect(ctx, g.Address(), client.WithName("http-api"), client.WithRetry(retry), client.WithProxy(client.ProxyAlways),
		client.WithoutLeanTransport(), client.WithDialer(func(context.Context, string) (net.Conn, error) { return g.Dial(c.who), nil }),
		client.WithLogger(slog.New(slog.DiscardHandler)))
	if err == nil {
		c.admin = admin.New(c.client)
	}
	return err
}

// name returns a name of the path. readParams has checked it.
func (c *call) name(key string) string { return httpjson.PathName(c.r, key) }

// finish sends the answer.
func (c *call) finish(answer any, err error) {
	file, isFile := answer.(profile)
	if isFile {
		file.send(c.w)
		return
	}
	var body []byte
	if document, shared := answer.(json.RawMessage); shared {
		body = document
	} else if err == nil {
		body, err = httpjson.Encode(answer)
		c.held.Count(c.held.Held() + int64(len(body)))
	}
	var f *httpjson.Failure
	if err != nil {
		f = httpjson.Describe(err)
		if stopping := c.api.server.Stopping(); stopping != nil && f.Outcome == httpjson.NotDone && f.Retryable {
			f = httpjson.Describe(stopping)
		}
		if f.Reason == "INTERNAL" && c.r.Method != http.MethodGet {
			f.Outcome = httpjson.Unknown
		}
		if c.Params == nil && c.r.ContentLength != 0 {
			c.w.Header().Set("Connection", "close") // otherwise net/http waits for the body before it answers
		}
	}
	switch {
	case c.lines.begun && f != nil:
		_ = writeLine(c.w, f.Encode()) // the caller may have disconnected
	case c.lines.begun || f == nil && c.lines.wanted:
		_ = writeLine(c.w, []byte(`{"result":`+string(body)+`}`)) // the same
	case f != nil:
		httpjson.WriteFailure(c.w, c.r, f)
	default:
		httpjson.Write(c.w, http.StatusOK, body)
	}
}
