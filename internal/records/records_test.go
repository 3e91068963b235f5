package records

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// counted counts the writes to a connection, and fails them when it is told to.
type counted struct {
	net.Conn
	writes atomic.Int64
	broken atomic.Bool
}

var errBroken = errors.New("broken")

func (c *counted) Write(b []byte) (int, error) {
	c.writes.Add(1)
	if c.broken.Load() {
		return 0, errBroken
	}
	return c.Conn.Write(b)
}

// secured returns both ends of a connection with TLS.
func secured(t *testing.T) (client *Conn, wire *counted, server *tls.Conn) {
	t.Helper()
	a, b := net.Pipe()
	wire = &counted{Conn: a}
	client, server = securedOver(t, wire, b)
	return client, wire, server
}

func securedOver(t *testing.T, a, b net.Conn) (client *Conn, server *tls.Conn) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = a.Close()
		_ = b.Close()
	})
	server = tls.Server(b, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}})
	raw := NewRaw(a, 1000)
	inner := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
	shaken := make(chan error, 1)
	go func() { shaken <- server.Handshake() }()
	if err := errors.Join(inner.Handshake(), <-shaken); err != nil {
		t.Fatal(err)
	}
	return NewConn(inner, raw), server
}

// Writes of all sizes arrive as they were, in few writes to the connection.
func TestWrite(t *testing.T) {
	client, wire, server := secured(t)
	for _, size := range []int{0, 1, recordSize, recordSize + 1, 5 * recordSize, together, together + 1, 3*together + 7} {
		want := make([]byte, size)
		_, _ = rand.Read(want)
		read := make(chan error, 1)
		got := make([]byte, size)
		go func() {
			_, err := io.ReadFull(server, got)
			read <- err
		}()
		before := wire.writes.Load()
		n, err := client.Write(want)
		if err = errors.Join(err, <-read); err != nil || n != size || !bytes.Equal(got, want) {
			t.Errorf("%d bytes: wrote %d, %v; equal: %v", size, n, err, bytes.Equal(got, want))
		}
		if writes := wire.writes.Load() - before; writes > int64(size/together)+1 {
			t.Errorf("%d bytes took %d writes", size, writes)
		}
		go func() { _, _ = server.Write(want) }()
		if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d bytes: %v", size, err)
		}
	}
}

// TryWrite does not wait for a full socket. The next Write sends what it has left, and nothing overtakes that.
func TestTryWrite(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	b, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	client, server := securedOver(t, a, b)
	if piped, _, _ := secured(t); piped.Direct() || !client.Direct() {
		t.Fatalf("direct over a pipe: %v, over a socket: %v", piped.Direct(), client.Direct())
	}
	for _, next := range []string{"", "next"} {
		var want []byte
		piece := make([]byte, 4000)
		for n, sent := 0, true; sent; want = append(want, piece[:n]...) {
			_, _ = rand.Read(piece)
			n, sent = client.TryWrite(piece)
		}
		if n, sent := client.TryWrite(piece); n > 0 || sent {
			t.Fatalf("%d bytes were taken behind an incomplete record", n)
		}
		wrote := make(chan error, 1)
		go func() {
			_, err := client.Write([]byte(next))
			wrote <- err
		}()
		want = append(want, next...)
		got := make([]byte, len(want))
		_, err := io.ReadFull(server, got)
		if err = errors.Join(err, <-wrote); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes: %v; equal: %v", len(want), err, bytes.Equal(got, want))
		}
	}
}

// After a failed write the records do not follow each other any more, so none may be sent.
func TestNothingFollowsAnError(t *testing.T) {
	client, wire, _ := secured(t)
	wire.broken.Store(true)
	if _, err := client.Write(make([]byte, 2*recordSize)); !errors.Is(err, errBroken) {
		t.Errorf("write: %v", err)
	}
	wire.broken.Store(false)
	before := wire.writes.Load()
	if _, err := client.Write(make([]byte, 10)); !errors.Is(err, errBroken) || wire.writes.Load() != before {
		t.Errorf("the next write: %v, %d writes", err, wire.writes.Load()-before)
	}
}

// Close waits for a write that the other end does not read. In a bubble, the deadline of its last record must still come.
func TestCloseEndsAWriteThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _, _ := secured(t)
		wrote := make(chan error)
		go func() {
			_, err := client.Write(make([]byte, together))
			wrote <- err
		}()
		synctest.Wait()
		_ = client.Close() // it cannot send its last record
		if err := <-wrote; err == nil {
			t.Error("the write has succeeded")
		}
	})
}
