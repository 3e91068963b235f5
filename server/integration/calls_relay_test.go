//go:build integration

package integration

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server/meter"
)

// relayed sends calls to one server that another one relays.
type relayed struct {
	*grpc.ClientConn
	to string // address for clients
}

func (r relayed) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return r.ClientConn.Invoke(metadata.AppendToOutgoingContext(ctx, perdurepb.RelayTo, r.to), perdurepb.RelayedPrefix+method, args, reply, opts...)
}

func (r relayed) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return r.ClientConn.NewStream(metadata.AppendToOutgoingContext(ctx, perdurepb.RelayTo, r.to), desc, perdurepb.RelayedPrefix+method, opts...)
}

// through returns a client of the server to that is connected to n only.
func (n *node) through(to *node) *node {
	cc := relayed{n.conn, to.ClientAddr()}
	return &node{Server: to.Server, Parts: to.Parts, t: n.t, config: to.config, log: to.log, messages: perdurepb.NewMessagesClient(cc), admin: perdurepb.NewAdminClient(cc)}
}

// threeReaching opens three servers of which each can relay to all.
func threeReaching(t *testing.T) []*node {
	t.Helper()
	nodes := three(t)
	nodes[0].apply(threeRealm)
	for _, n := range nodes {
		for _, to := range nodes {
			n.until("it reaches "+to.config.Name, func() bool {
				r, err := perdurepb.NewRelayClient(n.conn).Reach(n.ctx(), &perdurepb.ReachRequest{Address: to.ClientAddr()})
				return err == nil && r.Reached && r.Itself == (n == to)
			})
		}
	}
	return nodes
}

// A relayed call has the answers of the server that the client names, whichever server relays
// it: messages, receipts, errors and hints.
func TestRelayedCalls(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRelayedCalls)
}

func testRelayedCalls(t *testing.T) {
	nodes := threeReaching(t)
	lead := leader(t, nodes)
	for i, n := range nodes {
		c := n.through(lead)
		p := c.mustPublisher("flights")
		s := c.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Process: uint64(i + 1)})
		id := p.stored(1, 1, bodies("a")).FirstId
		if got := s.receive(1); !slices.Equal(got, []uint64{id}) {
			t.Fatalf("received %v, want %d", got, id)
		}
		if err := s.settle(&perdurepb.Settle{Acks: []uint64{id, id}, Token: 9}); err != nil {
			t.Fatal(err)
		}
		if err := p.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		if err := p.end(); !errors.Is(err, io.EOF) {
			t.Errorf("the publisher's stream ended with %v", err)
		}
		for _, to := range nodes {
			r, err := n.through(to).admin.Status(n.ctx(), &perdurepb.StatusRequest{ProcessOnly: true})
			if err != nil || r.Server != to.config.Name {
				t.Errorf("the status of %s through %s: %v, %v", to.config.Name, n.config.Name, r.GetServer(), err)
			}
			if to == lead {
				continue
			}
			_, err = n.through(to).publisher(&perdurepb.PublishOpen{Endpoint: "flights"})
			if e := wantReason(t, err, perdurepb.Reason_REASON_NOT_LEADER); e.Leader.GetAddress() != lead.ClientAddr() {
				t.Errorf("hint %v, want %s", e.Leader, lead.ClientAddr())
			}
		}
	}
}

// A server relays to servers of the realm only, and only calls that its own clients make.
func TestNotRelayed(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNotRelayed)
}

func testNotRelayed(t *testing.T) {
	nodes := threeReaching(t)
	unused := freeAddresses(t, 1)[0]
	r, err := perdurepb.NewRelayClient(nodes[0].conn).Reach(t.Context(), &perdurepb.ReachRequest{Address: unused})
	if err != nil || r.Reached || r.Problem == "" {
		t.Errorf("another address: %v, %v", r, err)
	}
	for name, tc := range map[string]struct {
		to, method string
		want       codes.Code
	}{
		"another address":  {unused, "/perdure.v1.Admin/Status", codes.Unavailable},
		"relayed twice":    {nodes[1].ClientAddr(), perdurepb.RelayedPrefix + "/perdure.v1.Admin/Status", codes.Unimplemented},
		"no such method":   {nodes[1].ClientAddr(), "/perdure.v1.Admin/Nothing", codes.Unimplemented},
		"none here either": {nodes[0].ClientAddr(), "/perdure.v1.Admin/Nothing", codes.Unimplemented},
	} {
		err := relayed{nodes[0].conn, tc.to}.Invoke(nodes[0].ctx(), tc.method, &perdurepb.StatusRequest{}, &perdurepb.StatusResponse{})
		if status.Code(err) != tc.want {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
	err = nodes[0].conn.Invoke(nodes[0].ctx(), "/perdure.v1.Admin/Nothing", &perdurepb.StatusRequest{}, &perdurepb.StatusResponse{})
	if status.Code(err) != codes.Unimplemented {
		t.Errorf("an unknown method: %v", err)
	}
}

// A client that does not read holds up the server that sends, and does not fill the memory of
// the one that relays. Other clients continue over the same connection.
func TestRelayedSlowReader(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testRelayedSlowReader)
}

func testRelayedSlowReader(t *testing.T) {
	nodes := threeReaching(t)
	lead := leader(t, nodes)
	n := nodes[0]
	if n == lead {
		n = nodes[1]
	}
	p := lead.mustPublisher("flights")
	const size, messages = 512 << 10, 40
	for i := range uint64(messages) {
		p.stored(i+1, 1, bodies(string(make([]byte, size))))
	}
	time.Sleep(time.Second) // the followers get the messages
	toRelay := testnet.OneWay(lead.config.Name, n.config.Name)
	before := networkOf(t).Bytes(toRelay)
	s := n.through(lead).mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Process: 1, CreditBytes: 1 << 30, CreditMessages: 1000})
	time.Sleep(time.Second) // the leader sends all that it may
	// The client's own window is 64 KiB, and a frame is on its way in each server.
	if held := networkOf(t).Bytes(toRelay) - before; held < size || held > relayWindow+4*size {
		t.Errorf("the relaying server has taken %d bytes of %d", held, messages*size)
	}
	n.through(lead).mustPublisher("flights").stored(1, 1, bodies("others continue"))
	if got := s.receive(messages); len(got) != messages {
		t.Errorf("received %d messages", len(got))
	}
}

// A publisher that missed its confirmations would send its messages again, and so keep the memory short.
func TestRelayConfirmsWhileMemoryIsShort(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := threeReaching(t)
		lead := leader(t, nodes)
		n := nodes[(slices.Index(nodes, lead)+1)%len(nodes)]
		var other meter.Request
		line := n.Meter.Open(nil)
		defer line.Close()
		line.Begin(&other, 0, nil)
		defer other.Close()
		if err := other.Enter(n.ctx(), meter.Delivers, meter.Party{User: "other"}, nil); err != nil {
			t.Fatal(err)
		}
		other.Count(meter.Limit + 1<<20)
		n.through(lead).mustPublisher("flights").stored(1, 1, bodies("a"))
	})
}
