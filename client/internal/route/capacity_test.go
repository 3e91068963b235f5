package route

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
)

func TestLinesFollowThePeersLimitOfStreams(t *testing.T) {
	t.Parallel()
	for limit, lines := range map[uint32]int{2: maxLines, 10: 17, 100: 2, 4096: 1, 0: 1} { // with 0, the peer names no limit
		for _, noLean := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) { testLines(t, limit, noLean, lines) })
		}
	}
}

// testLines begins 150 streams at once, before the client has connected.
func testLines(t *testing.T, limit uint32, noLean bool, lines int) {
	var running, opening sync.WaitGroup
	defer running.Wait()
	listener := bufconn.Listen(64 << 10)
	peer := grpc.NewServer(grpc.MaxConcurrentStreams(limit), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(s); method == "/test/Stay" {
			<-s.Context().Done()
		}
		return nil
	}))
	defer peer.Stop()
	running.Go(func() { _ = peer.Serve(listener) }) // until Stop
	cfg := &Config{NoLean: noLean, StreamWindow: StreamWindow}
	cfg.Dialer = func(ctx context.Context, _ string) (net.Conn, error) {
		time.Sleep(time.Millisecond)
		return listener.DialContext(ctx)
	}
	c, err := New(cfg, "").Conn("proxy")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }() // it is open
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	errs := make([]error, 150)
	for i := range errs {
		opening.Go(func() {
			_, errs[i] = c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test/Stay")
		})
	}
	opening.Wait()
	if err := errors.Join(errs...); err != nil || len(c.mu.lines) != lines {
		t.Fatalf("limit %d, grpc-go %v: %d lines, want %d; %.100v", limit, noLean, len(c.mu.lines), lines, err)
	}
	began := time.Now()
	_ = c.greet(ctx, c.mu.lines[(lines-1)/2]) // this peer gives no proper answer
	if time.Since(began) >= OpenTimeout {
		t.Errorf("limit %d, grpc-go %v: a full line has no room to renew its token", limit, noLean)
	}
}
