package server

import (
	"context"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/service"
)

func TestMethodWithoutASizeKeepsTheServerFromStarting(t *testing.T) {
	t.Parallel()
	for what, d := range map[string]*grpc.ServiceDesc{
		"a new method":                       {ServiceName: "perdure.v1.Admin", Methods: []grpc.MethodDesc{{MethodName: "New"}}},
		"a stream without a size for frames": {ServiceName: "perdure.v1.Admin", Streams: []grpc.StreamDesc{{StreamName: "Status", ClientStreams: true}}},
	} {
		g := grpc.NewServer()
		g.RegisterService(d, nil)
		func() {
			defer g.Stop()
			defer func() {
				if recover() == nil {
					t.Errorf("the server starts with %s", what)
				}
			}()
			mustBeGuarded(g)
		}()
	}
}

// imported is a compressor and a codec that registers itself for the whole process, as an import can do.
// Only a server would decode with it.
type imported struct{}

func init() {
	encoding.RegisterCompressor(imported{})
	encoding.RegisterCodecV2(imported{})
}

type unchanged struct{ io.Writer }

func (unchanged) Close() error { return nil }

func (imported) Name() string                                 { return "imported" }
func (imported) Compress(w io.Writer) (io.WriteCloser, error) { return unchanged{w}, nil }
func (imported) Decompress(io.Reader) (io.Reader, error)      { panic("an imported compressor inflates") }
func (imported) Marshal(any) (mem.BufferSlice, error)         { panic("an imported codec encodes") }
func (imported) Unmarshal(mem.BufferSlice, any) error         { panic("an imported codec decodes") }

func TestImportsAddNoEncoding(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	request := &perdurepb.ResolveRequest{Endpoint: "flights"}
	if _, err := n.messages.Resolve(n.ctx(), request, grpc.UseCompressor("imported")); status.Code(err) != codes.Unimplemented {
		t.Errorf("with a compressor: %v", err)
	}
	if _, err := n.messages.Resolve(n.ctx(), request, grpc.ForceCodecV2(perdurepb.Codec()), grpc.CallContentSubtype("imported")); err != nil {
		t.Errorf("with the name of a codec: %v", err)
	}
}

// The largest requests that the manual permits pass the sizes of their methods, and checkShape.
func TestLargestRequestsAreAdmitted(t *testing.T) {
	t.Parallel()
	const most = math.MaxUint64
	name, matcher := strings.Repeat("n", message.MaxNameLen), strings.Repeat("m", message.MaxMatcherSize)
	ids := func(n int) []uint64 { return slices.Repeat([]uint64{most}, n) }
	open := &perdurepb.SubscribeOpen{Endpoint: name, Durable: name, Subscriber: name, Name: name, Matcher: matcher, Turn: &perdurepb.Turn{Group: name}}
	resume := proto.CloneOf(open)
	resume.Holder = &perdurepb.Holder{Closed: ids(maxClosed), Held: slices.Repeat([]*perdurepb.HeldRange{{First: most, Last: most, Failed: math.MaxUint32}}, maxHeldRanges)}
	nack := &perdurepb.Nack{First: most, Last: most, DelayMs: most, Release: true, Begun: true, Reason: strings.Repeat("r", service.MaxReason)}
	sizesOf := func(method string) sizes { return methods["/perdure.v1."+method].sizes }
	for i, c := range []struct {
		limit   int
		request proto.Message
	}{
		{sizesOf("Messages/Subscribe").first, &perdurepb.SubscribeRequest{Open: resume}},
		{sizesOf("Messages/SubscribeInTurn").first, &perdurepb.SubscribeRequest{Open: resume}},
		{sizesOf("Messages/Subscribe").later, &perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Nacks: slices.Repeat([]*perdurepb.Nack{nack}, maxSettled)}}},
		{sizesOf("Messages/Subscribe").later, &perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Acks: ids(2 * maxSettled)}, Begun: &perdurepb.Begun{Ids: ids(2 * maxSettled)}}},
		{sizesOf("Messages/Publish").later, &perdurepb.PublishRequest{Batch: make([]byte, message.MaxEncodedSize)}},
		{sizesOf("Messages/GetKeys").first, &perdurepb.GetKeysRequest{Endpoint: name, Durable: name, Name: name, Keys: slices.Repeat([]string{name}, maxKeysAsked)}},
		{sizesOf("Messages/WatchKeys").first, &perdurepb.WatchKeysRequest{Endpoint: name, Durable: name, Name: name, Prefix: name, Matcher: matcher}},
		{sizesOf("Messages/Browse").first, &perdurepb.BrowseRequest{Endpoint: name, Durable: name, Name: name, Matcher: matcher}},
		{sizesOf("Messages/Join").first, &perdurepb.JoinRequest{Endpoint: name, Name: name, Client: name, About: strings.Repeat("a", 1024)}},
		{sizesOf("Admin/EnsureDurable").first, open},
		{sizesOf("Admin/EnsureEndpoint").first, &perdurepb.EnsureEndpointRequest{Definition: strings.Repeat("d", realm.MaxDocument)}},
		{sizesOf("Admin/ApplyRealm").first, &perdurepb.ApplyRealmRequest{Document: make([]byte, realm.MaxDocument), File: strings.Repeat("f", 4096)}},
		{sizesOf("Admin/PurgeDeadLetters").first, &perdurepb.PurgeDeadLettersRequest{Which: &perdurepb.LetterFilter{Matcher: matcher, Ids: ids(maxIDs)}}},
	} {
		b := must(proto.Marshal(c.request))
		if cost, f := checkShape(b, c.request); f != nil || len(b) > c.limit || cost > listsInAll/2 {
			t.Errorf("request %d, a %T of %d bytes with a limit of %d: lists of %d bytes, %v", i, c.request, len(b), c.limit, cost, f)
		}
	}
}

func TestShapes(t *testing.T) {
	t.Parallel()
	one := must(proto.Marshal(&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Nacks: []*perdurepb.Nack{{}}}}))
	for want, b := range map[string][]byte{
		"Settle.nacks has more than":  slices.Repeat(one, maxEntries+1), // the decoder merges these
		"SubscribeOpen.name has 4097": must(proto.Marshal(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Name: strings.Repeat("n", maxText+1)}})),
		"does not decode":             one[:len(one)-1],
	} {
		if _, f := checkShape(b, &perdurepb.SubscribeRequest{}); f == nil || !strings.Contains(f.Text, want) {
			t.Errorf("%v, want %q", f, want)
		}
	}
	for name := range longLists {
		if _, err := protoregistry.GlobalFiles.FindDescriptorByName(name); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	var lists func(d protoreflect.MessageDescriptor) int
	lists = func(d protoreflect.MessageDescriptor) (n int) {
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			if f.Cardinality() == protoreflect.Repeated {
				n++
			}
			if f.Message() != nil {
				n += lists(f.Message())
			}
		}
		return n
	}
	requests := []protoreflect.MessageDescriptor{(&perdurepb.Transaction{}).ProtoReflect().Descriptor()}
	for name := range methods {
		d := must(protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(name[1:], "/", "."))))
		requests = append(requests, d.(protoreflect.MethodDescriptor).Input())
	}
	for _, d := range requests {
		if n := lists(d); n > len(shape{}.lists) {
			t.Errorf("%s has %d repeated fields; make shape.lists longer", d.Name(), n)
		}
	}
}

func TestLongListsWaitForRoom(t *testing.T) {
	t.Parallel()
	r := newListRoom()
	call, end := context.WithCancel(t.Context())
	first := must(r.take(call, listsInAll))
	if free, err := r.take(t.Context(), listUnit-1); free != nil || err != nil {
		t.Errorf("a short list needs room: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.take(ended, listUnit); err == nil {
		t.Error("there is more room than for all lists")
	}
	end()
	second := must(r.take(t.Context(), listsInAll))
	first() // it is free already
	if second(); len(r.places) != 0 {
		t.Errorf("%d places stay taken", len(r.places))
	}
}

// A stream keeps little of its first request.
func TestWhatStreamsKeep(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	name := strings.Repeat("ü", maxText/2)
	must(n.publisher(&perdurepb.PublishOpen{Endpoint: "flights", Name: name}))
	stream := must(n.messages.Subscribe(n.ctx()))
	if err := stream.Send(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{
		Endpoint: "flights", Name: name, Holder: &perdurepb.Holder{Id: 1, Stream: 1, Closed: slices.Repeat([]uint64{7}, maxClosed)},
	}}); err != nil {
		t.Fatal(err)
	}
	must(stream.Recv())
	n.guarded.mu.Lock()
	defer n.guarded.mu.Unlock()
	if len(n.guarded.calls) != 2 {
		t.Errorf("%d streams", len(n.guarded.calls))
	}
	for c := range n.guarded.calls {
		first := c.stream.first.Load().(proto.Message)
		if selfOf(first).name != name[:message.MaxNameLen] || proto.Size(first) > 300 {
			t.Errorf("%s keeps %d bytes", c.method, proto.Size(first))
		}
	}
}

// The meter counts the request of a watcher only if it is large.
func TestLargeRequestOfAWatcherIsCounted(t *testing.T) {
	t.Parallel()
	n := start(t, replace(t, replace(t, testRealm, "endpoints:\n", "endpoints:\n  - {name: seats, store: seats, default_durable: table}\n"), "    stores:\n", "    stores:\n"+mapRealm))
	n.mustPublisher("seats") // the cluster has a leader
	watch := func(matcher int) {
		request := &perdurepb.WatchKeysRequest{Endpoint: "seats", Durable: "table", Matcher: `{"a":1}` + strings.Repeat(" ", matcher)}
		must(must(n.messages.WatchKeys(n.ctx(), request)).Recv())
	}
	watch(smallRequest / 2)
	n.until("the small request is released", func() bool { return n.meter.Held() < smallRequest/2 })
	if watch(4 * smallRequest); n.meter.Held() < 4*smallRequest {
		t.Errorf("the meter counts %d bytes", n.meter.Held())
	}
}

// silentWire is a call whose client sends nothing.
type silentWire struct {
	wire
	ended chan *status.Status
}

func (w silentWire) ReadMessageHeader([]byte) error { return (<-w.ended).Err() }

func (w silentWire) WriteStatus(s *status.Status) error {
	w.ended <- s
	return nil
}

func TestRequestThatDoesNotArrive(t *testing.T) {
	t.Parallel()
	in := requests{wire: silentWire{ended: make(chan *status.Status)}, sizes: ofProbe, patience: time.Millisecond}
	wantReason(t, in.next(nil), perdurepb.Reason_REASON_CLIENT_TIMEOUT)
}

func TestHeadersThatAreTooLargeGetAReason(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	for header, want := range map[string]perdurepb.Reason{"authorization": perdurepb.Reason_REASON_UNAUTHENTICATED, "baggage": perdurepb.Reason_REASON_INVALID_ARGUMENT} {
		_, err := n.messages.Resolve(metadata.AppendToOutgoingContext(n.ctx(), header, strings.Repeat("x", 22_000)), &perdurepb.ResolveRequest{Endpoint: "flights"})
		if e := wantReason(t, err, want); !strings.Contains(e.GetMessage(), "16384") {
			t.Errorf("%s: %s", header, e.GetMessage())
		}
	}
}

func TestOwnMachine(t *testing.T) {
	t.Parallel()
	at := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 7400} }
	for from, want := range map[string]bool{"127.0.0.1": true, "::1": true, "192.0.2.1": true, "192.0.2.9": false} {
		ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: at(from), LocalAddr: at("192.0.2.1")})
		if ownMachine(ctx) != want || ownMachine(marked(ctx)) {
			t.Errorf("from %s: %v, and relayed %v", from, ownMachine(ctx), ownMachine(marked(ctx)))
		}
	}
}

func TestStrangersWriteFewAuditLines(t *testing.T) {
	t.Parallel()
	ours := newAuthority(t)
	n := securedServer(t, ours)
	n.use(ours.client())
	for range 200 {
		err := n.conn.Invoke(n.ctx(), "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", &perdurepb.StatusRequest{}, &perdurepb.StatusResponse{})
		if status.Code(err) != codes.Unimplemented {
			t.Fatal(err)
		}
		_, err = n.admin.StopServer(n.ctx(), &perdurepb.StopServerRequest{Server: "s1"})
		wantReason(t, err, perdurepb.Reason_REASON_UNAUTHENTICATED)
	}
	text := string(must(os.ReadFile(filepath.Join(n.config.Data, "audit.log"))))
	if lines := strings.Count(text, "StopServer"); strings.Contains(text, "Reflection") || lines == 0 || lines > 100 {
		t.Errorf("the audit log has\n%s", text)
	}
}

func TestRefusedTransactions(t *testing.T) {
	t.Parallel()
	ours := newAuthority(t)
	n := securedServer(t, ours)
	n.use(ours.client(ours.issue("publish", time.Now())))
	p := n.mustPublisher("flights")
	o := p.transact(1, 1, transactionOf(t, &perdurepb.Transaction{Conditions: []*perdurepb.Transaction_Condition{{Endpoint: "small"}}}))
	text := string(must(os.ReadFile(filepath.Join(n.config.Data, "audit.log"))))
	if !strings.Contains(text, `"object":"endpoint small","outcome":"refused"`) {
		t.Errorf("after %v, the audit log has\n%s", o, text)
	}
	o = p.transact(1, 2, transactionOf(t, &perdurepb.Transaction{Conditions: slices.Repeat([]*perdurepb.Transaction_Condition{{}}, maxEntries+1)}))
	if !strings.Contains(o.GetError().GetMessage(), "Transaction.conditions has more than") {
		t.Errorf("the server has decoded a long list: %v", o)
	}
}

// A large settlement stays in the meter while it waits for the turn of a busy group.
func TestWaitingSettlementIsCounted(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "delays"})
	h := n.all()[0]
	busy, free := make(chan struct{}), make(chan struct{})
	defer close(free)
	go h.group.Go(func(cluster.Now) { close(busy); <-free })
	<-busy
	const nacks, reason = 256, 1024
	nack := &perdurepb.Nack{First: 1, Last: 1, Reason: strings.Repeat("r", reason)}
	s.say(&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Nacks: slices.Repeat([]*perdurepb.Nack{nack}, nacks)}})
	n.until("the settlement has arrived", func() bool { return n.meter.Held() >= nacks*reason })
	for range 100 { // meanwhile the stream passes the settlement to the group
		must(n.admin.LogLevels(n.ctx(), &perdurepb.LogLevelsRequest{}))
		if held := n.meter.Held(); held < nacks*reason {
			t.Fatalf("the meter counts %d bytes", held)
		}
	}
}
