package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/perdure/perdure/server/internal/base/listeners"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// dial connects to l and returns both ends; the second is nil if it was refused.
func dial(t *testing.T, l *listeners.Bounded, accepted <-chan net.Conn) (client, server net.Conn) {
	t.Helper()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	refused := make(chan error, 1)
	go func() {
		_, err := client.Read(make([]byte, 1))
		refused <- err
	}()
	select {
	case server = <-accepted:
		return client, server
	case err := <-refused:
		if !errors.Is(err, io.EOF) {
			t.Errorf("refused with %v", err)
		}
		return client, nil
	}
}

// The listener has real sockets here, as it has in a server.
func TestBoundedListener(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	log := &logged{}
	l := listeners.NewBounded(inner, 3, slog.New(slog.NewTextHandler(log, nil)))
	accepted := make(chan net.Conn)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- conn
		}
	}()
	var open []net.Conn
	for range 3 {
		_, server := dial(t, l, accepted)
		if server == nil {
			t.Fatal("refused while there was room")
		}
		open = append(open, server)
	}
	told := func(want int) {
		t.Helper()
		if n := strings.Count(log.String(), "too many connections"); n != want {
			t.Errorf("said %d times that there are too many, want %d:\n%s", n, want, log)
		}
	}
	told(0)
	for range 5 {
		if _, server := dial(t, l, accepted); server != nil {
			t.Error("took more than it may")
		}
	}
	told(1)
	for range 2 { // closing twice makes room once
		_ = open[0].Close()
	}
	if _, server := dial(t, l, accepted); server == nil {
		t.Error("refused where one had gone")
	} else {
		open[0] = server
	}
	if _, server := dial(t, l, accepted); server != nil {
		t.Error("took more than it may, after one had gone")
	}
	told(2)
	// gRPC clears the deadline, which shows that the second handshake is over.
	if err := open[1].SetDeadline(time.Time{}); err != nil {
		t.Error(err)
	}
	l.Stop()
	for i, c := range open {
		if err := c.SetReadDeadline(time.Now()); (err == nil) != (i == 1) {
			t.Errorf("connection %d after the stop: %v", i, err)
		}
		_ = c.Close()
	}
	if _, server := dial(t, l, accepted); server != nil {
		t.Error("took one after the stop")
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	<-done
}

// A stopping server does not wait for clients that have connected and sent nothing. It
// still waits for the other clients.
func TestStopWithSilentConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := bufconn.Listen(1 << 20)
		l := listeners.NewBounded(inner, 10, slog.New(slog.DiscardHandler))
		s := &Server{clients: l, grpc: grpc.NewServer(grpc.ConnectionTimeout(streaming.ConnectionTimeout))}

		health := health.NewServer()
		healthpb.RegisterHealthServer(s.grpc, health)
		served := make(chan error, 1)
		go func() { served <- s.grpc.Serve(l) }()
		silent, err := inner.DialContext(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return inner.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		watch, err := healthpb.NewHealthClient(conn).Watch(t.Context(), &healthpb.HealthCheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := watch.Recv(); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() { // within stopTimeout
			health.Shutdown()
			if r, err := watch.Recv(); err != nil || r.Status != healthpb.HealthCheckResponse_NOT_SERVING {
				t.Errorf("a client that works was cut off: %v, %v", r, err)
			}
			_ = conn.Close()
		})
		began := time.Now()
		s.stopGRPC(t.Context(), s.grpc)
		if took := time.Since(began); took != time.Second {
			t.Errorf("stopping took %v, the last client %v", took, time.Second)
		}
		if err := errors.Join(<-served, silent.Close()); err != nil {
			t.Error(err)
		}
	})
}

// logged keeps what a listener logs.
type logged struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
