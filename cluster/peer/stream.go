package peer

import (
	"context"
	"fmt"
	"net"
	"sync"

	peerpb "github.com/perdure/perdure/api/peer/v1"
)

// DialStream opens a connection to a known server that carries the bytes of another
// protocol. The other server gets it from its Options.OnStream. It ends when either side
// closes it, when the server is no longer known, and when the transport is closed. ctx
// bounds only the time until it stands.
func (t *Transport) DialStream(ctx context.Context, server uint64) (net.Conn, error) {
	p := t.peer(server)
	if p == nil {
		return nil, fmt.Errorf("connect to server %d: %w", server, ErrUnknownPeer)
	}
	life, end := context.WithCancel(p.ctx)
	keep := context.AfterFunc(ctx, end)
	c, err := t.dial(life, p.Address, peerpb.ConnectionKind_CONNECTION_KIND_STREAM, identity{server: p.id, name: p.Name})
	if !keep() && err == nil {
		c.end()
		err = context.Cause(ctx)
	}
	if err != nil {
		end()
		return nil, fmt.Errorf("connect to server %q: %w", p.Name, because(ctx, err))
	}
	return &stream{conn: c, ended: end}, nil
}

// stream is a connection after the handshake, as the user of another protocol sees it.
type stream struct {
	*conn
	once  sync.Once
	ended func()
}

// Read returns what came with the handshake first.
func (s *stream) Read(b []byte) (int, error) { return s.in.r.Read(b) }

// Write implements [net.Conn].
func (s *stream) Write(b []byte) (int, error) { return s.socket.Write(b) }

// Close implements [net.Conn].
func (s *stream) Close() error {
	err := s.Conn.Close()
	s.once.Do(func() {
		s.end()
		s.ended()
	})
	return err
}

// serveStream passes an accepted connection on, and returns when it has ended.
func (p *peer) serveStream(c *conn) error {
	if p.t.opts.OnStream == nil {
		return p.t.sendRefusal(c, refuse(peerpb.Refusal_REFUSAL_KIND, "this server accepts no streams"))
	}
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	c.tie(ctx)
	if err := p.t.sendWelcome(c); err != nil {
		return err
	}
	p.t.opts.OnStream(c.remote.name, &stream{conn: c, ended: cancel})
	<-ctx.Done()
	return nil
}
