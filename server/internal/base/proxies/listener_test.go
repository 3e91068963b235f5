package proxies

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/socket"
	"github.com/perdure/perdure/internal/testnet"
)

const (
	proxy    = "10.0.0.1"
	version1 = "PROXY TCP4 192.0.2.1 10.0.0.9 77 7400\r\n"
	magic2   = "\r\n\r\n\x00\r\nQUIT\n"
	version2 = magic2 + "\x21\x11\x00\x0c" + "\xc0\x00\x02\x01" + "\x0a\x00\x00\x09" + "\x00\x4d\x1c\xe8"
	payload  = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// listen returns a listener that waits for four headers at a time, and a function that connects to it and sends pieces.
func listen(t *testing.T) (net.Listener, func(from string, pieces ...string) net.Conn) {
	host := testnet.New().Host("test")
	l := trust(t, proxy).Listen(must(host.Listen("127.0.0.1:0")), 4, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { _ = l.Close() }) // the test may have closed it
	return l, func(from string, pieces ...string) net.Conn {
		c := must(host.From(netip.MustParseAddr(from)).Dial(t.Context(), l.Addr().String()))
		t.Cleanup(func() { _ = c.Close() }) // the listener may have closed it
		for _, piece := range pieces {
			must(io.WriteString(c, piece))
			time.Sleep(5 * time.Millisecond)
		}
		return c
	}
}

func TestHeaders(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testHeaders)
}

func testHeaders(t *testing.T) {
	l, send := listen(t)
	for _, tc := range []struct {
		from, header, remote string
		read                 bool // the listener takes the header
	}{
		{proxy, version1, "192.0.2.1:77", true},
		{proxy, version2, "192.0.2.1:77", true},
		{proxy, "PROXY TCP6 2001:db8::1 2001:db8::2 77 7400\r\n", "[2001:db8::1]:77", true},
		{proxy, strings.Replace(version2, "\x00\x0c", "\x01\x0f", 1) + "\x04\x01\x00" + strings.Repeat("x", 256), "192.0.2.1:77", true},
		{proxy, "PROXY UNKNOWN\r\n", proxy, true},
		{proxy, strings.Replace(version2, "\x21", "\x20", 1), proxy, true}, // a health check
		{proxy, "", proxy, false},
		{"10.0.0.2", version1, "10.0.0.2", false},
	} {
		for _, size := range []int{1, 1000} {
			var pieces []string
			for piece := range slices.Chunk([]byte(tc.header+payload), size) {
				pieces = append(pieces, string(piece))
			}
			send(tc.from, pieces...)
			c, want := must(l.Accept()), payload
			if !tc.read {
				want = tc.header + payload
			}
			got := make([]byte, len(want))
			must(io.ReadFull(c, got))
			_, forwarded := Of(Trusted{}.Mark(t.Context(), c.RemoteAddr().String(), c.LocalAddr(), nil))
			if string(got) != want || !strings.HasPrefix(c.RemoteAddr().String(), tc.remote) || forwarded != tc.read {
				t.Errorf("%q from %s, in pieces of %d: %q from %s, forwarded: %v", tc.header, tc.from, size, got, c.RemoteAddr(), forwarded)
			}
		}
	}

	sender := send(proxy, version1)
	c := must(l.Accept())
	time.Sleep(2 * headerTimeout)
	must(io.WriteString(sender, "x"))
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Errorf("the time for the header still applies: %v", err)
	}
}

func TestSlowAndBrokenHeadersDelayNoOne(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSlowAndBrokenHeadersDelayNoOne)
}

func testSlowAndBrokenHeadersDelayNoOne(t *testing.T) {
	l, send := listen(t)
	var bad []net.Conn
	for _, text := range []string{"PROXY TCP4 nonsense\r\n", "PROXY " + strings.Repeat("x", 200), magic2 + "\x21\x11\xff\xff", magic2 + "\x99\x11\x00\x00"} {
		bad = append(bad, send(proxy, text))
	}
	began := time.Now()
	for range 3 { // more than the listener has places
		bad = append(bad, send(proxy), send(proxy, version1[:9]), send(proxy, version2[:20]))
	}
	send(proxy, version1)
	if c := must(l.Accept()); c.RemoteAddr().String() != "192.0.2.1:77" || time.Since(began) > time.Second {
		t.Errorf("after %v, Accept returns the connection of %s", time.Since(began), c.RemoteAddr())
	}
	wantEnded := func(c net.Conn, within time.Duration) {
		t.Helper()
		var timeout net.Error
		_ = c.SetReadDeadline(time.Now().Add(within)) // the read reports a broken connection
		if _, err := c.Read(make([]byte, 1)); err == nil || errors.As(err, &timeout) && timeout.Timeout() {
			t.Errorf("the connection is still open: %v", err)
		}
	}
	for _, c := range bad {
		wantEnded(c, headerTimeout+time.Second)
	}

	silent, unaccepted := send(proxy), send(proxy, version1)
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	wantEnded(silent, time.Second)
	wantEnded(unaccepted, time.Second)
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
}

// Package socket reads past the connection, and must get the bytes that came with the header.
func TestSocketKeepsTheFirstBytes(t *testing.T) {
	t.Parallel()
	l := trust(t, "127.0.0.1").Listen(must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")), 100, slog.New(slog.DiscardHandler))
	defer l.Close()
	sender, want := must(new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())), strings.Repeat(payload, 20)
	must(io.WriteString(sender, version2+want))
	if err := sender.Close(); err != nil {
		t.Fatal(err)
	}
	c := must(l.Accept())
	defer c.Close()
	if got := must(io.ReadAll(socket.New(c))); string(got) != want {
		t.Errorf("%q", got)
	}
}

// recorded is a connection that has sent some bytes.
type recorded struct {
	net.Conn
	io.Reader
}

func (r recorded) Read(p []byte) (int, error) { return r.Reader.Read(p) }
func (recorded) RemoteAddr() net.Addr         { return &net.TCPAddr{} }
func (recorded) LocalAddr() net.Addr          { return &net.TCPAddr{} }

// A connection loses no byte but those of its header.
func FuzzHeader(f *testing.F) {
	for _, seed := range []string{version1 + payload, version2 + payload, payload, "PROX", magic2} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		if c, err := readHeader(recorded{Reader: bytes.NewReader(sent)}); err == nil {
			_, had := c.local.(*arrival)
			if rest := must(io.ReadAll(c)); !bytes.HasSuffix(sent, rest) || had == (len(rest) == len(sent)) {
				t.Errorf("the rest is %q; it had a header: %v", rest, had)
			}
		}
	})
}
