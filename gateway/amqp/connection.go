package amqp

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/socket"
	"github.com/perdure/perdure/server/access"
)

var (
	errClosedByClient   = errors.New("the client has closed the connection")
	errMissedHeartbeats = errors.New("the client has missed its heartbeats")
	errNotReading       = errors.New("the client has stopped reading")
)

// connection is a connection of a client. Its reader is the goroutine of serve.
type connection struct {
	gateway       *gateway
	socket        net.Conn
	tcp           *net.TCPConn // below socket, if its bytes pass unchanged
	number        int64
	since         time.Time
	ctx           context.Context // its cause is why the reader must stop
	cancel        context.CancelCauseFunc
	methodsCtx    context.Context // ends when its unfinished methods must have no effect; see cancelPending
	cancelMethods context.CancelCauseFunc
	inputMemory   inputMemory
	sendBacklog   sendBacklog
	out           output
	clients       clients
	order         publishOrder
	paused        pausedOutboxes
	working       sync.WaitGroup // the goroutines of its channels
	subscriptions atomic.Int64   // of all channels
	windows       atomic.Int64   // the sum of their windows
	held          atomic.Int64   // deliveries of all channels whose settlements have not taken effect
	progressed    atomic.Int64   // see noteProgress
	copyBytes     atomic.Int64   // that its publishes hold of the gateway's copyQuota

	// Only the reader uses these.
	in     *bufio.Reader
	method wire.Method

	// The login sets these. Other goroutines read them only after opened or owns is set.
	who                         atomic.Pointer[access.Principal]
	userID                      string // what the property user_id must be
	unserved                    error  // why the server has skipped the login; then connection.open fails
	name, product               string
	notifyCancel, notifyBlocked bool
	channelMax                  uint16
	frameMax                    int
	heartbeat                   time.Duration
	vhost                       *virtualHost

	opened       atomic.Bool
	owns         atomic.Bool // it may have consumers or exclusive queues
	publishes    atomic.Bool // it has published
	blocked      atomic.Bool
	finishing    atomic.Bool
	shuttingDown atomic.Bool   // see beginShutdown
	reads        atomic.Uint64 // odd while the reader waits for the socket
	ending       atomic.Int32  // channels that wait until the socket has their last deliveries
	liveness     liveness
	endpoint     atomic.Pointer[string] // see noteEndpoint

	mu struct {
		sync.Mutex
		channels map[uint16]*channel // only the reader changes it
		ownConns map[net.Conn]bool   // of its own client, which opens a further one for very many calls
	}
}

// liveness has the counters by which tick notices missed heartbeats, a client that does not read, and blocked publishes.
type liveness struct {
	reads, written, progress, sent             uint64
	readIdle, writeIdle, stalled, writeBlocked int // ticks since each has changed
}

func newConnection(g *gateway, socket net.Conn) *connection {
	c := &connection{gateway: g, socket: socket, number: g.numbers.Add(1), since: time.Now()}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.methodsCtx, c.cancelMethods = context.WithCancelCause(context.Background())
	c.inputMemory.c, c.sendBacklog.c, c.inputMemory.line = c, c, g.server.Meter().Open(socket)
	c.out.init(c.sendBacklog.write, c.fail)
	c.in, c.mu.channels, c.mu.ownConns = bufio.NewReaderSize(c.unwrap(), readBuffer), map[uint16]*channel{}, map[net.Conn]bool{}
	return c
}

// unwrap sets c.tcp, and returns the input. The listener may have read its beginning, together with the header of a proxy.
func (c *connection) unwrap() io.Reader {
	var ahead []byte
	c.tcp, ahead = socket.Of(c.socket)
	if len(ahead) == 0 {
		return c
	}
	return io.MultiReader(bytes.NewReader(ahead), c)
}

// Read implements [io.Reader] for the reader's buffer.
func (c *connection) Read(p []byte) (int, error) {
	c.reads.Add(1)
	defer c.reads.Add(1)
	return c.inputMemory.read(p)
}

// fail ends the connection, from any goroutine. The client gets the first reason, if that is a [*wire.Error].
func (c *connection) fail(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.cancel(why)
		_ = c.socket.SetReadDeadline(time.Unix(1, 0))            // both fail only for a closed socket
		_ = c.socket.SetWriteDeadline(time.Now().Add(closeTime)) // so nothing waits for a client that does not read
	}
}

func (c *connection) serve() {
	err := c.begin()
	for err == nil && c.ctx.Err() == nil {
		err = c.readFrame()
	}
	defer c.gateway.channels.Add(-int64(len(c.mu.channels)))
	if c.ctx.Err() == nil && errors.Is(err, errClosedByClient) {
		// The client waits for the answer, and reads meanwhile. If it goes away, its publishes must not wait for ever.
		var watching sync.WaitGroup
		finished := make(chan struct{})
		watching.Go(func() {
			_, _ = io.Copy(io.Discard, c.socket) // it ends with the socket, or with fail
			c.fail(err)
			c.sendBacklog.end()
			select {
			case <-finished:
			case <-time.After(closeTime): // fail allows no later answer, so a client at a cut-off server would wait in vain
				_ = c.socket.Close() // the server closes it again
			}
		})
		c.finish()
		close(finished)
		c.out.end(c.answerToClose())
		c.fail(err)
		watching.Wait()
		c.out.drain()
		c.closeClients()
		return
	}
	c.fail(err)
	c.sendBacklog.end()
	var finishing sync.WaitGroup
	finished := make(chan struct{})
	finishing.Go(func() {
		c.finish()
		close(finished)
		c.closeClients()
	})
	if e, ok := errors.AsType[*wire.Error](context.Cause(c.ctx)); ok {
		select { // a client that connects again at once should find its messages and the names of its queues free
		case <-finished:
		case <-time.After(time.Second):
		}
		c.refuse(e)
	}
	c.out.drain()
	_ = c.socket.Close() // the server closes it again; the cluster may need longer than the client should wait
	finishing.Wait()
}

// answerToClose returns the answer to connection.close, after all channels have ended. It confirms the close only if they have lost no message.
func (c *connection) answerToClose() *wire.Method {
	for _, ch := range c.allChannels() {
		if err := ch.loss(); err != nil {
			e := &wire.Error{Code: wire.ConnectionForced, Text: amqpError(err, 0).Text}
			return e.Close(wire.ConnectionClose)
		}
	}
	return &wire.Method{ID: wire.ConnectionCloseOK}
}

// refuse tells the client why the connection ends, and waits a while for its answer. Closing at once could discard the reason.
func (c *connection) refuse(e *wire.Error) {
	if e.Code != wire.ConnectionForced {
		c.gateway.counts.connectionErrors.Add(1)
		c.logRefusal(e.Cause, e.Error())
	}
	_ = c.socket.SetDeadline(time.Now().Add(closeTime)) // it fails only for a closed socket
	c.out.end(e.Close(wire.ConnectionClose))
	answer := wire.AppendMethod(nil, 0, &wire.Method{ID: wire.ConnectionCloseOK})
	for { // the reader may have stopped within a frame, so it looks for the bytes of the answer
		next, err := c.in.Peek(max(len(answer), c.in.Buffered()))
		if err != nil || bytes.Contains(next, answer) {
			return
		}
		_, _ = c.in.Discard(len(next) - len(answer) + 1) // Peek has the bytes
	}
}

// finish lets the channels carry out what the reader has handed them, closes them, and deletes the connection's exclusive queues.
func (c *connection) finish() {
	c.finishing.Store(true)
	for _, ch := range c.allChannels() {
		if p := ch.incoming; p != nil {
			ch.incoming = nil
			ch.dropKept([]*publish{p})
		}
		ch.submit(command{do: ch.end})
	}
	c.working.Wait()
	if c.owns.Load() {
		owner := c.owner()
		c.tidy(func(t *topology.Topology) []string { return t.Owned(owner) }, func(e *topology.Editor) error { return e.DeleteExclusiveQueues(owner) })
	}
}

// owner returns the connection as the topology names it.
func (c *connection) owner() topology.Owner {
	return topology.Owner{Gateway: c.vhost.host.Self(), Connection: c.number}
}

func (c *connection) allChannels() []*channel {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.mu.channels))
}

// tick does all that depends on time. The gateway calls it from one goroutine, every tickEvery.
func (c *connection) tick(n int) {
	if !c.opened.Load() || c.ctx.Err() != nil {
		return
	}
	c.sendBacklog.tick()
	p := &c.liveness
	same := func(last *uint64, now uint64, ticks *int, counts bool) time.Duration {
		if *ticks++; *last != now || !counts {
			*last, *ticks = now, 0
		}
		return time.Duration(*ticks) * tickEvery
	}
	reads := c.reads.Load()
	if readIdle := same(&p.reads, reads, &p.readIdle, reads%2 == 1); c.heartbeat > 0 && readIdle > 2*c.heartbeat {
		c.fail(errMissedHeartbeats)
	}
	taken, writes := c.sendBacklog.progress()
	// The reader sees no heartbeats while it waits for the output. And a channel that has failed must give its messages back.
	if writeBlocked := same(&p.sent, taken, &p.writeBlocked, writes); c.heartbeat > 0 && writeBlocked > 2*c.heartbeat && c.out.full() ||
		writeBlocked > writeTimeout && (c.ending.Load() > 0 || slices.ContainsFunc(c.allChannels(), (*channel).overdue)) {
		c.fail(errNotReading)
	}
	if time.Duration(p.writeBlocked)*tickEvery > writeTimeout && c.out.full() && c.keepsCopiesFromOthers() { // a publish ends only when its answer has room
		c.fail(errNotReading)
	}
	if writeIdle := same(&p.written, c.out.position(), &p.writeIdle, true); c.owesHeartbeat(writeIdle) {
		c.out.answer(wire.AppendHeartbeat)
		p.written, p.writeIdle = c.out.position(), -1
	}
	waits, progress := c.inputMemory.waiting()
	same(&p.progress, progress, &p.stalled, waits && c.publishes.Load())
	if blocked := p.stalled >= blockedTicks; c.blocked.Swap(blocked) != blocked && c.notifyBlocked {
		m := &wire.Method{ID: wire.ConnectionUnblocked}
		if blocked {
			m.ID, m.Text = wire.ConnectionBlocked, c.whyBlocked()
		}
		c.out.send(0, m)
	}
	if time.Duration(p.stalled)*tickEvery > writeTimeout && slices.ContainsFunc(c.allChannels(), (*channel).overdue) { // its channel cannot tell
		c.fail(wire.Errorf(wire.ConnectionForced, "a delivery has passed its x-consumer-timeout, while the connection's publishes wait"))
	}
	if n%2 == 0 {
		return
	}
	if err := c.permitted(); c.vhost.ctx.Err() != nil {
		c.fail(wire.Errorf(wire.ConnectionForced, "the realm definition no longer has the vhost '%s'", c.vhost.Name))
	} else if err != nil {
		c.fail(err)
	}
	for _, ch := range c.allChannels() {
		ch.tick()
	}
}

// owesHeartbeat reports whether the gateway must send a heartbeat after it has sent nothing for some time. While the reader waits
// for room, only a write shows that a client has died. So a client that may hold messages then gets some without having asked.
func (c *connection) owesHeartbeat(writeIdle time.Duration) bool {
	return c.heartbeat > 0 && writeIdle+tickEvery >= c.heartbeat/2 || writeIdle >= probeEvery && c.subscriptions.Load() > 0 && c.inputMemory.stopsReader()
}
