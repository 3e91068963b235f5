package amqp

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/perdure/perdure/gateway/amqp/internal/wire"
	"github.com/perdure/perdure/server/meter"
)

// admission tells the server's meter what a connection holds. It makes the reader wait instead of refusing, as publishers of AMQP expect.
// An idle connection has no place, and neither has one that holds only a few small messages.
type admission struct {
	socket net.Conn
	line   *meter.Line
	party  meter.Party // is set by enter

	mu struct {
		sync.Mutex
		request    *meter.Request // while bytes are more than meter.FreeBytes
		holding    bool           // the reader uses the request without the lock
		bytes      int64          // that the door has read or made room for, and not finished with
		unfinished int64          // of these: they wait for the client, and not for the cluster
		progress   uint64         // calls of release
		fewer      chan struct{}  // closed at the next one, if the reader waits
	}
}

// Interrupt implements [meter.Interrupter]. A frame cannot be given up alone.
func (a *admission) Interrupt(bool) { _ = a.socket.SetDeadline(time.Unix(1, 0)) } // it fails only for a closed socket

// enter makes the connection a user's.
func (a *admission) enter(ctx context.Context, p meter.Party) error {
	a.party = p
	r, err := a.begin(ctx)
	if err != nil {
		return wire.Errorf(wire.ResourceError, "%v", err)
	}
	r.Close()
	return nil
}

func (a *admission) begin(ctx context.Context) (*meter.Request, error) {
	r := new(meter.Request)
	a.line.Begin(r, 0, a)
	if err := r.Enter(ctx, meter.Works, a.party, nil); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// reserve waits for room for n more bytes, which count as unfinished. Only the reader calls it.
func (a *admission) reserve(ctx context.Context, n int64) error {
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
	if a.mu.unfinished+n > maxUnfinished {
		return wire.Errorf(wire.ResourceError, "the connection has more than %d MiB in open transactions and incomplete messages; commit more often",
			maxUnfinished>>20)
	}
	for ctx.Err() == nil && !a.fits(ctx, a.mu.bytes+n) {
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	a.mu.bytes, a.mu.unfinished = a.mu.bytes+n, a.mu.unfinished+n
	return nil
}

// fits asks the meter for so many bytes in all. It releases the lock while it waits.
func (a *admission) fits(ctx context.Context, bytes int64) bool {
	r := a.mu.request
	if bytes <= meter.FreeBytes || r != nil && r.Fits(bytes) {
		return true
	}
	a.mu.holding = true
	a.mu.Unlock()
	var err error
	if r == nil {
		r, err = a.begin(ctx)
	}
	if err == nil {
		err = r.Hold(ctx, bytes)
	}
	if err != nil {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	a.mu.Lock()
	if a.mu.holding, a.mu.request = false, r; err != nil {
		a.count()
	}
	return err == nil
}

// count tells the meter that the connection holds less. The caller holds the lock.
func (a *admission) count() {
	switch r := a.mu.request; {
	case r == nil || a.mu.holding:
	case a.mu.bytes == 0:
		r.Close()
		a.mu.request = nil
	default:
		r.Count(a.mu.bytes)
	}
}

// finish says that n bytes wait for the cluster now. With a negative n, they wait for the client again.
func (a *admission) finish(n int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.unfinished -= n
	a.wake()
}

// release gives back bytes that are finished.
func (a *admission) release(n int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.bytes -= n
	a.count()
	a.wake()
}

func (a *admission) wake() {
	if a.mu.progress++; a.mu.fewer != nil {
		close(a.mu.fewer)
		a.mu.fewer = nil
	}
}

// waiting reports whether something waits for the cluster. progress changes whenever something has moved.
func (a *admission) waiting() (waits bool, progress uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.bytes > a.mu.unfinished || a.mu.holding, a.mu.progress
}

// read reads from the socket. If memory waits for these bytes, the meter may end a client that is slow to send them.
func (a *admission) read(p []byte) (n int, err error) {
	a.mu.Lock()
	r := a.mu.request
	if a.mu.unfinished <= meter.FreeBytes {
		r = nil
	}
	a.mu.Unlock()
	failure := r.Await(len(p), func() error {
		n, err = a.socket.Read(p)
		return err
	})
	a.line.Received(n)
	return n, failure
}

// write writes to the socket. The meter counts large writes, and may end a client that is slow to read them.
func (a *admission) write(frames []byte) error {
	var r *meter.Request
	if len(frames) > meter.FreeBytes {
		r = new(meter.Request)
		a.line.Begin(r, 0, a)
		defer r.Close()
		if r.Enter(context.Background(), meter.Settles, a.party, nil) == nil {
			r.Count(int64(len(frames)))
		}
	}
	_, err := r.Write(a.socket, frames)
	return err
}

// close follows the last use.
func (a *admission) close() {
	if a.mu.request != nil {
		a.mu.request.Close()
	}
	a.line.Close()
}
