package inproc

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/rpc/ops"
	"github.com/perdure/perdure/server/internal/rpc/relay"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/metrics"
)

// Host is a server as a gateway sees it. Its errors are of type *fault.Fault. Its methods may be called concurrently.
type Host struct {
	// MemoryRefusal returns why the store of an endpoint refuses messages for lack of memory, or "". It does not block.
	MemoryRefusal func(endpoint string) string
	// HasFullDisks reports whether a disk of the cluster of an endpoint is nearly full. It does not block.
	HasFullDisks func(endpoint string) bool

	process *process.Process
	meter   *meter.Meter
	tls     *listeners.TLS
	guard   *guard.Guard
	realm   *realmnode.Node
	relay   *relay.Relay
	refused func(perdurepb.Reason)
	collect atomic.Pointer[func(*metrics.Scrape)]
	backlog atomic.Pointer[metrics.Backlogs]
	status  atomic.Pointer[func() []findings.Finding]
	answers sync.Map // of Answerer, by the name of a gateway
}

// New returns the Host of a server with these parts. refused counts a refused publish.
func New(
	pr *process.Process, m *meter.Meter, tls *listeners.TLS, gd *guard.Guard, node *realmnode.Node, r *relay.Relay, refused func(perdurepb.Reason),
) *Host {
	return &Host{process: pr, meter: m, tls: tls, guard: gd, realm: node, relay: r, refused: refused}
}

// Web describes the HTTP listener of a gateway.
type Web struct {
	Address   string
	Origins   []string                  // of the web pages that may send requests
	CheckHost func(*http.Request) error // refuses a request that names a host which is not known as this server

	// Only the management API gets these.
	Door string // the address of the AMQP gateway
	TLS  bool   // both have a certificate
	// Admit refuses the anonymous requests that the admin API refuses.
	Admit func(*http.Request, access.Principal) error
}

// Gateway serves the requests of an HTTP listener.
type Gateway interface {
	http.Handler
	// Stop ends the requests within about two seconds, and closes the gateway's clients. Later requests get a refusal.
	// The server calls it once, after it has begun to stop and while it still serves open streams.
	Stop()
}

// Address returns the address under which servers name this one to clients.
func (h *Host) Address() string { return h.realm.Registration().Client }

// Logger returns the logger for matters of clients.
func (h *Host) Logger() *slog.Logger { return h.process.ClientLog }

// Dial returns a connection to the gRPC services of the server. All calls on it are those of who.
func (h *Host) Dial(who access.Principal) net.Conn { return h.relay.Dial(who) }

// DialLean is Dial for a client with the lean transport.
func (h *Host) DialLean(who access.Principal) net.Conn { return h.relay.DialLean(who, nil) }

// Meter returns the meter that admits the connections and requests of all gateways.
func (h *Host) Meter() *meter.Meter { return h.meter }

// Metered returns the request whose answer w writes. An HTTP listener has begun it, and closes it.
func Metered(w http.ResponseWriter) *meter.Request { return ops.Metered(w) }

// Forming returns an error while the server does not know its realm, and so does not know who may do what, or until that realm has risen.
func (h *Host) Forming() error {
	if err := h.guard.Closed(false); err != nil {
		return err
	}
	if why := h.realm.BelowMinimum(h.realm.View()); why != "" {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s", why)
	}
	return nil
}

// AwaitsData returns the refusal for programs while the realm waits for its data, or nil.
func (h *Host) AwaitsData() error { return h.guard.AwaitsData() }

// Promotion returns the number of the newest promotion that the server knows. sited is false if the realm has no
// sites, and never had a promotion.
func (h *Host) Promotion() (number uint64, sited bool) {
	if !h.realm.Sited() {
		return 0, false
	}
	return h.realm.View().Promotions.Number(), true
}

// MayBeSecond reports whether another realm claims the name and the address of the server.
func (h *Host) MayBeSecond() bool { return h.realm.MayBeSecond() }

// Stopping returns an error if the server takes no more calls.
func (h *Host) Stopping() error {
	if h.process.Stopping() {
		return h.process.StoppingFault()
	}
	return nil
}

// Identify returns who sent a request: the user of the values of a header Authorization or, without
// any, of the certificate. The user may be anonymous. With an error, the principal has what the audit
// log may say.
func (h *Host) Identify(r *http.Request, authorization []string) (access.Principal, error) {
	return h.identify(r.Context(), sender(r.RemoteAddr), ops.TLSOf(r), authorization)
}

// identify is Identify for any connection. state is nil without TLS.
func (h *Host) identify(ctx context.Context, from net.Addr, state *tls.ConnectionState, authorization []string) (access.Principal, error) {
	remote := &grpcpeer.Peer{Addr: from}
	var invalid error // why the certificate does not count
	if state != nil {
		if len(state.PeerCertificates) > 0 {
			if invalid = h.tls.Verify(*state); invalid != nil {
				state.PeerCertificates = nil
			}
		}
		remote.AuthInfo = credentials.TLSInfo{State: *state}
	}
	var given metadata.MD
	if len(authorization) > 0 {
		given = metadata.MD{"authorization": authorization}
	}
	ctx = metadata.NewIncomingContext(grpcpeer.NewContext(ctx, remote), given)
	who, err := h.guard.Access.Identify(ctx)
	who.Private = access.Private(ctx)
	switch {
	case err == nil && who.Method != access.Anonymous:
		return who, h.guard.Access.Still(who)
	case invalid != nil && (len(authorization) == 0 || !h.guard.Secured()):
		return who, unauthenticated("the certificate of the client is not accepted: %v", invalid)
	case !h.guard.TLS.Members: // no certificate would help
	case err != nil && h.realm.Forming() != nil:
		return who, unauthenticated("this server accepts only clients with a certificate from its --tls-ca, because it does not know its realm and users yet; show one")
	case err != nil && !h.guard.Secured():
		return who, unauthenticated("this server accepts only clients with a certificate from its --tls-ca, because the realm definition has no section security; show one")
	}
	return who, err
}

// sender is the address of a request.
type sender string

// Network implements [net.Addr].
func (sender) Network() string { return "tcp" }

func (s sender) String() string { return string(s) }

// login is the result of Identify for a request, and what it depended on besides the connection.
type login struct {
	who           access.Principal
	authorization []string
	secured       bool
	at            time.Time
}

// loginAge is how long Login relies on a result of Identify. It bounds how long a withdrawn authority still counts.
const loginAge = time.Second

// Login returns why the sender of a request may make no call at all, or nil. It also returns the sender as Identify does.
// Requests share that value, so nobody may change it.
//
// It reuses the last result of the connection, because checking a certificate costs more than a request. Otherwise it
// calls Identify on another goroutine: that call doubles a goroutine's stack, and a waiting request would keep it.
func (h *Host) Login(r *http.Request) (*access.Principal, error) {
	note, authorization, secured := &ops.Notes(r).Login, r.Header["Authorization"], h.guard.Secured()
	if last, ok := note.Load().(*login); ok && time.Since(last.at) < loginAge && last.secured == secured && slices.Equal(last.authorization, authorization) &&
		last.who.Address == r.RemoteAddr { // a proxy sends the requests of many callers through one connection
		if h.Still(last.who) == nil {
			return &last.who, h.guard.PermitUser(last.who)
		}
	}
	now := &login{authorization: authorization, secured: secured}
	var err error
	h.aside(&err, func() {
		if now.who, err = h.Identify(r, authorization); err == nil && secured == h.guard.Secured() {
			now.at = time.Now()
			note.Store(now)
		}
	})
	if err != nil {
		return &now.who, err
	}
	return &now.who, h.guard.PermitUser(now.who)
}

// aside runs a login on another goroutine, and waits for it. A panic sets err.
func (h *Host) aside(err *error, login func()) {
	var identifying sync.WaitGroup
	identifying.Go(func() {
		defer h.process.Recovered("login", err)
		login()
	})
	identifying.Wait()
}

func unauthenticated(format string, args ...any) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_UNAUTHENTICATED, format, args...)
}

// PasswordHashes returns those of a user's password, and of its previous one while that is valid. Each may be empty. A gateway must not pass them on.
func (h *Host) PasswordHashes(user string) (present, old string) {
	v := h.realm.View()
	if previous := v.OldPasswords[user]; previous.Until > time.Now().UnixNano() {
		old = previous.Hash
	}
	return v.Users[user], old
}

// Still returns an error if a user must log in again.
func (h *Host) Still(who access.Principal) error { return h.guard.Access.Still(who) }

// OnExpiry calls end if the token or certificate of a user expires before the caller has called stop.
func (h *Host) OnExpiry(who access.Principal, end func(error)) (stop func() bool) {
	if who.Expires.IsZero() {
		return func() bool { return true }
	}
	kept := who // only this copy is allocated
	return time.AfterFunc(h.guard.Access.Left(who)+expirySlack, func() {
		if err := h.Still(kept); err != nil {
			end(err)
		}
	}).Stop
}

// expirySlack lets the wall clock pass an expiry before a timer asks about it.
const expirySlack = 100 * time.Millisecond

// Permit returns why a user does not have a permission on an endpoint. The server checks each call itself, so Permit
// only lets a gateway refuse a request before it reads it.
func (h *Host) Permit(who access.Principal, p realm.Permission, endpoint string) error {
	return h.guard.PermitOn(who, p, endpoint)
}

// PermitSomewhere is Permit for a request that names its endpoints only in its body.
func (h *Host) PermitSomewhere(who access.Principal, p realm.Permission) error {
	if v := h.realm.View(); v != nil && v.Realm != nil && !v.Realm.Security.AllowsSomewhere(who.Subject, p) {
		return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED,
			"user %q does not have the permission %v on any endpoint; the section security of the realm definition must grant it", who.Name, p)
	}
	return nil
}

// Record writes to the audit log what a gateway did or refused itself.
func (h *Host) Record(who access.Principal, action, object string, err error) {
	h.guard.RecordAction(who, action, object, err)
}

// RecordFailure is Record for a failure whose reason only the gateway's protocol has.
func (h *Host) RecordFailure(who access.Principal, action, object, reason string) {
	h.guard.RecordFailure(who, action, object, reason)
}

// CountRefusal counts a publish that the gateway has refused itself, unless the protocol lacks its reason.
func (h *Host) CountRefusal(reason string) {
	if why, known := perdurepb.Reason_value["REASON_"+reason]; known {
		h.refused(perdurepb.Reason(why))
	}
}

// OnScrape lets a gateway add its metrics to those of the server, when it opens. Several scrapes may call collect at once.
func (h *Host) OnScrape(collect func(*metrics.Scrape)) {
	both := collect
	if earlier := h.collect.Load(); earlier != nil {
		both = func(out *metrics.Scrape) {
			(*earlier)(out)
			collect(out)
		}
	}
	h.collect.Store(&both)
}

// Collect calls the functions that OnScrape has got.
func (h *Host) Collect(out *metrics.Scrape) {
	if collect := h.collect.Load(); collect != nil {
		(*collect)(out)
	}
}

// OnBacklogs lets one gateway report durables under names of its own.
func (h *Host) OnBacklogs(collect metrics.Backlogs) { h.backlog.Store(&collect) }

// CollectBacklogs calls the function that OnBacklogs has got.
func (h *Host) CollectBacklogs(out *metrics.Scrape, read metrics.ReadBacklogs) {
	if collect := h.backlog.Load(); collect != nil {
		(*collect)(out, read)
	}
}

// OnStatus lets one gateway add findings to the status of its server. The function must not block.
func (h *Host) OnStatus(find func() []findings.Finding) { h.status.Store(&find) }

// Findings calls the function that OnStatus has got.
func (h *Host) Findings() []findings.Finding {
	find := h.status.Load()
	if find == nil {
		return nil
	}
	return (*find)()
}

// Answerer answers a question of a user who may read the realm. Its error says what is wrong with the question. Calls may overlap.
type Answerer func(ctx context.Context, question []byte) (answer []byte, err error)

// OnQuestion lets a gateway answer the calls of AskGateway that name it.
func (h *Host) OnQuestion(gateway string, answer Answerer) { h.answers.Store(gateway, answer) }

// Ask calls the function that OnQuestion has got for a gateway. Without one, the answer is empty.
func (h *Host) Ask(ctx context.Context, gateway string, question []byte) ([]byte, error) {
	if answer, ok := h.answers.Load(gateway); ok {
		return answer.(Answerer)(ctx, question)
	}
	return nil, nil
}

// Kept returns a place in which the gateway may keep a value as long as the connection of a request is open.
func Kept(r *http.Request) *atomic.Value { return &ops.Notes(r).Gateway }

// Store returns the definition of an endpoint's store, or nil if the server knows no such endpoint.
func (h *Host) Store(endpoint string) *catalog.StoreView {
	if v := h.realm.View(); v != nil {
		e := v.Endpoints[endpoint]
		if c := v.ClusterByID(e.ClusterID); c != nil {
			return c.StoreByName(e.Store)
		}
	}
	return nil
}

// EndpointOf returns the endpoint that has a subject, or "". It checks no permission, so a caller must not learn the result.
func (h *Host) EndpointOf(subject string) string {
	if v := h.realm.View(); v != nil && v.Realm != nil {
		for i := range v.Realm.Endpoints {
			if e := &v.Realm.Endpoints[i]; slices.ContainsFunc(e.Subjects, func(p string) bool { return message.MatchSubject(p, subject) }) {
				return e.Name
			}
		}
	}
	return ""
}

// LargestMessage returns the max_message_size of an endpoint's store. If the server knows no such endpoint, it
// returns the largest one of all stores, or the default if there are none.
func (h *Host) LargestMessage(endpoint string) (largest int64) {
	if s := h.Store(endpoint); s != nil {
		return s.MaxMessageSize
	}
	if v := h.realm.View(); v != nil {
		for i := range v.Clusters {
			for k := range v.Clusters[i].Stores {
				largest = max(largest, v.Clusters[i].Stores[k].MaxMessageSize)
			}
		}
	}
	return cmp.Or(largest, realm.DefaultMaxMessageSize)
}
