package meter

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// Many clients whose large messages do not fit together are served one after the other. None is
// disconnected, because it is the server that does not read.
func TestLargeMessagesDoNotBlockEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		const clients, parts = 10, 8
		done := make(chan bool)
		for range clients {
			c, _ := newConn(t, m)
			go func() {
				call := c.handle(1)
				for range 3 { // messages of half the limit
					call.Await()
					for range parts {
						c.data(1, limit/2/parts)
						time.Sleep(time.Millisecond)
					}
					call.Received(limit/2 - messagePrefix)
				}
				call.Await()
				done <- isClosed(c)
			}()
		}
		for range clients {
			if <-done {
				t.Error("a client was disconnected")
			}
		}
		m.has(t, 0)
	})
}

// Handlers keep their messages, as they do without a majority. The server must not read a further one every moment.
func TestLargeMessagesDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, size = Limit / 2, 16 << 20
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		const clients = 20
		stored, done := make(chan struct{}), make(chan struct{})
		for range clients {
			c, _ := newConn(t, m)
			go func() {
				call := c.handle(1)
				call.Await()
				for range 16 {
					c.data(1, size/16)
					time.Sleep(time.Millisecond)
				}
				call.Received(size - messagePrefix)
				<-stored
				call.Await()
				done <- struct{}{}
			}()
		}
		time.Sleep(time.Minute)
		if held := m.Held(); held > 2*limit {
			t.Errorf("the server holds %d MiB", held>>20)
		}
		close(stored)
		for range clients {
			<-done
		}
	})
}

// A client that sends one large message after the other has its turn for one of them.
func TestATurnEndsWithItsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, size = 4 << 20, 6 << 20
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		c, _ := newConn(t, m)
		call := c.handle(1)
		send := func() {
			for range 6 {
				c.data(1, size/6)
			}
		}
		call.Await()
		send()
		call.Received(size - messagePrefix)
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			send()
		}()
		time.Sleep(time.Minute)
		if held := m.Held(); held > size {
			t.Errorf("while the handler has the first message, the server holds %d MiB", held>>20)
		}
		call.Await()
		<-sent
	})
}

// Each message takes three seconds, as on a slow network. All arrive, and not too many at once.
func TestSlowLargeMessagesArrive(t *testing.T) {
	t.Run("on a stream", func(t *testing.T) { sendSlowly(t, (*Call).opens) })
	t.Run("as the only request", func(t *testing.T) { sendSlowly(t, func(*Call) {}) })
}

func sendSlowly(t *testing.T, prepare func(*Call)) {
	synctest.Test(t, func(t *testing.T) {
		const limit, parts, clients = Limit / 2, 15, 40
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		done := make(chan bool)
		for range clients {
			c, _ := newConn(t, m)
			go func() {
				c.receives(frame{kind: frameHeaders, stream: 1})
				call := c.newest
				prepare(call)
				call.Await()
				c.data(1, share+1)
				for i := range parts {
					c.data(1, 1<<20)
					if held := m.Held(); held > 2*limit {
						t.Errorf("the server holds %d MiB", held>>20)
					}
					if i > 3 { // the rest was in the buffers of the network
						time.Sleep(300 * time.Millisecond)
					}
				}
				call.Received(parts<<20 + share + 1 - messagePrefix)
				call.Await()
				done <- isClosed(c)
			}()
		}
		for range clients {
			if <-done {
				t.Error("a client was disconnected")
			}
		}
	})
}

// The meter may look for stalled clients just when a pause ends, before the server has read what the client sent meanwhile.
func TestClientIsNotStalledWhenItsPauseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		c, _ := newConn(t, m)
		c.handle(1).Await()
		c.data(1, share+1)
		busy, _ := newConn(t, m)
		call := busy.handle(1)
		busy.data(1, limit)
		call.Received(limit - messagePrefix)
		time.AfterFunc(time.Minute, call.Await)
		c.data(1, 1) // waits for that
		if _, _, ok := c.stalled(time.Now().Add(-patience)); ok {
			t.Error("the server's pause counts against the client")
		}
		time.Sleep(sweepEvery)
		if _, _, ok := c.stalled(time.Now().Add(-patience)); !ok {
			t.Error("the client sends no more, and does not count as stalled")
		}
	})
}

// Each client sends parts of ever more requests, as fast as the server reads, and finishes none.
func TestInterleavedRequestsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, clients, calls = Limit / 2, 20, 20
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		done := make(chan int64)
		for range clients {
			c, _ := newConn(t, m)
			go func() {
				var peak int64
				for stream := uint32(1); stream <= calls && !isClosed(c); stream++ {
					c.handle(stream).Await()
					for range 4 {
						c.data(stream, 1<<20)
						peak = max(peak, m.Held())
					}
				}
				done <- peak
			}()
		}
		var peak int64
		for range clients {
			peak = max(peak, <-done)
		}
		if peak > 2*limit+2*largest {
			t.Errorf("the server has held %d MiB", peak>>20)
		}
	})
}
