package amqp

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/socket"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/meter"
)

// The management API declares, purges, publishes and gets. With code of its own, it would need each rule of the gateway again.
//
// So it is an AMQP client within the process. The invariant: its methods take the same way as those of any other connection.
// For example, a purge over HTTP becomes queue.purge. The gateway checks the permission, and records the caller's address.

// Direct is the gateway as the management API of its server sees it. It offers direct connections, as RabbitMQ does to its plugins.
type Direct struct{ gateway *gateway }

// DirectOf takes a gateway that [Open] has returned.
func DirectOf(g inproc.ConnGateway) Direct { return Direct{g.(*gateway)} }

// Current returns a virtual host whose cache has every change that was confirmed before the call. It checks no permission.
func (d Direct) Current(ctx context.Context, name string) (*vhost.Host, error) {
	v := d.gateway.virtualHost(name)
	if v == nil {
		return nil, wire.Errorf(wire.ConnectionForced, "this server has closed it")
	}
	if err := d.gateway.unfit(v); err != nil {
		return nil, err
	}
	select {
	case <-v.opened:
		return v.host, v.host.Sync(ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// PipeFrame is the frame_max of a [Pipe].
const PipeFrame = maxFrame

// Pipe is the client's end of a connection within the process. The gateway's first frame is its answer to connection.open.
// The gateway admits no memory for what the client sends. The client holds that until Wait returns, and the gateway must not wait for the same room.
type Pipe struct {
	net.Conn
	far   *pipeEnd
	ended chan struct{}
}

// pipeEnd is the gateway's end.
type pipeEnd struct {
	net.Conn
	ctx           context.Context
	who           access.Principal
	userID, vhost string
	failure       atomic.Pointer[error]
}

// Connect opens a connection for a user who has logged in. When ctx ends, the gateway withdraws the methods that it has not carried out.
func (d Direct) Connect(ctx context.Context, who access.Principal, userID, virtualHost string) *Pipe {
	near, far := socket.Pipe()
	p := &Pipe{near, &pipeEnd{Conn: far, ctx: ctx, who: who, userID: userID, vhost: virtualHost}, make(chan struct{})}
	go func() { // Stop waits for Serve
		defer close(p.ended)
		d.gateway.Serve(p.far)
		_ = far.Close() // it cannot fail
	}()
	return p
}

// Wait waits until the gateway has finished with the connection. It follows Close.
func (p *Pipe) Wait() { <-p.ended }

// Failure returns why a method has failed, or nil. It says more than a reply code, for example that the outcome is unknown.
func (p *Pipe) Failure() error {
	if err := p.far.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// RemoteAddr implements [net.Conn].
func (p *pipeEnd) RemoteAddr() net.Addr { return callerAddress(p.who.Address) }

type callerAddress string

// Network implements [net.Addr].
func (callerAddress) Network() string { return "tcp" }

func (a callerAddress) String() string { return string(a) }

// isDirect reports whether the connection is a [Pipe].
func (c *connection) isDirect() bool {
	_, ok := c.socket.(*pipeEnd)
	return ok
}

// noteFailure keeps the first error for [Pipe.Failure].
func (c *connection) noteFailure(err error) {
	if p, ok := c.socket.(*pipeEnd); ok {
		p.failure.CompareAndSwap(nil, new(err))
	}
}

// begin leads a connection of either kind to connection.open-ok.
func (c *connection) begin() error {
	if p, ok := c.socket.(*pipeEnd); ok {
		return c.loginDirect(p)
	}
	name := amqpview.ConnectionName(c.socket.RemoteAddr().String(), c.gateway.server.Name(), c.number)
	detach, err := c.gateway.server.Attach(name, func(string) { c.disconnect("Closed via management plugin") }) // programs compare this text
	if err != nil {
		return err
	}
	context.AfterFunc(c.ctx, detach)
	return c.login()
}

var errRequestEnded = wire.Errorf(wire.ConnectionForced, "the request has ended")

func (c *connection) loginDirect(p *pipeEnd) error {
	var r meter.Request // as in identify
	c.inputMemory.line.Begin(&r, 0, &c.inputMemory)
	defer r.Close()
	c.inputMemory.party.User = p.who.Name
	if err := r.Enter(c.ctx, meter.Delivers, c.inputMemory.party, nil); err != nil {
		return wire.Errorf(wire.ResourceError, "%v", err)
	}
	c.who.Store(&p.who)
	c.userID, c.name, c.channelMax, c.frameMax = p.userID, "amqp-api", 1, PipeFrame
	if err := c.open(&wire.Method{ID: wire.ConnectionOpen, Text: p.vhost}); err != nil {
		return amqpError(err, wire.ConnectionOpen)
	}
	context.AfterFunc(p.ctx, func() { c.cancelPending(errRequestEnded) })
	c.opened.Store(true)
	c.out.send(0, &wire.Method{ID: wire.ConnectionOpenOK})
	return nil
}
