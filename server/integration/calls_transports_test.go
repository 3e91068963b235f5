//go:build integration

package integration

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// whichTransport names the transport of a call in its answer.
type whichTransport struct {
	perdurepb.UnimplementedAdminServer
}

func (whichTransport) GetRealm(ctx context.Context, _ *perdurepb.GetRealmRequest) (*perdurepb.GetRealmResponse, error) {
	if lean.CorkOf(ctx) == (lean.Cork{}) {
		return &perdurepb.GetRealmResponse{Document: []byte("grpc-go")}, nil
	}
	return &perdurepb.GetRealmResponse{Document: []byte("lean")}, nil
}

func dialLean(t testing.TB, address string) *lean.Client {
	c := lean.NewClient(address, lean.ClientOptions{
		Options: lean.Options{
			Append: perdurepb.Append, Unmarshal: perdurepb.Codec().Unmarshal, StreamWindow: 1 << 20, ConnectionWindow: 1 << 20,
			MaxReceive: 1 << 20, MaxHeaderList: 1 << 20, PingAfter: time.Minute, PingTimeout: time.Minute,
		},
		Dial: clientHost(t).Dial, Credentials: insecure.NewCredentials(), Connect: grpc.ConnectParams{MinConnectTimeout: patience}, MaxSend: 1 << 20,
	})
	t.Cleanup(func() { _ = c.Close() }) // it cannot fail
	return c
}

func TestMarkChoosesTheTransport(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMarkChoosesTheTransport)
}

func testMarkChoosesTheTransport(t *testing.T) {
	n := start(t, testRealm)
	config := single(t)
	config.NoLeanTransport = true
	if share := open(t, config).LeanShare; share != guard.LeanNone || n.LeanShare == guard.LeanNone {
		t.Errorf("the share is %d with the switch, and %d without", share, n.LeanShare)
	}
	for share, want := range map[guard.Share][2]string{
		guard.LeanMarked: {"lean", "grpc-go"}, guard.LeanNone: {"grpc-go", "grpc-go"}, guard.LeanAll: {"lean", "lean"},
	} {
		g, other := n.Guard.ClientServers(nil, share, nil, []guard.GRPCService{{Desc: &perdurepb.Admin_ServiceDesc, Server: whichTransport{}}})
		l := must(networkOf(t).Host("s1").Listen("127.0.0.1:0"))
		var serving sync.WaitGroup
		serving.Go(func() { _ = g.Serve(l) }) // until Stop
		for i, conn := range []grpc.ClientConnInterface{dialLean(t, l.Addr().String()), dialGRPC(t, l.Addr().String())} {
			if r, err := perdurepb.NewAdminClient(conn).GetRealm(n.ctx(), &perdurepb.GetRealmRequest{}); string(r.GetDocument()) != want[i] {
				t.Errorf("share %d, client %d: %s, %v", share, i, r.GetDocument(), err)
			}
		}
		g.Stop()
		other.Stop()
		serving.Wait()
	}
}

func TestGreetingIsBoundedInTime(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testGreetingIsBoundedInTime)
}

func testGreetingIsBoundedInTime(t *testing.T) {
	n := start(t, testRealm)
	marked := dialLean(t, n.ClientAddr())
	stream := must(perdurepb.NewMessagesClient(marked).Publish(n.ctx()))
	conn, began := must(clientHost(t).Dial(n.ctx(), n.ClientAddr())), time.Now()
	defer conn.Close()
	must(io.WriteString(conn, http2.ClientPreface+"\x00\x00\x06\x04\x00\x00\x00\x00\x00\xf0"))
	if _, err := conn.Read(make([]byte, 1)); err != io.EOF || (time.Since(began)-streaming.ConnectionTimeout).Abs() > time.Second {
		t.Errorf("half a greeting has ended with %v after %v", err, time.Since(began))
	}
	time.Sleep(streaming.ConnectionTimeout) // that deadline does not end a connection that has greeted
	if err := stream.Send(&perdurepb.PublishRequest{Open: &perdurepb.PublishOpen{Endpoint: "flights"}}); err != nil {
		t.Fatal(err)
	}
	must(stream.Recv())
	began = time.Now()
	n.stop()
	for {
		if _, err := stream.Recv(); err != nil {
			wantReason(t, err, perdurepb.Reason_REASON_STOPPING)
			break
		}
	}
	if took := time.Since(began); took >= stopTimeout {
		t.Errorf("the server has stopped after %v", took)
	}
}
