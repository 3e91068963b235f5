package meter

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Conn is a connection of a client, after the handshake. It follows the frames of HTTP/2.
type Conn struct {
	net.Conn
	raw    net.Conn // as its listener has accepted it
	meter  *Meter
	closed chan struct{}
	once   sync.Once
	proof  proof

	known    atomic.Bool   // the server has admitted a call; changes under mu
	admitted chan struct{} // closed then
	checks   atomic.Int32  // calls whose credentials the server is checking, until then

	// Of the goroutine that reads.
	in     frames
	newest *Call
	last   uint32 // highest number of a stream
	calls  allowance

	out frames // of the goroutine that writes

	mu      sync.Mutex
	open    map[uint32]*Call
	held    int           // bytes, of all calls
	spare   int           // bytes that the meter counts beyond held; see count
	public  int           // open calls that need no credentials
	gone    bool          // nothing counts any more
	paused  time.Time     // since when it does not read, because clients hold too much; or zero
	pass    int           // bytes that it may read all the same
	oldest  time.Time     // nothing that the server holds for a call is older; may be too early
	waiting int           // goroutines that wait for less
	less    chan struct{} // closed and replaced when held falls while goroutines wait
}

// address is the address of a client. It leads gRPC's handlers to the connection.
type address struct {
	net.Addr
	conn *Conn
}

// RemoteAddr implements [net.Conn].
func (c *Conn) RemoteAddr() net.Addr { return &address{c.Conn.RemoteAddr(), c} }

// Read implements [net.Conn]. It never reads beyond a header or payload, so the last header that
// has passed belongs to what gRPC handles next.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), c.in.next())])
	if n > 0 {
		if c.proof.coming {
			c.proof.read(p[:n])
		}
		c.in.pass(p[:n], c.receives)
	}
	return c.unlessClosed(n, err)
}

// unlessClosed returns the result of a read. A closed connection does not return what it has read ahead.
func (c *Conn) unlessClosed(n int, err error) (int, error) {
	select {
	case <-c.closed:
		return 0, net.ErrClosed
	default:
		return n, err
	}
}

// receives handles the header of a received frame. It may wait before gRPC reads the payload.
func (c *Conn) receives(f frame) {
	switch f.kind {
	case frameHeaders:
		if f.stream > c.last {
			c.last = f.stream
			c.begin(f.stream)
		}
	case frameData:
		c.room()
		now := time.Now()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.pass = max(0, c.pass-f.length)
		if call := c.open[f.stream]; call != nil {
			call.in.add(f.length, now)
			call.in.progress(f.length, now)
			c.hold(f.length)
		}
	case frameReset:
		c.end(f.stream)
	case framePing:
		c.proof.coming = f.flags&ack != 0 && f.length == pingLen
	}
}

func (c *Conn) begin(stream uint32) {
	now := time.Now()
	switch {
	case !c.known.Load():
		pause(c.meter.strangers.wait(&c.calls, now), c.admitted, c.closed)
	case c.calls.take(now) > 0:
		pause(c.meter.calls.take(now, moreCalls, moreRate), nil, c.closed)
	}
	c.room()
	c.newest = &Call{conn: c, in: flow{since: now}}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.gone {
		c.open[stream] = c.newest
		c.hold(callCost)
	}
}

// Write implements [net.Conn].
func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.out.pass(p[:n], c.sends)
	if err == nil && !c.proof.sent && c.out.between() { // after the settings, which come first
		c.proof.sent = true
		_, err = c.Conn.Write(c.proof.ping())
	}
	return n, err
}

// sends handles the header of a frame that was sent.
func (c *Conn) sends(f frame) {
	switch {
	case f.kind == frameReset, f.kind == frameHeaders && f.flags&endStream != 0:
		c.end(f.stream)
	case f.kind == frameData:
		now := time.Now()
		c.mu.Lock()
		defer c.mu.Unlock()
		if call := c.open[f.stream]; call != nil {
			n := call.out.take(f.length, now)
			call.out.progress(n, now)
			call.read += n
			c.hold(-n)
		}
	}
}

// end forgets a call: gRPC keeps nothing of it.
func (c *Conn) end(stream uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	call := c.open[stream]
	if call == nil {
		return
	}
	delete(c.open, stream)
	call.over = true
	call.ended()
	if call.public {
		c.public--
	}
	n := call.in.held + call.out.held + call.behind
	if !call.opened {
		n += callCost
	}
	c.hold(-n)
	call.in, call.out, call.behind = flow{}, flow{}, 0
}

// hold counts n more bytes. The caller has locked c.mu.
func (c *Conn) hold(n int) {
	if n == 0 || c.gone {
		return
	}
	c.held += n
	if c.known.Load() {
		c.count(n)
	} else {
		c.meter.holdForStranger(n)
	}
	if n < 0 {
		c.wake()
	}
}

// count passes a change on to the meter's counter, which all processors share. While memory is plentiful, that counter
// includes a spare amount for the connection, within which small changes stay. It never counts less than is held.
// The caller has locked c.mu.
func (c *Conn) count(n int) {
	m, spare := c.meter, c.spare-n
	step := int(m.limit / spareSteps)
	if m.held.Load() > m.limit/2 {
		step = 0
	}
	if c.spare = spare; spare < 0 || spare > 2*step {
		c.setSpare(step)
	}
}

// setSpare changes the spare amount. The caller has locked c.mu.
func (c *Conn) setSpare(n int) {
	c.meter.hold(n - c.spare)
	c.spare = n
}

// await returns a channel that is closed when the connection holds less. The caller has locked c.mu,
// and calls awaited when it waits no more.
func (c *Conn) await() <-chan struct{} {
	if c.less == nil {
		c.less = make(chan struct{})
	}
	c.waiting++
	return c.less
}

func (c *Conn) awaited() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting--
}

// wake lets the waiting goroutines look again. The caller has locked c.mu.
func (c *Conn) wake() {
	if c.waiting > 0 {
		close(c.less)
		c.less = make(chan struct{})
	}
}

// halted returns since when the connection does not read the rest of a request for which a
// handler waits. ok is false if it does, or if there is no such request.
func (c *Conn) halted() (since time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.paused.IsZero() || c.pass > 0 {
		return since, false
	}
	for _, call := range c.open {
		if _, ok := call.unfinished(); ok {
			return c.paused, true
		}
	}
	return since, false
}

// unfinishedBytes returns how much the server has read of requests that are not whole yet.
func (c *Conn) unfinishedBytes() (bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range c.open {
		if _, ok := call.unfinished(); ok {
			bytes += call.in.held
		}
	}
	return bytes
}

// handled returns the bytes of large requests that handlers have, and will give back by themselves.
// A request that the connection is reading in its turn counts with a usual size.
func (c *Conn) handled() (bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	arrives := false
	for _, call := range c.open {
		if call.handled > stride && !call.kept {
			bytes += call.handled
		}
		arrives = arrives || call.awaited && call.in.held > stride
	}
	if arrives && c.pass > 0 {
		bytes += largest / 2
	}
	return bytes
}

// readsAgain ends a pause. That pause does not count against a client which has made headway before it. Any other client
// has only a moment, in which the server reads what waits in the network's buffers. With more time, thousands of half requests would
// each keep their memory for as long.
func (c *Conn) readsAgain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.paused.IsZero() {
		return
	}
	c.paused = time.Time{}
	now := time.Now()
	atLeast := now.Add(sweepEvery/2 - patience)
	for _, call := range c.open {
		since, ok := call.unfinished()
		switch {
		case !ok:
		case call.in.held >= headway:
			call.in.since = now
		case since.Before(atLeast):
			call.in.since = atLeast
		}
	}
}

// proceed lets the connection read a whole message, however much others hold.
func (c *Conn) proceed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pass = largest
	c.wake()
}

// Close implements [net.Conn].
func (c *Conn) Close() error {
	c.once.Do(func() {
		close(c.closed)
		c.meter.leave(c)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.hold(-c.held)
		c.setSpare(0)
		c.gone = true
		for _, call := range c.open {
			call.ended()
		}
	})
	return c.Conn.Close()
}

func (c *Conn) disconnect() {
	_ = c.Close() // gRPC closes it again
}

// stalled returns since when the client has kept the server waiting at the longest, and how much
// the server holds for it. ok is false if that began after a time, or if the server does not wait
// for the client, or holds nothing for it.
func (c *Conn) stalled(before time.Time) (since time.Time, held int, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held <= 0 || !c.known.Load() || c.oldest.After(before) {
		return since, 0, false
	}
	c.oldest = time.Now()
	for _, call := range c.open {
		if at := call.oldest(); !at.IsZero() && at.Before(c.oldest) {
			c.oldest = at
		}
		if at, waits := call.stalled(c.paused.IsZero()); waits && !at.After(before) && (!ok || at.Before(since)) {
			since, ok = at, true
		}
	}
	return since, c.held, ok
}
