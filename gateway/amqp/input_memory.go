package amqp

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/server/meter"
)

// inputMemory tells the server's meter what a connection has read. It makes the reader wait instead of refusing, as publishers of AMQP expect.
// An idle connection has no place, and neither has one that holds only a few small messages.
type inputMemory struct {
	c     *connection
	line  *meter.Line
	party meter.Party // the login sets it

	mu struct {
		sync.Mutex
		account                  // it has a request while bytes are more than meter.FreeBytes
		holding    chan struct{} // while the reader or a channel uses the request without the lock; closed afterwards
		reading    bool          // the reader waits for the socket
		bytes      int64         // that the gateway has read or made room for, and not finished with
		unfinished int64         // of these: they wait for the client, and not for the cluster
		padding    int64         // of bytes: by how much recycled buffers are larger than their bodies
		progress   uint64        // calls of release
		fewer      chan struct{} // closed at the next one, if the reader waits
	}
}

// account is a request of the meter, or none.
type account struct {
	request *meter.Request
	waits   bool // for the client; the meter may end the connection meanwhile
}

// expect says how many bytes the client has moved, and whether memory waits for it now.
func (s *account) expect(moved int, waits, reading bool) {
	if s.waits {
		s.request.Moved(moved)
	}
	if s.waits = waits && s.request != nil; s.waits {
		s.request.Expect(reading)
	}
}

func (s *account) close() {
	if s.request != nil {
		s.request.Close()
	}
	*s = account{}
}

var errStalled = wire.Errorf(wire.ResourceError, "the server is short of memory, and this connection has kept it waiting longest: "+
	"it leaves a message or a transaction unfinished, or does not read its deliveries")

// Interrupt implements [meter.Interrupter]. A frame cannot be given up alone.
func (a *inputMemory) Interrupt(reading bool) {
	if a.c.fail(errStalled); !reading {
		_ = a.c.socket.Close() // the client would not read the reason; the server closes it again
	}
}

// begin returns a request with a place.
func (a *inputMemory) begin(k meter.Kind) (*meter.Request, error) {
	r := new(meter.Request)
	a.line.Begin(r, 0, a)
	if err := r.Enter(a.c.ctx, k, a.party, nil); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

var errUnfinished = wire.Errorf(wire.ResourceError, "the connection has more than %d MiB in open transactions and incomplete messages; commit more often",
	maxUnfinished>>20)

// keep says that n bytes wait for the client again, and have grown by more. The reader's next frame waits until the meter has room for them.
func (a *inputMemory) keep(n, more int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.bytes, a.mu.unfinished = a.mu.bytes+more, a.mu.unfinished+n+more
	if r := a.mu.request; r != nil && a.mu.holding == nil && a.mu.bytes > r.Held() {
		r.Count(a.mu.bytes)
	}
	a.wake()
	if a.mu.unfinished-a.mu.padding > maxUnfinished {
		return errUnfinished
	}
	return nil
}

// reserve waits for room for n more bytes, which count as unfinished. Only the reader calls it.
func (a *inputMemory) reserve(ctx context.Context, n int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.mu.bytes-a.mu.unfinished > maxAhead && ctx.Err() == nil {
		fewer := make(chan struct{})
		a.mu.fewer = fewer
		a.mu.Unlock()
		select {
		case <-fewer:
		case <-ctx.Done():
		}
		a.mu.Lock()
	}
	if a.mu.unfinished+n-a.mu.padding > maxUnfinished {
		return errUnfinished
	}
	for ctx.Err() == nil && !a.fits(ctx, a.mu.bytes+n, 0) {
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	a.mu.bytes, a.mu.unfinished = a.mu.bytes+n, a.mu.unfinished+n
	return nil
}

// pad changes the padding. That counts for the meter, but not for maxUnfinished, because a client cannot know it.
func (a *inputMemory) pad(n int64) {
	if n == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.padding += n
}

// grow waits for room for n more bytes of a message that the gateway has read, and that has held bytes. It reports false if ctx has ended first.
func (a *inputMemory) grow(ctx context.Context, held, n int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for !a.fits(ctx, a.mu.bytes+n, held) {
		if ctx.Err() != nil {
			return false
		}
	}
	a.mu.bytes += n
	return true
}

var errGaveWay = wire.Errorf(wire.ResourceError, "the server has too little memory for all large transactions and messages that are under way, "+
	"so this connection gives way; what it has not committed is not stored. Connect again, and repeat that")

// fits asks the meter for so many bytes in all. It releases the lock while it waits. own is the part of the finished bytes that waits with the caller.
func (a *inputMemory) fits(ctx context.Context, bytes, own int64) bool {
	r := a.mu.request
	if bytes <= meter.FreeBytes || r != nil && (bytes <= r.Held()+spareBytes || a.mu.holding == nil && r.Fits(bytes)) || a.c.isDirect() {
		return true
	}
	if other := a.mu.holding; other != nil {
		a.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
		}
		a.mu.Lock()
		return false
	}
	a.mu.holding = make(chan struct{})
	a.watch(0) // the client now waits for the server
	hold := (*meter.Request).Hold
	if a.mu.bytes <= a.mu.unfinished+own { // the cluster will free none of them
		hold = (*meter.Request).Extend
	}
	a.mu.Unlock()
	var err error
	if r == nil {
		r, err = a.begin(meter.Works)
	}
	if err == nil {
		err = hold(r, ctx, bytes)
	}
	if errors.Is(err, meter.ErrGaveWay) {
		a.c.fail(errGaveWay)
	}
	if r == nil { // it has no place. A wait for memory takes its time, and continues at once, or the meter would take the connection for running
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	a.mu.Lock()
	close(a.mu.holding)
	a.mu.holding, a.mu.request = nil, r
	a.watch(0)
	if err != nil {
		a.count()
	}
	return err == nil
}

// count tells the meter that the connection holds less. The caller holds the lock.
func (a *inputMemory) count() {
	switch r := a.mu.request; {
	case r == nil || a.mu.holding != nil:
	case a.mu.bytes == 0:
		a.mu.close()
	case a.mu.bytes < r.Held():
		r.Count(a.mu.bytes)
	}
}

// finish says that n bytes wait for the cluster now.
func (a *inputMemory) finish(n int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	behindOthers := a.mu.bytes > a.mu.unfinished
	a.mu.unfinished -= n
	if behindOthers { // this is no progress: a client that keeps publishing is blocked too
		a.watch(0)
		return
	}
	a.wake()
}

// release gives back bytes that are finished.
func (a *inputMemory) release(n int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.bytes -= n
	a.count()
	a.wake()
}

// watch lets the meter end a client that is slow to send what memory waits for. The caller holds the lock.
func (a *inputMemory) watch(moved int) {
	a.mu.expect(moved, a.mu.reading && a.mu.holding == nil && a.mu.unfinished > meter.FreeBytes, true)
}

func (a *inputMemory) wake() {
	a.watch(0)
	if a.mu.progress++; a.mu.fewer != nil {
		close(a.mu.fewer)
		a.mu.fewer = nil
	}
}

// waiting reports whether something waits for the cluster. progress changes whenever something has moved.
func (a *inputMemory) waiting() (waits bool, progress uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.bytes > a.mu.unfinished || a.mu.holding != nil, a.mu.progress
}

// stopsReader reports whether the reader waits for room.
func (a *inputMemory) stopsReader() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.fewer != nil || a.mu.holding != nil
}

// read reads from the socket.
func (a *inputMemory) read(p []byte) (int, error) {
	a.mu.Lock()
	a.mu.reading = true
	a.watch(0)
	a.mu.Unlock()
	n, err := a.c.socket.Read(p)
	a.mu.Lock()
	a.mu.reading = false
	a.watch(n)
	a.mu.Unlock()
	a.line.Received(n)
	return n, err
}

// close follows the last use.
func (a *inputMemory) close() {
	a.c.sendBacklog.close()
	a.mu.close()
	a.line.Close()
}
