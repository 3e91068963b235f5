package amqp

import (
	"net"
	"sync"

	"github.com/perdure/perdure/server/meter"
)

// sendBacklog tells the meter what waits for a connection's socket, in subscriptions and in the output. The server loads messages only
// while their user has room, and ends the connections that have not read for the longest time if that is short.
//
// It estimates the amount as what the connection's own client has received, less what the socket has taken.
type sendBacklog struct {
	c *connection

	mu struct {
		sync.Mutex
		account
		bytes   int64
		recent  int64 // what has arrived since the last tick
		written uint64
		left    int  // bytes of the write that is in progress
		ended   bool // nobody delivers any more
	}
}

// countedConn is the socket of a connection's own client.
type countedConn struct {
	net.Conn
	to *sendBacklog
}

// Read implements [net.Conn].
func (f countedConn) Read(p []byte) (int, error) {
	n, err := f.Conn.Read(p)
	b := f.to
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.recent += int64(n)
	b.mu.bytes += int64(n)
	if b.mu.ended && b.mu.bytes > maxLate+min(b.c.windows.Load(), maxLate) {
		b.c.clients.abort() // it can read no more, so it would try for ever to end its subscriptions in order
		return 0, errUnwritten
	}
	b.count(0)
	return n, err
}

// count tells the meter. Each byte counts twice, because the output may have a copy. The caller holds the lock.
func (b *sendBacklog) count(moved int) {
	held := 2 * int64(b.mu.left)
	if !b.mu.ended { // otherwise its subscriptions might wait for room before they can end
		held = max(held, 2*b.mu.bytes)
	}
	if b.mu.request == nil && held > meter.FreeBytes {
		b.mu.request, _ = b.c.inputMemory.begin(meter.Delivers) // each connection has such a place
	}
	b.mu.request.Count(held)
	b.mu.expect(moved, b.mu.left > 0, false)
}

// write writes to the socket.
func (b *sendBacklog) write(frames []byte, splices []splice) (err error) {
	pieces := appendPieces(make(net.Buffers, 0, 4), frames, splices)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, piece := range pieces {
		b.mu.left += len(piece)
	}
	b.count(0)
	for len(pieces) > 0 && err == nil {
		var n int
		b.mu.Unlock()
		pieces, n, err = b.c.writeSome(pieces)
		b.mu.Lock()
		b.mu.written += uint64(n)
		if len(pieces) == 0 || err != nil {
			most := b.c.windows.Load() + int64(b.c.out.position()-b.mu.written) // so errors of the estimate do not add up
			b.mu.bytes, b.mu.left = min(max(b.mu.bytes-int64(b.mu.left), 0), most), 0
		}
		if b.mu.waits {
			if used, most := b.c.gateway.server.Meter().Bytes(meter.Delivers); used > most {
				n = 0 // all users wait now, so steady reading is not enough
			}
		}
		b.count(n)
	}
	return err
}

// progress returns how many bytes the socket has taken, and whether further ones wait.
func (b *sendBacklog) progress() (taken uint64, writes bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.written, b.mu.left > 0
}

// tick gives back the room of a connection that has nothing to write. Recent messages may still be on their way to the output.
func (b *sendBacklog) tick() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.left == 0 {
		b.mu.bytes = min(b.mu.bytes, b.mu.recent)
		if b.count(0); b.mu.bytes == 0 {
			b.mu.close()
		}
	}
	b.mu.recent = 0
}

// end says that the connection has failed.
func (b *sendBacklog) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.bytes, b.mu.ended = 0, true
	b.count(0)
}

// close follows the last use.
func (b *sendBacklog) close() {
	b.end()
	b.tick()
}
