package meter

import (
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

const limit = 1 << 20

// pipe is a connection whose other end reads nothing and sends what the test gives to it.
func newConn(t *testing.T, m *Meter) (c *Conn, client net.Conn) {
	t.Helper()
	client, server := net.Pipe()
	c = m.join(server)
	c.admit()
	c.in.skip = 0
	t.Cleanup(func() {
		_ = c.Close()
		_ = client.Close()
	})
	return c, client
}

// begin begins a call, whose handler has its first message.
func (c *Conn) handle(stream uint32) *Call {
	c.receives(frame{kind: frameHeaders, stream: stream})
	c.newest.opens()
	return c.newest
}

// opens gives the handler a message that takes no room.
func (c *Call) opens() { c.Received(-messagePrefix) }

func (c *Conn) data(stream uint32, n int) {
	c.receives(frame{kind: frameData, stream: stream, length: n})
}

func (m *Meter) has(t *testing.T, want int64) {
	t.Helper()
	if got := m.Held(); got != want {
		t.Errorf("holds %d bytes, want %d", got, want)
	}
}

func isClosed(c *Conn) bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

func TestCounts(t *testing.T) {
	m := New(limit, slog.New(slog.DiscardHandler))
	c, _ := newConn(t, m)
	c.receives(frame{kind: frameHeaders, stream: 1})
	m.has(t, callCost)
	call := c.newest
	call.opens()
	m.has(t, 0)
	c.data(1, 1000)
	c.data(7, 1000) // no call has this number
	m.has(t, 1000)
	call.handled = 600
	m.has(t, 1000) // until the handler asks for the next message
	call.Await()
	m.has(t, 400)
	call.sends(95)
	m.has(t, 500)
	c.sends(frame{kind: frameData, stream: 1, length: 60})
	m.has(t, 440)
	c.sends(frame{kind: frameHeaders, stream: 1}) // not the last ones
	m.has(t, 440)
	c.sends(frame{kind: frameHeaders, stream: 1, flags: endStream})
	m.has(t, 0)
	call.sends(95) // the handler returns late
	m.has(t, 0)

	c.handle(3)
	c.data(3, 5000)
	c.receives(frame{kind: frameReset, stream: 3})
	m.has(t, 0)
	c.handle(5)
	c.data(5, 5000)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	m.has(t, 0)
	m.Close()
}

// While clients hold too much, the connection ends whose client has kept the server waiting
// longest. Others are slowed down at most: those for which the server has work, and those
// that hold little.
func TestStalledClientIsEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		unfinished, _ := newConn(t, m)
		unfinished.handle(1).Await()
		unfinished.data(1, limit/2)
		time.Sleep(time.Minute) // a client may be slow while memory is not short
		late, _ := newConn(t, m)
		late.handle(1).Await()
		late.data(1, 1000)
		busy, _ := newConn(t, m)
		busy.handle(1)
		busy.data(1, 2*limit/3)
		if isClosed(unfinished) {
			t.Fatal("ended while there was room, or only just too little")
		}
		busy.data(1, 10) // waits until there is room
		if !isClosed(unfinished) || isClosed(late) || isClosed(busy) {
			t.Errorf("ended: %v, %v, %v", isClosed(unfinished), isClosed(late), isClosed(busy))
		}
		m.has(t, 1000+2*limit/3+10)
	})
}

// A client that sends faster than the server processes is slowed down, and loses nothing.
func TestFastClientWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		fast, _ := newConn(t, m)
		call := fast.handle(1)
		fast.data(1, limit+1)
		read := make(chan struct{})
		go func() {
			defer close(read)
			fast.data(1, 100)
		}()
		small, _ := newConn(t, m)
		small.handle(1)
		small.data(1, share/2) // holds little, so it does not wait
		time.Sleep(time.Hour)
		select {
		case <-read:
			t.Error("read more than the limit allows")
		default:
		}
		call.Received(limit - messagePrefix)
		call.Await() // the handler has processed it
		<-read
		if isClosed(fast) || isClosed(small) {
			t.Error("ended a connection for which the server had work")
		}
	})
}

// A client that does not read its answers is ended, and one that waits behind it continues.
func TestUnreadAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		deaf, _ := newConn(t, m)
		deaf.handle(1).sends(limit + 1)
		time.Sleep(time.Millisecond)
		reader, _ := newConn(t, m)
		close(reader.proof.given)
		call := reader.handle(1)
		call.sends(share)
		began := time.Now()
		if err := call.RoomFor(t.Context(), &Consumer{}); err != nil {
			t.Fatal(err)
		}
		if !isClosed(deaf) || isClosed(reader) || time.Since(began) > 2*patience {
			t.Errorf("after %v: ended %v, %v", time.Since(began), isClosed(deaf), isClosed(reader))
		}
	})
}

func TestAllowance(t *testing.T) {
	now := time.Now()
	a := &allowance{}
	for i := range ownCalls {
		if d := a.take(now); d != 0 {
			t.Fatalf("call %d waits %v", i, d)
		}
	}
	if d := a.take(now); d != time.Second/ownRate {
		t.Errorf("the next call waits %v", d)
	}
	if d := a.take(now.Add(time.Second / ownRate)); d != 0 {
		t.Errorf("after that time it waits %v", d)
	}
	s := &shared{}
	var waits time.Duration
	for range moreCalls + moreRate {
		waits = s.take(now, moreCalls, moreRate)
	}
	if waits < 990*time.Millisecond || waits > time.Second {
		t.Errorf("the last call waits %v", waits)
	}
}

// The counter that all processors share stays as it is while a connection publishes small messages.
func TestSmallMessagesSpareTheCounter(t *testing.T) {
	m := New(Limit, slog.New(slog.DiscardHandler))
	defer m.Close()
	c, _ := newConn(t, m)
	call := c.handle(1)
	counted := m.held.Load()
	for range 100 {
		for _, step := range []func(){
			func() { c.data(1, 600) }, func() { call.Received(600 - messagePrefix) }, call.Await,
			func() { call.sends(20) }, func() { c.sends(frame{kind: frameData, stream: 1, length: 20 + messagePrefix}) },
		} {
			if step(); m.held.Load() != counted || m.Held() > counted {
				t.Fatalf("the counter has changed from %d to %d, while %d bytes are held", counted, m.held.Load(), m.Held())
			}
		}
	}
	if c.data(1, 1<<20); m.held.Load() < 1<<20 {
		t.Errorf("the counter has only %d bytes", m.held.Load())
	}
	if err := c.Close(); err != nil || m.held.Load() != 0 {
		t.Errorf("the counter keeps %d bytes: %v", m.held.Load(), err)
	}
}

// The spare amounts of idle connections neither end nor stop a client that fits into the limit.
func TestSpareAmountsAreTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(4*callCost, slog.New(slog.DiscardHandler))
		defer m.Close()
		for range 10 {
			idle, _ := newConn(t, m)
			idle.handle(1)
		}
		slow, _ := newConn(t, m)
		slow.handle(1).Await()
		slow.data(1, 4*callCost-10)
		time.Sleep(time.Minute)
		if slow.data(1, 1); isClosed(slow) || m.held.Load() != 4*callCost-9 {
			t.Errorf("the counter has %d bytes; ended: %v", m.held.Load(), isClosed(slow))
		}
	})
}
