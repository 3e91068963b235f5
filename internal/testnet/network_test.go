package testnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// pair is a connection that host a has dialed to host b.
type pair struct {
	*Network
	address string
	a, b    net.Conn
}

func connect(t *testing.T) pair {
	n := New()
	l := must(n.Host("b").Listen("127.0.0.1:0"))
	return pair{n, l.Addr().String(), must(n.Host("a").Dial(t.Context(), l.Addr().String())), must(l.Accept())}
}

// travel returns how long so many bytes take from one end to the other.
func travel(from, to net.Conn, size int) time.Duration {
	began := time.Now()
	go func() { _, _ = from.Write(make([]byte, size)) }() // after an error, the reader fails
	must(io.ReadFull(to, make([]byte, size)))
	return time.Since(began)
}

func wantError(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func read(c net.Conn) error  { _, err := c.Read(make([]byte, 1)); return err }
func write(c net.Conn) error { _, err := c.Write(make([]byte, 1)); return err }

func TestBubbleBeginsToday(t *testing.T) {
	today := time.Now()
	Bubble(t, func(t *testing.T) {
		if now := time.Now(); now.Before(today) {
			t.Errorf("it is %v", now)
		}
		go func() { <-time.After(lastTimers / 2) }() // the bubble must not end in a deadlock
	})
}

func TestBytesArriveInOrderBeforeTheEnd(t *testing.T) {
	test := func(t *testing.T) {
		p, sent := connect(t), make([]byte, 3*Buffer)
		must(rand.NewChaCha8([32]byte{}).Read(sent))
		go func() {
			for rest := sent; len(rest) > 0; {
				rest = rest[must(p.a.Write(rest[:min(len(rest), 1<<rand.IntN(22))])):]
			}
			_ = p.a.Close() // the reader sees it
		}()
		if got := must(io.ReadAll(p.b)); !bytes.Equal(got, sent) {
			t.Errorf("%d bytes have arrived, and differ from the %d", len(got), len(sent))
		}
		if there, back := p.Bytes(OneWay("a", "b")), p.Bytes(OneWay("b", "a")); there != 3*Buffer || back != 0 {
			t.Errorf("counted %d and %d bytes", there, back)
		}
		wantError(t, "a write to a closed end", write(p.b), syscall.EPIPE)
		wantError(t, "a read after Close", read(p.a), net.ErrClosed)
		wantError(t, "a second Close", p.a.Close(), net.ErrClosed)
	}
	t.Run("in a bubble", func(t *testing.T) { Bubble(t, test) })
	t.Run("on the real clock", test)
}

func TestWritesDoNotMix(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		p := connect(t)
		var writers sync.WaitGroup
		for i := range byte(3) {
			writers.Go(func() { must(p.a.Write(bytes.Repeat([]byte{i}, 2*Buffer))) })
		}
		for got := make([]byte, 2*Buffer); p.Bytes(All) < 6*Buffer; {
			if must(io.ReadFull(p.b, got)); bytes.Count(got, got[:1]) != len(got) {
				t.Error("one write has interrupted another")
			}
		}
		writers.Wait()
	})
}

func TestDeadlinesAndTheBuffer(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		p, began := connect(t), time.Now()
		wantError(t, "SetDeadline", p.a.SetDeadline(began.Add(time.Second)), nil)
		n, err := p.a.Write(make([]byte, Buffer+1))
		wantError(t, "a write that nobody reads", err, os.ErrDeadlineExceeded)
		if took := time.Since(began); n != Buffer || took != time.Second {
			t.Errorf("wrote %d bytes in %v", n, took)
		}
		wantError(t, "a late read", read(p.a), os.ErrDeadlineExceeded)

		wantError(t, "SetDeadline", p.a.SetDeadline(time.Time{}), nil)
		time.AfterFunc(time.Second, func() { _ = p.a.SetReadDeadline(began) }) // the read shows it
		wantError(t, "a read whose deadline moves", read(p.a), os.ErrDeadlineExceeded)
		time.AfterFunc(time.Second, func() { _ = p.a.Close() }) // the write shows it
		wantError(t, "a write during Close", write(p.a), net.ErrClosed)
	})
}

func TestSlowLink(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		p := connect(t)
		p.Set(OneWay("a", "b"), Link{Latency: 40 * time.Millisecond, Rate: Buffer})
		if there, back := travel(p.a, p.b, 2*Buffer), travel(p.b, p.a, Buffer); there != 2040*time.Millisecond || back != Latency {
			t.Errorf("%v there, and %v back", there, back)
		}
		began := time.Now()
		if must(p.Host("a").Dial(t.Context(), p.address)); time.Since(began) != 40*time.Millisecond+Latency {
			t.Errorf("a dial takes %v", time.Since(began))
		}
	})
}

func TestCutLink(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		p := connect(t)
		p.Set(OneWay("b", "a"), Link{Cut: true})
		travel(p.b, p.a, 1) // host b has not dialed this connection
		time.AfterFunc(time.Second, func() { p.Set(Around("b"), Link{Cut: true}) })
		wantError(t, "a read that waits", read(p.b), syscall.ECONNRESET)
		_, err := p.Host("later").Dial(t.Context(), p.address)
		wantError(t, "a dial of a new host", err, syscall.ECONNREFUSED)
		must(p.Host("b").Dial(t.Context(), p.address))
		p.Heal()
		wantError(t, "the old connection", write(p.a), syscall.ECONNRESET)
		must(p.Host("a").Dial(t.Context(), p.address))
	})
}

func TestSilentLink(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		p, began := connect(t), time.Now()
		p.Set(Between("a", "b"), Link{Silent: true})
		time.AfterFunc(time.Hour, p.Heal)
		wantError(t, "a write", errors.Join(write(p.a), p.a.Close()), nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := p.Host("a").Dial(ctx, p.address)
		wantError(t, "an impatient dial", err, context.DeadlineExceeded)
		wantError(t, "a write to the end that has closed", write(p.b), nil)
		var waits sync.WaitGroup
		for what, wait := range map[string]func() bool{
			"a dial": func() bool { return must(p.Host("a").Dial(t.Context(), p.address)) != nil },
			"a read": func() bool { return len(must(io.ReadAll(p.b))) == 1 },
		} {
			waits.Go(func() {
				if ok := wait(); !ok || time.Since(began) != time.Hour {
					t.Errorf("%s: %v after %v", what, ok, time.Since(began))
				}
			})
		}
		waits.Wait()
	})
}

func TestAddresses(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		n := New()
		h, free := n.Host("a"), n.FreeAddress()
		_, err := h.Dial(t.Context(), free)
		wantError(t, "a dial without a listener", err, syscall.ECONNREFUSED)
		if other := must(h.Listen("localhost:0")).Addr().String(); other == free {
			t.Errorf("%s is given out twice", free)
		}
		if _, err := h.Dial(t.Context(), "elsewhere.invalid:80"); !errors.As(err, new(*net.DNSError)) {
			t.Errorf("an unknown name: %v", err)
		}

		all := must(h.Listen(":80"))
		_, err = n.Host("b").Listen("127.0.0.1:80")
		wantError(t, "a port in use", err, syscall.EADDRINUSE)
		must(New().Host("a").Listen(":80"))
		near := must(h.From(netip.MustParseAddr("192.0.2.7")).Dial(t.Context(), "192.0.2.1:80"))
		far := must(all.Accept())
		if from := far.RemoteAddr().(*net.TCPAddr); from.IP.String() != "192.0.2.7" || from.String() != near.LocalAddr().String() ||
			far.LocalAddr().String() != "192.0.2.1:80" {
			t.Errorf("from %v to %v", from, far.LocalAddr())
		}

		waiting := must(h.Dial(t.Context(), "localhost:80"))
		wantError(t, "Close", all.Close(), nil)
		wantError(t, "a connection that was not accepted", read(waiting), io.EOF)
		_, err = all.Accept()
		wantError(t, "Accept after Close", err, net.ErrClosed)
		must(h.Listen("127.0.0.1:80"))
	})
}
