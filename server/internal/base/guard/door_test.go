package guard

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/service"
)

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

func TestOwnMachine(t *testing.T) {
	t.Parallel()
	at := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 7400} }
	for from, want := range map[string]bool{"127.0.0.1": true, "::1": true, "192.0.2.1": true, "192.0.2.9": false} {
		ctx := grpcpeer.NewContext(t.Context(), &grpcpeer.Peer{Addr: at(from), LocalAddr: at("192.0.2.1")})
		if ownMachine(ctx) != want || ownMachine(marked(ctx)) {
			t.Errorf("from %s: %v, and relayed %v", from, ownMachine(ctx), ownMachine(marked(ctx)))
		}
	}
}

func TestRequestThatDoesNotArrive(t *testing.T) {
	t.Parallel()
	in := requests{wire: silentWire{ended: make(chan *status.Status)}, sizes: ofProbe, timeout: time.Millisecond}
	if err := in.next(nil); !strings.Contains(fmt.Sprint(status.Convert(err).Details()), "REASON_CLIENT_TIMEOUT") {
		t.Errorf("the call ends with %v", err)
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
		if _, f := CheckShape(b, &perdurepb.SubscribeRequest{}); f == nil || !strings.Contains(f.Text, want) {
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

// Grants name whole clusters, also for a store that is in another storage class than its cluster.
func TestStoreOfAPartNeedsTheWholeCluster(t *testing.T) {
	v := &catalog.View{Clusters: []catalog.ClusterView{{Name: "main/async", PartOf: "main", Stores: []catalog.StoreView{{Name: "ticks"}}}}}
	if n := onStore(v, &perdurepb.PurgeRequest{Store: "ticks"}); n.on.Cluster != "main" {
		t.Errorf("purging needs a permission on cluster %q, want main", n.on.Cluster)
	}
}

// The largest requests that the manual permits pass the sizes of their methods, and CheckShape.
func TestLargestRequestsAreAdmitted(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const most = math.MaxUint64
	name, matcher := strings.Repeat("n", message.MaxNameLen), strings.Repeat("m", message.MaxMatcherSize)
	ids := func(n int) []uint64 { return slices.Repeat([]uint64{most}, n) }
	open := &perdurepb.SubscribeOpen{Endpoint: name, Durable: name, Subscriber: name, Name: name, Matcher: matcher, Turn: &perdurepb.Turn{Group: name}}
	resume := proto.CloneOf(open)
	resume.Holder = &perdurepb.Holder{Closed: ids(streaming.MaxClosed), Held: slices.Repeat([]*perdurepb.HeldRange{{First: most, Last: most, Failed: math.MaxUint32}}, streaming.MaxHeldRanges)}
	nack := &perdurepb.Nack{First: most, Last: most, DelayMs: most, Release: true, Begun: true, Reason: strings.Repeat("r", service.MaxReason)}
	sizesOf := func(method string) sizes { return methods["/perdure.v1."+method].sizes }
	for i, c := range []struct {
		limit   int
		request proto.Message
	}{
		{sizesOf("Messages/Subscribe").first, &perdurepb.SubscribeRequest{Open: resume}},
		{sizesOf("Messages/SubscribeInTurn").first, &perdurepb.SubscribeRequest{Open: resume}},
		{sizesOf("Messages/Subscribe").later, &perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Nacks: slices.Repeat([]*perdurepb.Nack{nack}, streaming.MaxSettled)}}},
		{sizesOf("Messages/Subscribe").later, &perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Acks: ids(2 * streaming.MaxSettled)}, Begun: &perdurepb.Begun{Ids: ids(2 * streaming.MaxSettled)}}},
		{sizesOf("Messages/Publish").later, &perdurepb.PublishRequest{Batch: make([]byte, message.MaxEncodedSize)}},
		{sizesOf("Messages/GetKeys").first, &perdurepb.GetKeysRequest{Endpoint: name, Durable: name, Name: name, Keys: slices.Repeat([]string{name}, streaming.MaxKeysAsked)}},
		{sizesOf("Messages/WatchKeys").first, &perdurepb.WatchKeysRequest{Endpoint: name, Durable: name, Name: name, Prefix: name, Matcher: matcher}},
		{sizesOf("Messages/Browse").first, &perdurepb.BrowseRequest{Endpoint: name, Durable: name, Name: name, Matcher: matcher}},
		{sizesOf("Messages/Join").first, &perdurepb.JoinRequest{Endpoint: name, Name: name, Client: name, About: strings.Repeat("a", 1024)}},
		{sizesOf("Admin/EnsureDurable").first, open},
		{sizesOf("Admin/EnsureEndpoint").first, &perdurepb.EnsureEndpointRequest{Definition: strings.Repeat("d", realm.MaxDocument)}},
		{sizesOf("Admin/ApplyRealm").first, &perdurepb.ApplyRealmRequest{Document: make([]byte, realm.MaxDocument), File: strings.Repeat("f", 4096)}},
		{sizesOf("Admin/PurgeMessages").first, &perdurepb.PurgeMessagesRequest{Store: name, Durable: name, Ids: ids(maxEntries), Lineage: most}},
		{sizesOf("Admin/PurgeDeadLetters").first, &perdurepb.PurgeDeadLettersRequest{Which: &perdurepb.LetterFilter{Matcher: matcher, Ids: ids(maxIDs)}}},
	} {
		b := must(proto.Marshal(c.request))
		if cost, f := CheckShape(b, c.request); f != nil || len(b) > c.limit || cost > listsInAll/2 {
			t.Errorf("request %d, a %T of %d bytes with a limit of %d: lists of %d bytes, %v", i, c.request, len(b), c.limit, cost, f)
		}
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

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
