package delay

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"
)

// connect returns both ends of a connection through a proxy.
func connect(t testing.TB, roundTrip time.Duration) (p *Proxies, client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p = New(roundTrip)
	t.Cleanup(p.Close)
	address, err := p.Before(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if direct := address == l.Addr().String(); direct != (roundTrip == 0) {
		t.Fatalf("with a round trip of %v, the server at %v has the address %s", roundTrip, l.Addr(), address)
	}
	if client, err = net.Dial("tcp", address); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return p, client, server
}

func echo(c net.Conn) { _, _ = io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c}) }

// ping returns the time until a byte comes back.
func ping(t testing.TB, c net.Conn) time.Duration {
	t.Helper()
	b, began := []byte{1}, time.Now()
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(b); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

// A busy machine can only make the bytes later, so it cannot fail this test.
func TestNeverEarly(t *testing.T) {
	const roundTrip = 10 * time.Millisecond
	_, client, server := connect(t, roundTrip)
	go echo(server)
	for range 3 {
		if took := ping(t, client); took < roundTrip {
			t.Errorf("an answer came after %v", took)
		}
	}
}

func TestBytesArriveBeforeTheEnd(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, time.Millisecond} {
		_, client, server := connect(t, roundTrip)
		sent := make([]byte, 5*readSize)
		_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
		go func() {
			_, _ = client.Write(sent) // the reader notices
			_ = client.Close()
		}()
		if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("round trip %v: %d of %d bytes arrived, or they differ: %v", roundTrip, len(got), len(sent), err)
		}
	}
}

func TestCloseEndsConnections(t *testing.T) {
	p, client, server := connect(t, time.Millisecond)
	p.Close()
	for _, c := range []net.Conn{client, server} {
		if _, err := c.Read([]byte{0}); err == nil {
			t.Error("a connection outlives its proxy")
		}
	}
}

// BenchmarkRoundTrip shows what a proxy really adds on this machine.
func BenchmarkRoundTrip(b *testing.B) {
	for _, roundTrip := range []time.Duration{0, time.Millisecond} {
		b.Run(roundTrip.String(), func(b *testing.B) {
			_, client, server := connect(b, roundTrip)
			go echo(server)
			var times []time.Duration
			for b.Loop() {
				times = append(times, ping(b, client))
			}
			slices.Sort(times)
			b.ReportMetric(float64(times[len(times)/2].Microseconds()), "p50-us")
		})
	}
}
