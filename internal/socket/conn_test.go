package socket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"

	"testing"
	"time"
)

// pair returns both ends of a connection on loopback.
func pair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = client.Close()
		_ = server.Close()
	})
	return client, server
}

type withSocket struct{ net.Conn }

func (w withSocket) Socket() (*net.TCPConn, []byte) { return Of(w.Conn) }

// The reader returns what was sent, with and without its socket, and has no buffer while it waits.
func TestReady(t *testing.T) {
	for name, wrap := range map[string]func(net.Conn) net.Conn{
		"socket": func(c net.Conn) net.Conn { return withSocket{c} }, "other": func(c net.Conn) net.Conn { return struct{ net.Conn }{c} },
	} {
		t.Run(name, func(t *testing.T) {
			client, server := pair(t)
			r := New(wrap(server))
			want := make([]byte, 3*readAhead+17)
			for i := range want {
				want[i] = byte(rand.Uint32())
			}
			go func() {
				for part := range slices.Chunk(want, 100_000) {
					if _, err := New(wrap(client)).Write(part); err != nil {
						t.Error(err)
					}
				}
			}()
			var got []byte
			for n := 1; len(got) < len(want); n = n*3%200_000 + 1 {
				b := make([]byte, min(n, len(want)-len(got)))
				if _, err := io.ReadFull(r, b); err != nil {
					t.Fatal(err)
				}
				got = append(got, b...)
			}
			if !bytes.Equal(got, want) {
				t.Error("read something else than was sent")
			}
			if err := r.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
				t.Fatal(err)
			}
			if _, err := r.Read(make([]byte, 9)); !errors.Is(err, os.ErrDeadlineExceeded) || r.buf != nil {
				t.Errorf("without data: %v, with a buffer: %v", err, r.buf != nil)
			}
			if err := errors.Join(r.SetReadDeadline(time.Time{}), client.Close()); err != nil {
				t.Fatal(err)
			}
			if _, err := r.Read(make([]byte, 9)); !errors.Is(err, io.EOF) {
				t.Errorf("after the end: %v", err)
			}
		})
	}
}

// asking records how much each read of a connection asks for.
type asking struct {
	net.Conn
	sizes []int
}

func (a *asking) Read(p []byte) (int, error) {
	a.sizes = append(a.sizes, len(p))
	return a.Conn.Read(p)
}

// A connection without a socket waits with its buffer. So only a read that follows a full one may take the large buffer.
func TestAWrappedPipeWaitsWithASmallBuffer(t *testing.T) {
	near, far := Pipe()
	wrapped := &asking{Conn: near}
	r := New(wrapped)
	for _, size := range []int{9, 50_000, 9} {
		_, err := far.Write(make([]byte, size))
		for got := 0; got < size && err == nil; got++ {
			_, err = r.Read(make([]byte, 1))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if want := []int{waitBuffer, waitBuffer, readAhead, waitBuffer}; !slices.Equal(wrapped.sizes, want) {
		t.Errorf("the reads ask for %v bytes, want %v", wrapped.sizes, want)
	}
}
