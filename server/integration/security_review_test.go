//go:build integration

package integration

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// The user app works with the endpoint flights. The store sandbox is a second one that it may use,
// and payroll one that it may not.
const (
	reviewedEndpoint = "  - {name: flights, store: flights, default_durable: idle}\n"
	reviewedGrant    = "{may: [publish, subscribe, browse], stores: [flights, sandbox]}, {may: [administer, coordinate], clusters: ['*']}"
	reviewedRealm    = `realm: test
clusters:
  - name: main
    durability: async
    client_timeout: 1m
    services: [{name: main-1, server: s1}]
    stores:
      - name: flights
        maps: shared
        durables:
          - {name: kept, type: standard}
          - {name: idle, type: shared, matcher: '{"origin":"LAS"}'}
          - {name: table, type: map, matcher: '{"origin":"LAS"}'}
      - {name: sandbox, maps: shared, durables: [{name: idle, type: shared}, {name: table, type: map}]}
      - {name: payroll, durables: [{name: idle, type: shared}]}
endpoints:
  - {name: inner, store: flights}
  - {name: sandbox, store: sandbox}
` + reviewedEndpoint + `security:
  users:
    - {name: root, allow: [{may: [write-realm]}, {may: [publish, subscribe, browse], endpoints: ['*']}]}
    - {name: app, allow: [` + reviewedGrant + `]}
`
)

// reviewed is a realm with permissions. s1 has the cluster. The clock for credentials can be set forward.
type reviewed struct {
	*node
	nodes    []*node
	tokens   tokens
	document string
	ahead    atomic.Int64
}

func startReviewed(t *testing.T) *reviewed {
	t.Helper()
	r := &reviewed{}
	var network server.Network
	network.Tests.Now = func() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }
	r.nodes = threeOn(t, network)
	r.node = r.nodes[0]
	var issuers string
	r.tokens, issuers = newTokens(t)
	r.document = reviewedRealm + issuers
	r.apply(r.document)
	r.until("it knows the definition", r.Guard.Secured)
	r.define()
	r.nodes[1].until("it reaches s1", func() bool {
		reach, err := r.nodes[1].Relay.Reach(r.ctx(), &perdurepb.ReachRequest{Address: r.ClientAddr()})
		return err == nil && reach.GetReached()
	})
	return r
}

// bearer returns the header of a user whose token is valid for so long from now on.
func (r *reviewed) bearer(user string, valid time.Duration) string {
	return r.tokens.sign(user, time.Now().Add(time.Duration(r.ahead.Load())+valid))
}

func (r *reviewed) with(header string) context.Context {
	return metadata.AppendToOutgoingContext(r.ctx(), "authorization", header)
}

func (r *reviewed) root() context.Context { return r.with(r.bearer("root", time.Hour)) }

// define applies the definition with pairs of an old and a new text, and waits until all servers know it.
func (r *reviewed) define(pairs ...string) {
	document := r.document
	for pair := range slices.Chunk(pairs, 2) {
		document = replace(r.t, document, pair[0], pair[1])
	}
	revision := must(r.admin.ApplyRealm(r.root(), &perdurepb.ApplyRealmRequest{Document: []byte(document)})).GetRevision()
	for _, n := range r.nodes {
		n.until("it knows the definition", func() bool { v := n.Realm.View(); return v != nil && v.Revision >= revision })
	}
}

// connect returns a Go client of a user.
func (r *reviewed) connect(user string) *client.Client {
	c := must(r.connectTo(r.ClientAddr(), client.WithCredentials(client.Token(strings.TrimPrefix(r.bearer(user, time.Hour), "Bearer ")))))
	r.t.Cleanup(func() { _ = c.Close(context.Background()) }) // its streams may have failed
	return c
}

// serves reports whether s1 has a stream of the user app that it has permitted, and has not ended.
func (r *reviewed) serves(method string) bool {
	return slices.ContainsFunc(r.Guard.Streams(), func(c guard.Stream) bool {
		return c.Method == method && c.Who.Name == "app" && c.Granted && c.Revoked() == nil
	})
}

// firstRequest is the first request of a stream that then stays open: it has nothing to send, or more than
// fits into the windows of a client that does not read.
type firstRequest struct {
	request  proto.Message
	endpoint bool // it names the endpoint flights
	reads    bool // it reads a durable that is not the default one, or all
	waits    bool // its first answer comes late
}

func firstRequests() map[string]firstRequest {
	subscribe := func(process uint64) firstRequest {
		return firstRequest{request: &perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "idle", Process: process}}, endpoint: true, reads: true}
	}
	return map[string]firstRequest{
		"Publish":         {request: &perdurepb.PublishRequest{Open: &perdurepb.PublishOpen{Endpoint: "flights"}}, endpoint: true},
		"Subscribe":       subscribe(1),
		"SubscribeInTurn": subscribe(2),
		"Take":            {request: &perdurepb.TakeRequest{Endpoint: "flights", Durable: "idle"}, endpoint: true, reads: true},
		"Join":            {request: &perdurepb.JoinRequest{Endpoint: "flights", Name: "group", Member: 1, Observer: true, LeaseMs: maxLease}, endpoint: true},
		"Inbox":           {request: &perdurepb.RepliesRequest{Endpoint: "flights", Secret: make([]byte, perdurepb.InboxSecretSize)}, endpoint: true},
		"Reply":           {request: &perdurepb.RepliesRequest{Endpoint: "flights"}, endpoint: true},
		"Browse":          {request: &perdurepb.BrowseRequest{Endpoint: "flights"}, endpoint: true, reads: true},
		"WatchKeys":       {request: &perdurepb.WatchKeysRequest{Endpoint: "flights", Durable: "table"}, endpoint: true, reads: true},
		"SaveCluster":     {request: &perdurepb.SaveClusterRequest{Cluster: "main", Online: true}},
		"LoadCluster":     {request: &perdurepb.LoadClusterRequest{Open: &perdurepb.LoadOpen{Cluster: "main", DryRun: true}}, waits: true},
		"ReadState":       {request: &perdurepb.ReadStateRequest{Name: "large.state"}},
	}
}

// openStream is a stream of the matrix.
type openStream struct {
	firstRequest
	path   string
	stream grpc.ClientStream
	answer proto.Message
}

// openAll opens a stream of every method that needs a permission.
func (r *reviewed) openAll(t *testing.T, ctx context.Context, conn grpc.ClientConnInterface) (open []openStream) {
	t.Helper()
	known := firstRequests()
	documented := documentedCalls(t)
	for service, info := range r.GRPC.GetServiceInfo() {
		for _, m := range info.Methods {
			if needs, ok := documented[m.Name]; !m.IsClientStream && !m.IsServerStream || ok && len(needs) == 0 {
				continue
			}
			if m.Name == "SiteLost" {
				continue // it opens only after a promotion: see TestPromoteWithPermissions
			}
			if m.Name == "VerifyCluster" {
				continue // it ends at once while the cluster works: see TestVerificationIsReviewed
			}
			s := openStream{firstRequest: known[m.Name], path: "/" + service + "/" + m.Name}
			if s.request == nil {
				t.Fatalf("firstRequests does not say how to open a stream of %s", m.Name)
			}
			described := must(protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + m.Name)))
			s.answer = newMessage(t, described.(protoreflect.MethodDescriptor).Output())
			s.stream = must(conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: m.IsClientStream, ServerStreams: true}, s.path))
			err := s.stream.SendMsg(s.request)
			if err == nil && !s.waits {
				err = s.stream.RecvMsg(s.answer)
			}
			if err != nil {
				t.Fatalf("%s does not open: %v", m.Name, err)
			}
			r.until(m.Name+" is open", func() bool { return r.serves(s.path) })
			open = append(open, s)
		}
	}
	return open
}

// way returns a connection to s1 for a client with a header authorization. The client connects to
// the server at, and may be a request of the admin API.
func (r *reviewed) way(t *testing.T, at *node, api bool, header string) grpc.ClientConnInterface {
	t.Helper()
	const window = 64 << 10
	options := []grpc.DialOption{grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window)}
	if api {
		g, request := at.Gateway.(*server.Gateway), httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)
		request.RemoteAddr = "127.0.0.1:1"
		who := must(g.Identify(request, []string{header}))
		options = append(options, grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return g.Dial(who), nil }))
	}
	conn := dialGRPC(t, at.ClientAddr(), options...)
	if api || at != r.node {
		return relayed{conn, r.ClientAddr()}
	}
	return conn
}

// Every kind of stream ends when its client loses what the stream uses, and only then.
func TestEveryStreamIsReviewed(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const (
		denied   = perdurepb.Reason_REASON_PERMISSION_DENIED
		stranger = perdurepb.Reason_REASON_UNAUTHENTICATED
	)
	all := func(why perdurepb.Reason) func(openStream) perdurepb.Reason {
		return func(openStream) perdurepb.Reason { return why }
	}
	ofEndpoint := func(why, join perdurepb.Reason) func(openStream) perdurepb.Reason {
		return func(s openStream) perdurepb.Reason {
			switch {
			case !s.endpoint:
				return 0
			case s.path == perdurepb.Messages_Join_FullMethodName: // its grant names the cluster
				return join
			case s.path == perdurepb.Messages_Publish_FullMethodName && why == perdurepb.Reason_REASON_NOT_LEADER:
				return perdurepb.Reason_REASON_OUTCOME_UNKNOWN
			}
			return why
		}
	}
	const again, gone = perdurepb.Reason_REASON_NOT_LEADER, perdurepb.Reason_REASON_NO_SUCH_ENDPOINT
	defining := func(pairs ...string) func(*reviewed) { return func(r *reviewed) { r.define(pairs...) } }
	hashes := []string{passwords.Hash([]byte("correct horse")), passwords.Hash([]byte("battery staple"))}
	password := func(r *reviewed, hash string) {
		must(r.admin.PutUser(r.root(), &perdurepb.PutUserRequest{Name: "app", Hash: hash}))
	}
	changes := []struct {
		name     string
		password bool // the client has one, and no token
		do       func(*reviewed)
		want     func(openStream) perdurepb.Reason // 0: the stream stays
	}{
		{"another endpoint is added", false, defining(reviewedEndpoint, reviewedEndpoint+"  - {name: more, store: flights}\n"), all(0)},
		{"the grant is removed", false, defining(reviewedGrant, ""), all(denied)},
		{"the user is removed", false, defining("name: app", "name: other"), all(denied)},
		{"the password is changed", true, func(r *reviewed) { password(r, hashes[1]) }, all(stranger)},
		{"the password is removed", true, func(r *reviewed) { must(r.admin.RemoveUser(r.root(), &perdurepb.RemoveUserRequest{Name: "app"})) }, all(stranger)},
		{"the token expires", false, func(r *reviewed) { r.ahead.Add(int64(2 * time.Hour)) }, all(stranger)},
		{"the endpoint is removed", false, defining(reviewedEndpoint, "", "stores: [flights, sandbox]", "endpoints: [flights]"), ofEndpoint(gone, gone)},
		{"the endpoint leads to a permitted store", false, defining("flights, store: flights", "flights, store: sandbox"), ofEndpoint(again, again)},
		{"the endpoint leads to a foreign store", false, defining("flights, store: flights", "flights, store: payroll"), ofEndpoint(denied, again)},
		{"the endpoint is confined", false, defining("default_durable: idle}", "durables: [kept]}"), func(s openStream) perdurepb.Reason {
			if s.reads {
				return denied
			}
			return 0
		}},
	}

	// More than the windows of a relay and a client hold.
	const size, count = 256 << 10, 24
	body := make([]byte, size)
	must(rand.Read(body)) // it must not shrink if it is compressed
	fill := func(r *reviewed) {
		p := must(r.connect("root").Publisher(r.ctx(), "inner"))
		for range count {
			must(p.Publish(r.ctx(), &message.Message{Body: body}))
		}
		dir := stateDir(r.config)
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "large.state"), make([]byte, size*count), 0o600)); err != nil {
			r.t.Fatal(err)
		}
	}

	for _, w := range []struct {
		name string
		at   int // the server to which the client connects
		api  bool
	}{{"direct", 0, false}, {"relayed", 1, false}, {"admin API", 0, true}, {"admin API, relayed", 1, true}} {
		for _, change := range changes {
			t.Run(w.name+"/"+change.name, func(t *testing.T) {
				testnet.Bubble(t, func(t *testing.T) {
					r := startReviewed(t)
					fill(r)
					header := r.bearer("app", time.Hour)
					if change.password {
						password(r, hashes[0])
						md, _ := metadata.FromOutgoingContext(r.as("app", "correct horse"))
						header = md.Get("authorization")[0]
						for _, n := range r.nodes {
							n.until("it knows the password", func() bool { return n.Realm.View().Changes >= r.Realm.View().Changes })
						}
					}
					ctx, cancel := context.WithCancel(r.with(header))
					defer cancel()
					open := r.openAll(t, ctx, r.way(t, r.nodes[w.at], w.api, header))
					change.do(r)
					for _, s := range open {
						want := change.want(s)
						if want == 0 {
							if r.Guard.Review(r.Realm.View()); !r.serves(s.path) {
								t.Errorf("%s has ended", s.path)
							}
							continue
						}
						r.until(s.path+" has ended", func() bool { return !r.serves(s.path) })
						var err error
						received := 0
						for err == nil {
							received += proto.Size(s.answer)
							err = s.stream.RecvMsg(s.answer)
						}
						if received >= size*(count-1) {
							t.Errorf("%s has sent everything before it ended", s.path)
						}
						if w.api && want == gone && reasonOf(t, err).GetReason() == perdurepb.Reason_REASON_NO_LEADER {
							continue // a server that relays to itself lets the client ask again, because its view has changed
						}
						if errors.Is(err, io.EOF) || reasonOf(t, err).GetReason() != want {
							t.Errorf("%s ends with %v, want %v", s.path, err, want)
						}
					}
					cancel()
					r.until("the streams are gone", func() bool {
						return !slices.ContainsFunc(r.Guard.Streams(), func(c guard.Stream) bool { return c.Who.Name == "app" })
					})
				})
			})
		}
	}
}

// A verification that waits for a silent server ends with the token of its caller.
func TestVerificationIsReviewed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := startReviewed(t)
		r.define("services: [", "services: [{name: far, server: s3, voter: false}, ")
		networkOf(t).Set(testnet.Around("s3"), testnet.Link{Silent: true})
		stream := must(r.admin.VerifyCluster(r.with(r.bearer("app", time.Hour)), &perdurepb.VerifyClusterRequest{Cluster: "main"}))
		if must(stream.Recv()).GetDone() || !r.serves(perdurepb.Admin_VerifyCluster_FullMethodName) {
			t.Fatal("the verification does not wait")
		}
		r.ahead.Add(int64(2 * time.Hour))
		r.Guard.Review(r.Realm.View())
		var err error
		for err == nil {
			_, err = stream.Recv()
		}
		if errors.Is(err, io.EOF) || !strings.Contains(reasonOf(t, err).GetMessage(), "expired") {
			t.Errorf("it ends with %v", err)
		}
	})
}

// A call that waits for the next event gets none that follows the loss of its permission.
func TestWaitForEventsIsReviewed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWaitForEventsIsReviewed)
}

func testWaitForEventsIsReviewed(t *testing.T) {
	r := startReviewed(t)
	r.define(reviewedGrant, "{may: [write-realm]}")
	call := r.inFlight(r.with(r.bearer("app", time.Hour)))
	r.define(reviewedGrant, "")
	waiting := &perdurepb.EventsRequest{Since: time.Now().Add(time.Hour).UnixNano(), WaitMs: 1}
	_, err := r.Report.Events(call, waiting)
	wantReason(t, err, perdurepb.Reason_REASON_PERMISSION_DENIED)
}

// A Go client follows its endpoint to another store, and ends when the endpoint is gone.
func TestClientFollowsItsEndpoint(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClientFollowsItsEndpoint)
}

func testClientFollowsItsEndpoint(t *testing.T) {
	r := startReviewed(t)
	ctx, c, root := r.ctx(), r.connect("app"), r.connect("root")
	vegas := func(body string) *message.Message {
		return (&message.Message{Key: body, Body: []byte(body)}).SetString("origin", "LAS")
	}
	p, s, lock := must(c.Publisher(ctx, "flights")), must(c.Subscribe(ctx, "flights")), must(c.Lock(ctx, "flights", "L"))
	m, watcher := must(c.Map(ctx, "flights", "table")), must(c.Subscribe(ctx, "flights", client.Durable("table")))
	must(p.Publish(ctx, vegas("before")))
	before := must(s.Receive(ctx))
	must(watcher.Receive(ctx))

	r.define("flights, store: flights", "flights, store: sandbox")
	r.Guard.Review(r.Realm.View())
	must(must(root.Publisher(ctx, "inner")).Publish(ctx, vegas("not for app")))
	// A message that the client sends while its stream ends has an unknown outcome.
	receipt, err := p.Publish(ctx, vegas("after"))
	for errors.Is(err, client.ErrOutcomeUnknown) {
		receipt, err = p.Publish(ctx, vegas("after"))
	}
	if err != nil || receipt.Store != "sandbox" {
		t.Fatalf("the publisher: %v, %v", receipt, err)
	}
	after := must(s.Receive(ctx))
	if after.Key() != "after" {
		t.Errorf("the subscriber gets %q", after.Key())
	}
	if err := before.AckSync(ctx); err == nil {
		t.Error("a message of the earlier store is acknowledged in the new one")
	}
	if d, err := watcher.Receive(ctx); !errors.Is(err, client.ErrEpochChanged) && (err != nil || d.Key() == "not for app") {
		t.Errorf("the watcher: %v", err)
	}
	r.until("the map and the lock work", func() bool {
		_, err := m.Fenced(lock.Fence()).Put(ctx, "key", nil)
		if err != nil && !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		return err == nil
	})

	r.define(reviewedEndpoint, "", "stores: [flights, sandbox]", "endpoints: [flights]")
	r.Guard.Review(r.Realm.View())
	for err = nil; err == nil; {
		_, err = s.Receive(ctx)
	}
	if !errors.Is(err, client.ErrNoSuchEndpoint) {
		t.Errorf("the subscription ends with %v", err)
	}
	if _, err := p.Publish(ctx, vegas("late")); !errors.Is(err, client.ErrNoSuchEndpoint) {
		t.Errorf("the publisher ends with %v", err)
	}
}
