//go:build integration

package integration

import (
	"context"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// careless panics in every call.
type careless struct {
	perdurepb.UnimplementedMessagesServer
	s *node
}

func (careless) Resolve(context.Context, *perdurepb.ResolveRequest) (*perdurepb.ResolveResponse, error) {
	panic("resolve")
}

func (careless) Publish(perdurepb.Messages_PublishServer) error { panic("publish") }

func (c careless) Subscribe(stream perdurepb.Messages_SubscribeServer) error {
	o := streaming.NewOutbox[int]()
	c.s.Process.SpawnThen(o.End, func() error { panic("receive") })
	t := c.s.Finder.TargetOf(&catalog.ClusterView{}, nil)
	t.Store = &catalog.StoreView{}
	return t.StreamEnd(stream.Context(), streaming.Converse(stream.Context(), c.s.Process.Spawn, o, streaming.NewLiveness(patience, patience), nil, nil))
}

// A panic while serving a client only fails that client's call.
func TestPanicsAreAnswered(t *testing.T) { testnet.Bubble(t, testPanicsAreAnswered) }

func testPanicsAreAnswered(t *testing.T) {
	n := start(t, testRealm)
	c := perdurepb.NewMessagesClient(n.guarded(guard.GRPCService{Desc: &perdurepb.Messages_ServiceDesc, Server: careless{s: n}}))
	_, err := c.Resolve(t.Context(), &perdurepb.ResolveRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_INTERNAL)
	p, err := c.Publish(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = p.Recv()
	wantReason(t, err, perdurepb.Reason_REASON_INTERNAL)
	sub, err := c.Subscribe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = sub.Recv()
	wantReason(t, err, perdurepb.Reason_REASON_INTERNAL)
	n.until("all three are counted", func() bool { return n.Process.Panics.Load() == 3 })
}
