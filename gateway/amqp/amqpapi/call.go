package amqpapi

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/meter"
)

// api is the gateway of one server.
type api struct {
	host    *inproc.Host
	gateway amqp.Direct
	web     inproc.Web
	rates   rates
	running context.Context // ends in Stop
	stop    context.CancelFunc
	editing chan struct{} // has a value while a request changes the realm; see provision.go
}

// Open returns the management API of a server. It is the value for server.Network.AMQPAPI.
func Open(host *inproc.Host, gateway inproc.ConnGateway, web inproc.Web) inproc.Gateway {
	a := &api{host: host, gateway: amqp.DirectOf(gateway), web: web, editing: make(chan struct{}, 1)}
	a.running, a.stop = context.WithCancel(context.Background())
	return a
}

// Stop implements [inproc.Gateway]. Each request closes its own client, and the listener waits for it.
func (a *api) Stop() { a.stop() }

// call is one request.
type call struct {
	*api
	ctx   context.Context
	w     http.ResponseWriter
	r     *http.Request
	route *route
	names map[string]string // of the path
	query query
	who   access.Principal
	vhost realm.VirtualHost // of the path, or zero

	held  *meter.Request
	bytes int64          // that it keeps until its end
	read  bool           // the body was read
	own   *client.Client // or nil
	pipe  *amqp.Pipe     // or nil

	reached *reachability // or nil
}

// A handler returns an object, a listing, an HTTP status for an answer without a body, or answered.
type answered struct{}

// ServeHTTP implements [http.Handler].
func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{api: a, w: w, r: r, held: inproc.Metered(w)}
	answer, err := c.run()
	if c.pipe != nil {
		defer c.pipe.Wait() // the request keeps its place and its memory while the gateway works for it
	}
	if r.ProtoMajor == 1 && (!c.read && r.ContentLength != 0 || c.pipe != nil && err != nil) {
		w.Header().Set("Connection", "close") // otherwise the answer waits for the body, or the next request for the gateway
	}
	if err != nil {
		describe(err).write(w, r)
		return
	}
	switch answer := answer.(type) {
	case int:
		// An earlier answer on the connection has left its deadline. Both calls fail only if the caller has disconnected.
		control := http.NewResponseController(w)
		_ = control.SetWriteDeadline(time.Now().Add(httpjson.WritePatience))
		w.Header().Set("Content-Length", "0")
		w.WriteHeader(answer)
		_ = control.Flush()
	case object:
		text := appendJSON(nil, answer.only(c.query.columns))
		c.held.Count(c.bytes + int64(cap(text)))
		httpjson.Write(w, http.StatusOK, text)
	case listing:
		c.writeListing(answer)
	}
}

func (c *call) run() (any, error) {
	if err := c.admit(); err != nil {
		return nil, err
	}
	if c.route.public() {
		return c.route.serve(c)
	}
	limit := requestTime
	if slices.Contains(c.route.needs, realm.MayAdminister) || c.route.changesRealm() {
		limit = bulkTime
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), limit)
	defer cancel()
	defer context.AfterFunc(c.running, cancel)()
	c.ctx = ctx
	if err := c.held.Enter(ctx, meter.Works, meter.Party{User: c.who.Name, Store: c.store()}, nil); err != nil {
		return nil, err
	}
	if err := c.readQuery(); err != nil {
		return nil, err
	}
	defer c.closeClient()
	return c.route.serve(c)
}

// store returns in whose share of the meter the request counts. No store has the name _.
// So publishes that wait for a full store take no room from a monitor, or from the purge that would help them.
func (c *call) store() string {
	if slices.Contains(c.route.needs, realm.MayPublish) {
		return endpointOf(c.vhost)
	}
	return "_"
}

func endpointOf(v realm.VirtualHost) string {
	messages, _, _ := v.Stores()
	return messages
}

// admit decides from the headers whether the server reads the request.
func (c *call) admit() (err error) {
	if err := c.web.CheckHost(c.r); err != nil {
		return refusef(http.StatusForbidden, "%s", httpjson.Describe(err).Message)
	}
	if httpjson.FromOtherOrigin(c.r) || c.r.Header.Get("Origin") != "" {
		return refusef(http.StatusForbidden, "a web page has sent this request; only programs may use the management API")
	}
	if err := cmp.Or(c.host.Stopping(), c.host.Forming()); err != nil {
		return refusef(http.StatusServiceUnavailable, "%s", httpjson.Describe(err).Message)
	}
	c.route, c.names, err = findRoute(c.r)
	if err != nil || c.route.public() {
		return err
	}
	who, err := c.host.Login(c.r)
	c.who = *who
	if err == nil {
		err = c.web.Admit(c.r, c.who)
	}
	action := c.route.pattern
	if err == nil { // a stranger chooses no text of the log
		action = strings.Replace(action, "{vhost}", url.PathEscape(c.names["vhost"]), 1)
		err = c.permit()
	}
	if err != nil {
		c.host.Record(c.who, "HTTP", action, err)
		return err
	}
	if c.has("vhost") {
		if err := c.findHost(); err != nil {
			return err
		}
	}
	return httpjson.CheckEncoding(c.r)
}

// findHost finds the virtual host of the path. Another server may have just created it.
func (c *call) findHost() error {
	v := rabbit.HostIn(c.host.Definition(), c.names["vhost"])
	if v == nil {
		if err := c.host.AwaitDefinition(c.r.Context()); err != nil {
			return unavailable(c.names["vhost"], err)
		}
		v = rabbit.HostIn(c.host.Definition(), c.names["vhost"])
	}
	if v == nil {
		return errNotFound
	}
	c.vhost = *v
	return nil
}

// permit comes before the search for the virtual host, so that nobody learns other names. The gateway or the guard checks each change again.
func (c *call) permit() error {
	if c.lacksTag() {
		return c.host.Deniedf("user %q has patterns, and no tag for the management API; give it the tag management", c.who.Name)
	}
	v := realm.VirtualHost{Name: c.names["vhost"]}
	if c.has("vhost") && len(c.route.needs) == 0 {
		return c.maySee(v)
	}
	for _, p := range c.route.needs {
		err := c.host.PermitAll(c.who, p)
		if c.has("vhost") && p != realm.MayReadRealm && p != realm.MayWriteRealm {
			err = c.host.Permit(c.who, p, endpointOf(v))
		}
		judgedByName := p <= realm.MayCreateDurables && c.hasPatterns(v) // these routes go through the gateway
		if err != nil && !judgedByName {
			return err
		}
	}
	return nil
}

// lacksTag reports whether the user has patterns and no tag. As in RabbitMQ, such a user may not use the API at all:
// a list would tell it the generated names of other programs' queues, which its pattern ^amq\.gen also covers.
func (c *call) lacksTag() bool {
	security := c.host.Definition().Security
	return security.HasPatternsSomewhere(c.who.Subject) && !rabbit.MayManage(security, c.who.Subject)
}

// maySee returns why the user may not list the objects of a virtual host, or nil.
func (c *call) maySee(v realm.VirtualHost) error {
	if c.hasPatterns(v) {
		return nil
	}
	err := c.host.PermitAll(c.who, realm.MayReadRealm)
	for _, p := range [...]realm.Permission{realm.MayAdminister, realm.MayBrowse, realm.MayCreateDurables, realm.MayPublish, realm.MaySubscribe} {
		if err != nil {
			err = c.host.Permit(c.who, p, endpointOf(v))
		}
	}
	return err
}

func (c *call) hasPatterns(v realm.VirtualHost) bool {
	return c.host.Definition().Security.HasPatterns(c.who.Subject, v.Name)
}

// has reports whether the path has a name of a kind.
func (c *call) has(kind string) bool {
	_, ok := c.names[kind]
	return ok
}

// wants reports whether the path has this name, or none of its kind.
func (c *call) wants(kind, name string) bool { return !c.has(kind) || c.names[kind] == name }

// userID returns the name of the user. Without security, that is the name which the caller has given, as at the gateway.
func (c *call) userID() string {
	given, _, _ := c.r.BasicAuth()
	return cmp.Or(c.who.Name, given)
}

// hold counts n more bytes until the end of the request.
func (c *call) hold(n int) error {
	c.bytes += int64(n)
	return c.held.Hold(c.ctx, c.bytes)
}

// current returns a virtual host with each change that was confirmed before.
func (c *call) current(name string) (*vhost.Host, error) {
	ctx, cancel := context.WithTimeout(c.ctx, leaderTime)
	defer cancel()
	h, err := c.gateway.Current(ctx, name)
	if err != nil {
		return nil, unavailable(name, err)
	}
	return h, nil
}

// hosts returns the virtual host of the path, or else all that the user sees, by name. Each is current.
func (c *call) hosts() (all []*vhost.Host, _ error) {
	defined := []realm.VirtualHost{c.vhost}
	if !c.has("vhost") {
		defined = c.host.Definition().VirtualHosts
	}
	for _, v := range defined {
		if !c.has("vhost") && c.maySee(v) != nil {
			continue
		}
		h, err := c.current(v.Name)
		if err != nil {
			return nil, err
		}
		all = append(all, h)
	}
	slices.SortFunc(all, func(a, b *vhost.Host) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// sizes counts the objects of virtual hosts.
type sizes struct{ queues, exchanges, bindings, consumers int }

func sizesOf(hosts ...*vhost.Host) (s sizes) {
	for _, h := range hosts {
		h.View(func(t *topology.Topology) {
			queues, exchanges, bindings, consumers := t.Counts()
			s = sizes{s.queues + queues, s.exchanges + exchanges, s.bindings + bindings, s.consumers + consumers}
		})
	}
	return s
}

// client returns a client in the name of the user. The request has it alone, so the audit log has the caller's address.
func (c *call) client() (_ *client.Client, err error) {
	if c.own != nil {
		return c.own, nil
	}
	if err := c.hold(clientBytes); err != nil {
		return nil, err
	}
	c.own, err = client.Connect(c.ctx, c.host.Address(), client.WithName("amqp-api"), client.WithProxy(client.ProxyAlways),
		client.WithRetry(httpjson.DefaultTimeout), client.WithLogger(slog.New(slog.DiscardHandler)),
		client.WithDialer(func(context.Context, string) (net.Conn, error) { return c.host.DialLean(c.who), nil }))
	return c.own, err
}

// clientFor is client for a command that reads its own copy of virtual hosts.
func (c *call) clientFor(hosts ...*vhost.Host) (*client.Client, error) {
	s := sizesOf(hosts...)
	if err := c.hold((s.queues + s.exchanges + s.bindings + s.consumers) * definitionBytes); err != nil {
		return nil, err
	}
	return c.client()
}

func (c *call) closeClient() {
	if c.own != nil {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = c.own.Close(ended) // each call has had its own outcome
	}
}
