package meter

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const (
	// callCost is about what a call costs before its handler has its request: a stream and a
	// goroutine.
	callCost = 16 << 10
	// messagePrefix is what gRPC puts before each message.
	messagePrefix = 5
)

// Call is one call of a client. A nil Call counts nothing.
type Call struct {
	conn *Conn

	// Guarded by conn.mu.
	in, out flow
	behind  int  // bytes that wait behind the answer that is being sent
	handled int  // bytes of the last received message, which its handler may still use
	read    int  // bytes of answers that were sent
	opened  bool // the handler has the request, or the first message of it
	awaited bool // the handler waits for the client
	kept    bool // the handler keeps the request until the client ends the call
	public  bool // it needs no credentials
	extra   bool // and is not the only such call of its connection
	over    bool
	after   func() // see afterEnd

	sent perdurepb.Counted // of the goroutine that sends
}

// headway is how much of a large message a client must move for each second that it keeps the server waiting. A server that ended
// all clients whose messages take longer than a second would get the same messages again, and finish none of them.
const headway = 2 << 20

// flow is data on its way in one direction.
type flow struct {
	held  int // bytes
	since time.Time
	older int // bytes that are held since then at the longest; the others came later
	moved int // bytes that the client has sent or read since then
}

// progress counts data that the client has sent or read. Each headway lets the wait for the client begin again.
func (f *flow) progress(n int, now time.Time) {
	f.moved += n
	if f.moved >= headway {
		f.since, f.older, f.moved = now, f.held, 0
	}
}

// add counts data that came in.
func (f *flow) add(n int, now time.Time) {
	if f.held == 0 {
		f.since, f.older, f.moved = now, n, 0
	}
	f.held += n
}

// take counts data that left. If all the data has left that was there at f.since, it begins
// again with the data that is there now.
func (f *flow) take(n int, now time.Time) (taken int) {
	taken = min(n, f.held)
	f.held -= taken
	if f.older -= taken; f.older <= 0 {
		f.since, f.older = now, f.held
	}
	return taken
}

type callKey struct{}

// Tap is for [grpc.InTapHandle]. It finds the call that begins.
func (m *Meter) Tap(ctx context.Context, _ *tap.Info) (context.Context, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return ctx, nil
	}
	from, ok := p.Addr.(*address)
	if !ok {
		return ctx, nil
	}
	// gRPC calls Tap on the goroutine that reads the connection, before it reads on.
	return context.WithValue(ctx, callKey{}, from.conn.newest), nil
}

// Of returns the call to which the context of a handler belongs, or nil.
func Of(ctx context.Context) *Call {
	c, _ := ctx.Value(callKey{}).(*Call)
	return c
}

// Disconnect closes the connection of the client.
func (c *Call) Disconnect() {
	if c != nil {
		c.conn.disconnect()
	}
}

func (c *Call) open() {
	if !c.opened && !c.over && !c.extra {
		c.opened = true
		c.conn.hold(-callCost)
	}
}

// Await says that the handler waits for a message. It does not use the previous one any more, or
// has passed it to a part of the server that has bounds of its own.
func (c *Call) Await() {
	if c != nil {
		c.release(true)
	}
}

// Received says that the handler has a message of n bytes, or waits no longer for another reason.
func (c *Call) Received(n int) {
	if c == nil {
		return
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.handled, c.awaited = n+messagePrefix, false
	c.open()
	if n > stride {
		c.conn.pass = 0 // it was for one message, and the next one waits for its turn
	}
}

// Release says that the only request of the call is so small that it is part of what a call costs.
func (c *Call) Release() {
	if c != nil {
		c.release(false)
	}
}

func (c *Call) release(awaited bool) {
	now := time.Now()
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.conn.hold(-c.in.take(c.handled, now))
	c.handled, c.awaited = 0, awaited
}

// Keep says that the handler keeps the request for as long as the client likes. The call then counts as
// one whose client keeps the server waiting.
func (c *Call) Keep() {
	if c == nil {
		return
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.kept = true
}

// Send sends a message.
func (c *Call) Send(stream grpc.ServerStream, m any) error {
	if c == nil {
		return stream.SendMsg(m)
	}
	if c.sent.Count == nil {
		c.sent.Count = c.sends
	}
	c.sent.Message = m
	err := stream.SendMsg(&c.sent)
	c.sent.Message = nil
	return err
}

// Answer returns the answer of a call so that its size is counted.
func (c *Call) Answer(m any) any {
	if c == nil || m == nil {
		return m
	}
	return &perdurepb.Counted{Message: m, Count: c.sends}
}

// sends counts a message of n bytes that gRPC is about to send.
func (c *Call) sends(n int) {
	now := time.Now()
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if !c.over {
		c.out.add(n+messagePrefix, now)
		c.conn.hold(n + messagePrefix)
	}
}

// Behind calls send, which blocks while the client does not read. Until it returns, n more bytes
// count: those that may wait behind the answer meanwhile.
func (c *Call) Behind(n int, send func() error) error {
	if c == nil {
		return send()
	}
	c.waits(n)
	defer c.waits(-n)
	return send()
}

func (c *Call) waits(n int) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if !c.over {
		c.behind += n
		c.conn.hold(n)
	}
}

// Left reports whether everything has left that was sent.
func (c *Call) Left() bool {
	if c == nil {
		return true
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	return c.out.held == 0
}

// AwaitLeft returns when everything has left that was sent. It returns an error if ctx ends before.
func (c *Call) AwaitLeft(ctx context.Context) error {
	if c == nil {
		return nil
	}
	for ctx.Err() == nil {
		c.conn.mu.Lock()
		if c.out.held == 0 {
			c.conn.mu.Unlock()
			return nil
		}
		less := c.conn.await()
		c.conn.mu.Unlock()
		select {
		case <-less:
		case <-ctx.Done():
		}
		c.conn.awaited()
	}
	return context.Cause(ctx)
}

// afterEnd calls f when gRPC keeps nothing of the call any more. A call has one such function.
func (c *Call) afterEnd(f func()) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.after = f
	if c.over || c.conn.gone {
		c.ended()
	}
}

// ended starts the function of afterEnd. The caller has locked conn.mu, which that function must not wait for.
func (c *Call) ended() {
	if c.after != nil {
		go c.after()
		c.after = nil
	}
}

// RoomFor waits until the client has shown that it reads, and until all clients together hold no more than the limit. It reserves nothing: a [Feed]
// does. A client that has read much, and everything, waits only if clients hold twice as much. The consumer learns of a wait for the other clients.
func (c *Call) RoomFor(ctx context.Context, consumer *Consumer) error {
	if c == nil {
		return nil
	}
	if err := c.conn.proof.prove(ctx); err != nil {
		return err
	}
	if c.conn.meter.held.Load() <= c.conn.meter.limit {
		return nil
	}
	c.conn.mu.Lock()
	most := 0
	if c.read < share {
		most = -1 // it may never read
	}
	c.conn.mu.Unlock()
	consumer.wait(true)
	c.conn.meter.wait(c.conn, &c.out.held, most)
	consumer.wait(false)
	return context.Cause(ctx)
}

// unfinished returns since when the server has had a part of a request, and waits for the rest.
func (c *Call) unfinished() (since time.Time, ok bool) {
	partly := c.awaited && c.in.held > 0
	return c.in.since, partly || !c.opened
}

// oldest returns since when the server has held anything for the call, or zero. That only ever
// becomes later.
func (c *Call) oldest() (since time.Time) {
	if !c.opened {
		return c.in.since
	}
	for _, f := range [...]*flow{&c.in, &c.out} {
		if f.held > 0 && (since.IsZero() || f.since.Before(since)) {
			since = f.since
		}
	}
	return since
}

// stalled returns since when the server waits for the client, or false if it does not, or
// holds nothing for it meanwhile. reads says that the server reads what the client sends.
func (c *Call) stalled(reads bool) (since time.Time, ok bool) {
	if reads {
		since, ok = c.unfinished()
	}
	if c.kept && c.in.held > 0 {
		since, ok = c.in.since, true
	}
	if c.out.held > 0 && (!ok || c.out.since.Before(since)) {
		since, ok = c.out.since, true
	}
	return since, ok
}
