package lean

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
)

// counted counts its writes.
type counted struct {
	net.Conn
	writes *atomic.Int32
}

func (c counted) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestMessagesShareAWrite(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.serve(echo)
		var writes atomic.Int32
		r.client = NewClient(r.address, ClientOptions{
			Options: options, Credentials: insecure.NewCredentials(), MaxSend: largest, Connect: grpc.ConnectParams{MinConnectTimeout: time.Minute},
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				c, err := r.dial(ctx, address)
				return counted{c, &writes}, err
			},
		})
		defer r.client.Close()
		s := r.open()
		cork := CorkOf(s.Context())
		time.Sleep(time.Second)
		want := func(n int32, what string) {
			r.t.Helper()
			if synctest.Wait(); writes.Swap(0) != n {
				r.t.Errorf("%s: want %d writes", what, n)
			}
		}
		writes.Store(0)
		r.mustCall()
		want(1, "a unary call")
		cork.Hold()
		for range 3 {
			wantCode(r.t, s.SendMsg(random(100)), codes.OK)
			want(0, "a corked message")
		}
		cork.Flush()
		want(1, "Flush")
		cork.Hold()
		wantCode(r.t, s.SendMsg(random(100)), codes.OK)
		time.Sleep(corkMost)
		want(1, "a sender that does not flush")
	})
}

// Streams take turns by frame, so a small message does not wait for a large one.
func TestSmallMessageOvertakes(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.serve(func(s grpc.ServerStream) error {
			var request []byte
			if err := s.RecvMsg(&request); err != nil {
				return err
			}
			return s.SendMsg(random(1 << request[0]))
		})
		p := r.rawClient(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
		p.frame(http2.FrameData, 0, p.open(), 0, 0, 0, 0, 1, 22)
		time.Sleep(time.Second) // the window of the connection is used up
		p.frame(http2.FrameData, 0, p.open(), 0, 0, 0, 0, 1, 3)
		time.Sleep(time.Second)
		p.grant(0, 1<<30)
		before := 0
		for f := p.next(http2.FrameData); f.Header().StreamID == 1; f = p.next(http2.FrameData) {
			before += int(f.Header().Length)
		}
		if before > firstWindow+maxFrame {
			r.t.Errorf("%d bytes came before the small message", before)
		}
	})
}

func TestIdleConnectionHoldsNoBuffers(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.start(echo)
		wantCode(r.t, exchange(r.open(), largest), codes.OK)
		time.Sleep(time.Second)
		if client, server := must(r.client.(*Client).pick(r.t.Context())).held(), r.conns()[0].held(); max(client, server) > smallest {
			r.t.Errorf("the client holds %d bytes, and the server %d", client, server)
		}
	})
}

// A full socket blocks no Write, and loses no byte.
func TestSocketKeepsABacklog(t *testing.T) {
	r := &rig{t: t}
	l := r.listen()
	near, far := must(r.dial(t.Context(), r.address)), must(l.Accept())
	defer far.Close()
	s := NewSocket(near)
	s.taken.Store(true)
	var want []byte
	for piece := *random(50_000); !s.behind(); want = append(want, piece...) {
		must(s.Write(piece))
	}
	for i := range mostBacklog {
		if _, err := s.Write([]byte{byte(i)}); err == nil {
			want = append(want, byte(i))
		} else if i != mostBacklog-1 {
			t.Fatal(err)
		}
	}
	if _, err := s.Write([]byte{0}); err == nil {
		t.Error("the backlog has no bound")
	}
	drained := make(chan error)
	go func() { drained <- errors.Join(s.drain(0), s.Close()) }()
	if got, err := must(io.ReadAll(far)), <-drained; err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes: %v", len(got), len(want), err)
	}
}

// The meter counts the bytes in a queue, and so nothing for an empty one.
func TestEmptyQueuesAreSmall(t *testing.T) {
	var in inbox
	var out outbox
	for range 1000 {
		in.add(buffers.Get(smallest/2 + 1))
		out.add(&message{head: []byte{1}})
	}
	in.take(in.size).Free()
	out.moveTo(new(buffer), out.size)
	if in.chunks.Len() > 0 || cap(in.chunks.All()) > longQueue || cap(out.pieces.All()) > longQueue {
		t.Errorf("%d chunks; room for %d chunks and %d pieces", in.chunks.Len(), cap(in.chunks.All()), cap(out.pieces.All()))
	}
}

func TestSlowClientGetsTheLastAnswer(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.serve(echo)
		p := r.pipedClient()
		id := p.open()
		go r.server.GracefulStop()
		p.next(http2.FramePing)
		p.frame(http2.FramePing, http2.FlagPingAck, 0, drainPing[:]...)
		p.frame(http2.FrameData, http2.FlagDataEndStream, id, 0, 0, 0, 0, 0)
		time.Sleep(2 * linger)
		if p.next(http2.FrameData) == nil || p.next(http2.FrameHeaders) == nil {
			r.t.Fatal("the answer is lost")
		}
		time.Sleep(2 * linger)
		if len(r.conns()) > 0 {
			r.t.Error("the connection is open")
		}
	})
}

// A server may begin its streams without a window, and give one when it has the headers.
func TestHeadersWaitForNoWindow(t *testing.T) {
	inMemory(t, true, false, func(r *rig) {
		r.listen()
		r.connect()
		r.client.Connect()
		p := r.rawServer()
		p.settings(http2.Setting{ID: http2.SettingInitialWindowSize})
		time.Sleep(time.Second)
		began := time.Now()
		wantCode(r.t, must(r.client.NewStream(r.t.Context(), unary, unaryMethod)).SendMsg(random(1)), codes.OK)
		if p.next(http2.FrameHeaders); time.Since(began) > time.Second {
			r.t.Errorf("the headers have come after %v", time.Since(began))
		}
	})
}
