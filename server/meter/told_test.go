package meter

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/lean"
)

func leanOptions(m *Meter, handle grpc.StreamHandler) lean.ServerOptions {
	const window = 64 << 10
	return lean.ServerOptions{MaxStreams: 10, Tap: m.Tap, Unknown: handle, Options: lean.Options{
		Append: perdurepb.Append, Unmarshal: perdurepb.Codec().Unmarshal, StreamWindow: window, ConnectionWindow: window,
		MaxReceive: window, MaxHeaderList: window, PingAfter: time.Hour, PingTimeout: time.Hour,
	}}
}

// The other tests give frames to the meter. This one shows that both transports give it the same.
func TestBothTransportsAreCounted(t *testing.T) {
	const window = 64 << 10
	for name, serve := range map[string]func(*Meter, net.Listener, grpc.StreamHandler) (stop func()){
		"grpc-go": func(m *Meter, l net.Listener, handle grpc.StreamHandler) func() {
			g := grpc.NewServer(grpc.Creds(m.Credentials(nil)), grpc.InTapHandle(m.Tap), grpc.ReadBufferSize(0),
				grpc.ForceServerCodecV2(perdurepb.Codec()), grpc.UnknownServiceHandler(handle))
			go func() { _ = g.Serve(l) }() // until Stop
			return g.Stop
		},
		"lean": func(m *Meter, l net.Listener, handle grpc.StreamHandler) func() {
			s := lean.NewServer(leanOptions(m, handle))
			go func() {
				if raw, err := l.Accept(); err == nil {
					socket := lean.NewSocket(raw)
					told := Told{m.join(socket)}
					s.Serve(told, socket, nil, told)
				}
			}()
			return s.Stop
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, l := New(Limit, slog.New(slog.DiscardHandler)), bufconn.Listen(1<<20)
				defer m.Close()
				request, answer := &perdurepb.PublishRequest{Batch: make([]byte, 1000)}, &perdurepb.PublishRequest{Batch: make([]byte, 3*window)}
				next := make(chan struct{})
				defer serve(m, l, func(_ any, s grpc.ServerStream) error {
					call := Of(s.Context())
					<-next
					if err := call.Admit(func() error { return s.RecvMsg(&perdurepb.PublishRequest{}) }); err != nil {
						return err
					}
					call.Received(proto.Size(request))
					call.Await()
					if err := call.RoomFor(s.Context(), &Consumer{}); err != nil { // it needs the answer to the meter's ping
						return err
					}
					return call.Send(s, answer)
				})()
				conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(window),
					grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				holds := func(n int) {
					t.Helper()
					synctest.Wait()
					m.has(t, int64(n))
				}
				for _, reads := range []bool{true, false} {
					ctx, cancel := context.WithCancel(t.Context())
					s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test/Call")
					if err != nil || s.SendMsg(request) != nil {
						t.Fatal("the call has failed", err)
					}
					holds(callCost + messagePrefix + proto.Size(request))
					next <- struct{}{}
					holds(messagePrefix + proto.Size(answer) - window)
					if !reads {
						cancel()
					} else if err := s.RecvMsg(&perdurepb.PublishRequest{}); err != nil {
						t.Error(err)
					}
					holds(0)
					cancel()
				}
			})
		})
	}
}

// deaf is a connection that writes only when the counter of hears is 0.
type deaf struct {
	net.Conn
	hears *sync.WaitGroup
}

func (d deaf) Write(p []byte) (int, error) {
	d.hears.Wait()
	return d.Conn.Write(p)
}

// A client that does not read cannot hide an answer from the meter by cancelling its call.
func TestUnreadAnswerOfACancelledCallCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 50_000
		m := New(Limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		var hears sync.WaitGroup
		s := lean.NewServer(leanOptions(m, func(_ any, s grpc.ServerStream) error {
			hears.Add(1)
			return Of(s.Context()).Send(s, &perdurepb.PublishRequest{Batch: make([]byte, size)})
		}))
		defer s.Stop()
		near, far := net.Pipe()
		socket := lean.NewSocket(deaf{near, &hears})
		told := Told{m.join(socket)}
		s.Serve(told, socket, nil, told)
		conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return far, nil }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Connect()
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		if _, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test/Call"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		cancel()
		if synctest.Wait(); m.Held() < size {
			t.Errorf("the meter counts %d bytes", m.Held())
		}
		hears.Done()
		synctest.Wait()
		m.has(t, 0)
	})
}
