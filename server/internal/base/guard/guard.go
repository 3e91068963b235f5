package guard

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/audit"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/proxies"
	"github.com/perdure/perdure/server/meter"
)

// Realm is what the guard must know of the realm. Package realmnode has it.
type Realm interface {
	View() *catalog.View
	Watch() (*catalog.View, <-chan struct{})
	Forming() error
	Confirm(context.Context) error
	// MayBeSecond reports whether another realm claims this server.
	MayBeSecond() bool
	// AwaitsData returns why the realm of a view serves no program, or "".
	AwaitsData(*catalog.View) string
}

// Options are what a Guard needs.
type Options struct {
	Process *process.Process
	TLS     *listeners.TLS
	Meter   *meter.Meter
	Proxies proxies.Trusted

	PlainLogins access.PlainLogins
	SetsUp      bool // the server has the settings of a setup, so it is closed while the realm has no definition
	NeverOpen   bool // it is also closed while the definition has no section security
	// Open is the setting setup_open: other machines need no login while the realm has no section security.
	Open bool

	Realm    Realm
	AuditLog string // the path of the file
	Issuers  access.IssuerFiles
	Now      func() time.Time // decides whether credentials have expired
}

// Guard guards the calls of one server. Its methods may be called concurrently.
type Guard struct {
	Options
	Access *access.Authenticator
	// Decide, if set before the first call, sees each first request that its client has the permission for. It may change the request, or refuse it.
	Decide func(ctx context.Context, who access.Principal, request any) error

	audit    *audit.Log
	streams  openStreams
	attached attached
	barred   barred
	lists    *listRoom
	surveys  surveyTurns
}

// Open checks the linked gRPC, and opens the audit log. A server does not start without the log.
// If the file cannot be written later, the server continues.
func Open(o Options) (gd *Guard, err error) {
	if err := checkWire(); err != nil {
		return nil, err
	}
	gd = &Guard{Options: o, lists: newListRoom()}
	if gd.audit, err = audit.Open(audit.Options{Path: o.AuditLog, Server: o.Process.Name, Logger: o.Process.Logger, Now: time.Now}); err != nil {
		return nil, fmt.Errorf("audit_log: %w; choose another --audit-log", err)
	}
	gd.Access = access.NewAuthenticator(access.Options{
		Logger: o.Process.ClientLog, Now: o.Now, Members: o.TLS.Members && !o.TLS.Plain, Issuers: o.Issuers, State: gd.accessState, PlainLogins: o.PlainLogins,
		Open: o.TLS.Plain || o.TLS.Own == nil || o.Open,
	})
	return gd, nil
}

// Start begins to review open streams, and to fetch the keys of issuers.
func (gd *Guard) Start() { gd.Process.Run(gd.reviewRights, gd.fetchKeys) }

// Close closes the audit log. All calls must have ended.
func (gd *Guard) Close() error { return gd.audit.Close() }

// longestCall bounds calls whose client set no deadline.
const longestCall = 2 * time.Minute

// unary serves a call that has one request and one answer. It gets the request from receive.
type unary func(ctx context.Context, receive func(request any) error) (answer any, err error)

func unaryOf(server any, m grpc.MethodDesc) unary {
	return func(ctx context.Context, receive func(any) error) (any, error) {
		return m.Handler(server, ctx, receive, nil)
	}
}

// notOffered is the unary interceptor. Only the calls of a service that newGRPC did not register reach it.
func notOffered(_ context.Context, _ any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
	return nil, fault.UnknownMethod(info.FullMethod)
}

// A request that makes its handler panic must not end the server. The client gets
// REASON_INTERNAL, and the log gets the stack. Turns of a group, in which entries are
// applied, are not guarded here.

func (gd *Guard) guardCall(ctx context.Context, method string, handle unary) (answer any, err error) {
	defer gd.Process.Recovered(method, &err)
	ctx, cancel := context.WithTimeout(ctx, longestCall)
	defer cancel()
	c := caller{guard: gd, method: method}
	var request, result any
	defer func() { gd.record(c.principal(), method, request, result, err) }()
	defer func() { c.hangUp(ctx, err) }()
	defer gd.retryableWhileWaiting(gd.Realm.View(), method, &err)
	in, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	var v *catalog.View
	endTurn := func() {}
	defer func() { endTurn() }()
	ctx = context.WithValue(ctx, callerKey{}, &c)
	result, err = handle(ctx, func(m any) error {
		if err := in.next(m); err != nil {
			return err
		}
		request = opening(m)
		if err := c.check(m); err != nil {
			return err
		}
		if is(method, survey) {
			end, err := gd.surveys.await(ctx, c.principal().Name)
			if err != nil {
				return err
			}
			endTurn = end
		}
		if v = gd.viewFor(ctx, method); is(method, byView) {
			if err := c.again(ctx); err != nil { // that view may have other permissions
				return err
			}
		}
		return c.decide(ctx, m)
	})
	return in.held.Answer(result), gd.unlessOutdated(ctx, v, err)
}

func (gd *Guard) guardStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
	defer gd.Process.Recovered(info.FullMethod, &err)
	c := &caller{guard: gd, method: info.FullMethod, since: time.Now()}
	guarded := &guardedStream{ServerStream: stream, caller: c}
	c.stream = guarded
	defer func() { gd.record(c.principal(), info.FullMethod, guarded.first.Load(), nil, err) }()
	defer func() { c.hangUp(stream.Context(), err) }()
	defer func() { tellGateway(stream.Context(), err) }()
	defer gd.retryableWhileWaiting(gd.Realm.View(), info.FullMethod, &err)
	if err := guarded.enter(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(stream.Context(), callerKey{}, c))
	defer cancel(nil)
	release := gd.streams.add(c, cancel)
	defer release()
	guarded.ctx = ctx
	v := gd.Realm.View()
	err = handle(server, guarded)
	if revoked := c.revoked(); revoked != nil {
		return revoked
	}
	return gd.unlessOutdated(ctx, v, err)
}

// caller is the client of a call or stream.
type caller struct {
	guard  *Guard
	method string
	rule   rule // of the method

	// Of a stream.
	since  time.Time
	stream *guardedStream
	detail atomic.Value // see DescribeStream

	mu      sync.Mutex
	who     access.Principal
	relayed bool         // another server has identified the client, and checks its credentials again
	needs   []need       // that were granted
	denied  *fault.Fault // later, because the realm was changed or the credentials expired
}

type callerKey struct{}

// identify finds out who the client is.
func (c *caller) identify(ctx context.Context) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o := operatorOf(ctx); o != nil {
		c.who = o.who
		return nil
	}
	var relayed relayedCall
	if relayed, c.relayed = relayedBy(ctx); c.relayed {
		c.who, err = access.ParsePrincipal(relayed.Principal)
		return err
	}
	c.who, err = c.guard.Access.Identify(ctx)
	c.who.Private = access.Private(ctx)
	if err != nil || c.who.Method != access.Certificate {
		return err
	}
	return c.guard.Access.Still(c.who)
}

// hangUp closes the connection if a call or stream has failed because its certificate has expired.
// The client gets no refusal, connects again, and shows its present certificate.
func (c *caller) hangUp(ctx context.Context, err error) {
	if err != nil && c.certificateExpired() {
		meter.Of(ctx).Disconnect()
	}
}

func (c *caller) certificateExpired() bool {
	who := c.principal()
	return who.Method == access.Certificate && c.guard.Access.Still(who) != nil
}

// check returns why the client may not make a request, or nil.
func (c *caller) check(request any) error {
	v := c.guard.Realm.View()
	if c.rule == nil || v == nil { // without a view, enter admits only a diagnosis
		return nil
	}
	return c.require(v, c.rule(v, request))
}

// decide calls Guard.Decide at the server that carries out the request.
func (c *caller) decide(ctx context.Context, request any) error {
	if c.guard.Decide == nil || strings.HasPrefix(c.method, perdurepb.RelayedPrefix) {
		return nil
	}
	return c.guard.Decide(ctx, c.principal(), request)
}

// opening shortens the client's name in the first request of a call. It returns what the server
// keeps of that request.
func opening(request any) any {
	switch m := request.(type) {
	case *perdurepb.PublishRequest:
		if m.GetOpen() != nil {
			Shorten(&m.Open.Name)
		}
	case *perdurepb.SubscribeRequest:
		o := m.GetOpen()
		if o == nil {
			return &perdurepb.SubscribeRequest{}
		}
		Shorten(&o.Name)
		return &perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{
			Endpoint: o.GetEndpoint(), Durable: o.GetDurable(), Subscriber: o.GetSubscriber(), Name: o.GetName(), Process: o.GetProcess(),
		}}
	case *perdurepb.TakeRequest:
		Shorten(&m.Name)
	case *perdurepb.JoinRequest:
		Shorten(&m.Client)
	case *perdurepb.BrowseRequest:
		Shorten(&m.Name)
	case *perdurepb.GetKeysRequest:
		Shorten(&m.Name)
	case *perdurepb.WatchKeysRequest:
		Shorten(&m.Name)
	}
	return request
}

// Shorten bounds a name that a client has given itself.
func Shorten(name *string) {
	if len(*name) > message.MaxNameLen {
		*name = strings.Clone(strings.ToValidUTF8((*name)[:message.MaxNameLen], ""))
	}
}

// CallerOf returns the client of a call.
func CallerOf(ctx context.Context) access.Principal {
	if c := callerIn(ctx); c != nil {
		return c.principal()
	}
	return access.Principal{}
}

func (c *caller) principal() access.Principal {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.who
}

// guardedStream checks the first request of a stream.
type guardedStream struct {
	grpc.ServerStream
	ctx    context.Context
	caller *caller
	in     *requests
	first  atomic.Value // request, as opening returns it; its receiver may run longer than the handler
}

// enter admits the client. A server may have very many subscribers, and each handler would keep the stack that this
// needs. So another goroutine does it for them.
func (g *guardedStream) enter() error {
	enter := func() (err error) {
		g.in, err = g.caller.enter(g.ServerStream.Context())
		return err
	}
	if g.caller.method != perdurepb.Messages_Subscribe_FullMethodName {
		return enter()
	}
	return g.caller.guard.Process.Aside(enter)
}

// Context implements [grpc.ServerStream]. It ends when the client loses its rights.
func (g *guardedStream) Context() context.Context { return g.ctx }

// RecvMsg implements [grpc.ServerStream].
func (g *guardedStream) RecvMsg(m any) error {
	if err := g.in.next(m); err != nil || g.first.Load() != nil {
		return err
	}
	g.first.Store(opening(m))
	if err := g.caller.check(m); err != nil {
		return err
	}
	if f := g.caller.guard.barred.refuses(selfOf(m)); f != nil {
		return f
	}
	return g.caller.decide(g.ctx, m)
}

// SendMsg implements [grpc.ServerStream].
func (g *guardedStream) SendMsg(m any) error { return g.in.held.Send(g.ServerStream, m) }

// callerIn returns the client of the call that has ctx. It returns nil if no client has asked for the work.
func callerIn(ctx context.Context) *caller {
	c, _ := ctx.Value(callerKey{}).(*caller)
	return c
}

// ForClient reports whether ctx belongs to the call of a client.
func ForClient(ctx context.Context) bool { return callerIn(ctx) != nil }

// errUnguarded is the error for a handler that was called without the guard.
var errUnguarded = fault.Newf(perdurepb.Reason_REASON_INTERNAL, "internal error: a call was not guarded")

// By names the user of a call, as the end of an event's text. It is empty for an anonymous client.
func By(ctx context.Context) string {
	if name := CallerOf(ctx).Name; name != "" {
		return " (user " + name + ")"
	}
	return ""
}

// viewFor returns the view with which a call begins. For the calls of byView it is confirmed first. Clusters
// work while the realm has no majority, so these calls then begin with the newest view that there is.
func (gd *Guard) viewFor(ctx context.Context, method string) *catalog.View {
	if is(method, byView) && gd.Realm.Forming() == nil {
		if err := gd.Realm.Confirm(ctx); err != nil {
			gd.Process.Logger.Debug("a call begins with a view that is not confirmed", "method", method, "err", err)
		}
	}
	return gd.Realm.View()
}

// unlessOutdated returns the error of a request that began with the view v. An error that says that
// the realm lacks something is final, so it stands only if v has the newest definition. Otherwise the
// client gets an error after which it tries again.
func (gd *Guard) unlessOutdated(ctx context.Context, v *catalog.View, err error) error {
	f := (*fault.Fault)(nil)
	if v == nil || !errors.As(err, &f) {
		return err
	}
	switch f.Reason {
	case perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, perdurepb.Reason_REASON_NO_SUCH_STORE, perdurepb.Reason_REASON_NO_SUCH_CLUSTER:
	default:
		return err
	}
	if gd.Realm.MayBeSecond() {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s; but this server may have founded a second realm; ask another one", f.Text)
	}
	if why := gd.Realm.Confirm(ctx); why != nil {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s; but %s", f.Text, fault.Of(why).Text)
	}
	if now := gd.Realm.View(); now.Revision > v.Revision {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s has just heard of revision %v of the realm; try again",
			gd.Process.Name, usertext.Revision(now.Revision))
	}
	return err
}
