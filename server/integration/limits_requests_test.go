//go:build integration

package integration

import (
	"io"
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
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// imported is a compressor and a codec that registers itself for the whole process, as an import can do.
// Only a server would decode with it.
type imported struct{}

func init() {
	encoding.RegisterCompressor(imported{})
	encoding.RegisterCodecV2(imported{})
}

type unchanged struct{ io.Writer }

func (unchanged) Close() error { return nil }

func (imported) Name() string { return "imported" }

func (imported) Compress(w io.Writer) (io.WriteCloser, error) { return unchanged{w}, nil }

func (imported) Decompress(io.Reader) (io.Reader, error) { panic("an imported compressor inflates") }

func (imported) Marshal(any) (mem.BufferSlice, error) { panic("an imported codec encodes") }

func (imported) Unmarshal(mem.BufferSlice, any) error { panic("an imported codec decodes") }

func TestImportsAddNoEncoding(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testImportsAddNoEncoding)
}

func testImportsAddNoEncoding(t *testing.T) {
	n := start(t, testRealm)
	request := &perdurepb.ResolveRequest{Endpoint: "flights"}
	if _, err := n.messages.Resolve(n.ctx(), request, grpc.UseCompressor("imported")); status.Code(err) != codes.Unimplemented {
		t.Errorf("with a compressor: %v", err)
	}
	if _, err := n.messages.Resolve(n.ctx(), request, grpc.ForceCodecV2(perdurepb.Codec()), grpc.CallContentSubtype("imported")); err != nil {
		t.Errorf("with the name of a codec: %v", err)
	}
}

// A stream keeps little of its first request.
func TestWhatStreamsKeep(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWhatStreamsKeep)
}

func testWhatStreamsKeep(t *testing.T) {
	n := start(t, testRealm)
	name := strings.Repeat("ü", maxText/2)
	must(n.publisher(&perdurepb.PublishOpen{Endpoint: "flights", Name: name}))
	stream := must(n.messages.Subscribe(n.ctx()))
	if err := stream.Send(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{
		Endpoint: "flights", Name: name, Holder: &perdurepb.Holder{Id: 1, Stream: 1, Closed: slices.Repeat([]uint64{7}, streaming.MaxClosed)},
	}}); err != nil {
		t.Fatal(err)
	}
	must(stream.Recv())
	streams := n.Guard.Streams()
	if len(streams) != 2 {
		t.Errorf("%d streams", len(streams))
	}
	for _, c := range streams {
		first := c.First.(proto.Message)
		if c.Self.Name != name[:message.MaxNameLen] || proto.Size(first) > 300 {
			t.Errorf("%s keeps %d bytes", c.Method, proto.Size(first))
		}
	}
}

// The meter counts the request of a watcher only if it is large.
func TestLargeRequestOfAWatcherIsCounted(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLargeRequestOfAWatcherIsCounted)
}

func testLargeRequestOfAWatcherIsCounted(t *testing.T) {
	n := start(t, replace(t, replace(t, testRealm, "endpoints:\n", "endpoints:\n  - {name: seats, store: seats, default_durable: table}\n"), "    stores:\n", "    stores:\n"+mapRealm))
	n.mustPublisher("seats") // the cluster has a leader
	watch := func(matcher int) {
		request := &perdurepb.WatchKeysRequest{Endpoint: "seats", Durable: "table", Matcher: `{"a":1}` + strings.Repeat(" ", matcher)}
		must(must(n.messages.WatchKeys(n.ctx(), request)).Recv())
	}
	watch(smallRequest / 2)
	n.until("the small request is released", func() bool { return n.Meter.Held() < smallRequest/2 })
	if watch(4 * smallRequest); n.Meter.Held() < 4*smallRequest {
		t.Errorf("the meter counts %d bytes", n.Meter.Held())
	}
}

func TestHeadersThatAreTooLargeGetAReason(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testHeadersThatAreTooLargeGetAReason)
}

func testHeadersThatAreTooLargeGetAReason(t *testing.T) {
	n := start(t, testRealm)
	for header, want := range map[string]perdurepb.Reason{"authorization": perdurepb.Reason_REASON_UNAUTHENTICATED, "baggage": perdurepb.Reason_REASON_INVALID_ARGUMENT} {
		_, err := n.messages.Resolve(metadata.AppendToOutgoingContext(n.ctx(), header, strings.Repeat("x", 22_000)), &perdurepb.ResolveRequest{Endpoint: "flights"})
		if e := wantReason(t, err, want); !strings.Contains(e.GetMessage(), "16384") {
			t.Errorf("%s: %s", header, e.GetMessage())
		}
	}
}

func TestStrangersWriteFewAuditLines(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStrangersWriteFewAuditLines)
}

func testStrangersWriteFewAuditLines(t *testing.T) {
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
	testnet.Bubble(t, testRefusedTransactions)
}

func testRefusedTransactions(t *testing.T) {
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
	testnet.Bubble(t, testWaitingSettlementIsCounted)
}

func testWaitingSettlementIsCounted(t *testing.T) {
	n := start(t, testRealm)
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "delays"})
	h := n.Services.All()[0]
	busy, free := make(chan struct{}), make(chan struct{})
	defer close(free)
	go h.Group.Go(func(cluster.Now) { close(busy); <-free })
	<-busy
	const nacks, reason = 256, 1024
	nack := &perdurepb.Nack{First: 1, Last: 1, Reason: strings.Repeat("r", reason)}
	s.say(&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Nacks: slices.Repeat([]*perdurepb.Nack{nack}, nacks)}})
	n.until("the settlement has arrived", func() bool { return n.Meter.Held() >= nacks*reason })
	for range 100 { // meanwhile the stream passes the settlement to the group
		must(n.admin.LogLevels(n.ctx(), &perdurepb.LogLevelsRequest{}))
		if held := n.Meter.Held(); held < nacks*reason {
			t.Fatalf("the meter counts %d bytes", held)
		}
	}
}
