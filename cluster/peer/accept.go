package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	peerpb "github.com/perdure/perdure/api/peer/v1"
	"github.com/perdure/perdure/cluster"
)

// accept takes connections until the listener is closed.
func (t *Transport) accept() {
	defer t.wg.Done()
	for {
		nc, err := t.listener.Accept()
		if t.ctx.Err() != nil {
			if err == nil {
				nc.Close()
			}
			return
		}
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				t.log.Error("peer listener is closed; no server can connect to this one", "err", err)
				return
			}
			t.log.Warn("accept peer connection; trying again", "err", err)
			pause(t.ctx, t.opts.Limits.MinBackoff)
			continue
		}
		if !t.connections.take() {
			t.counts.refused.Add(1)
			nc.Close()
			continue
		}
		c := newConn(nc)
		if oldest := t.greetings.add(c); oldest != nil {
			t.counts.refused.Add(1)
			oldest.Close()
		}
		t.wg.Add(1)
		go t.serve(c)
	}
}

// pause waits, but not beyond the end of ctx.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// serve handles an accepted connection until it ends.
func (t *Transport) serve(c *conn) {
	defer t.wg.Done()
	defer t.connections.give()
	defer c.end()
	c.tie(t.ctx)
	kind, p, err := t.greet(c)
	t.greetings.remove(c)
	if err == nil {
		err = t.serveKind(c, kind, p)
	}
	if err == nil || t.ctx.Err() != nil {
		return
	}
	if p == nil {
		p = t.peer(c.remote.server)
	}
	if p != nil {
		p.note(err)
		return
	}
	t.noteStranger(c, err)
}

func (t *Transport) serveKind(c *conn, kind peerpb.ConnectionKind, p *peer) error {
	switch kind {
	case peerpb.ConnectionKind_CONNECTION_KIND_CALL:
		return t.serveCall(c, p)
	case peerpb.ConnectionKind_CONNECTION_KIND_SNAPSHOT:
		return p.receiveSnapshot(c)
	case peerpb.ConnectionKind_CONNECTION_KIND_STREAM:
		return p.serveStream(c)
	case peerpb.ConnectionKind_CONNECTION_KIND_APPEND:
		return p.receive(c, &p.lanes[c.remote.lane].in, p.receiveAppends)
	default:
		return p.receive(c, &p.in, p.receiveControl)
	}
}

// maxTold bounds the list of unknown servers whose failures were logged.
const maxTold = 256

// noteStranger logs why a connection from an unknown server failed, once for each
// name and cause.
func (t *Transport) noteStranger(c *conn, err error) {
	t.counts.countError(err)
	key := fmt.Sprintf("%s %v", c.remote.name, cause(err))
	t.mu.Lock()
	_, again := t.told[key]
	if !again && len(t.told) < maxTold {
		t.told[key] = struct{}{}
	} else {
		again = true
	}
	t.mu.Unlock()
	if !again {
		t.log.Warn("connection from a server that is not known; more of the kind are not logged",
			"from", c.RemoteAddr().String(), "name", c.remote.name, "peer", c.remote.server, "err", err)
	}
}

// receive attaches an accepted line, answers the handshake and serves it.
func (p *peer) receive(c *conn, place **line, serve func(*line) error) error {
	// Before the welcome: a welcomed connection is not refused afterwards.
	l, err := p.attach(c, place)
	if err != nil {
		return p.t.sendRefusal(c, err)
	}
	defer p.detach(l, place)
	c.tie(p.ctx)
	if err := p.t.sendWelcome(c); err != nil {
		return err
	}
	return serve(l)
}

// receiveControl is the accepting side of a control connection.
func (p *peer) receiveControl(l *line) error {
	limits := &p.t.opts.Limits
	for {
		if err := l.reading.renew(limits.Silence, l.SetReadDeadline); err != nil {
			return err
		}
		kind, payload, err := l.in.next(oneOf(frameControl, frameClock), false)
		if err != nil {
			return ended(err, limits.Silence)
		}
		l.heard.Store(int64(p.t.monotonic()))
		if kind == frameControl {
			err = p.deliver(l, controlTraffic, payload, nil)
		} else {
			err = p.hearClock(l.conn, payload)
		}
		if err != nil {
			return err
		}
	}
}

func (p *peer) hearClock(c *conn, payload []byte) error {
	if len(payload) != 8 {
		return fmt.Errorf("%w: clock of %d bytes", ErrCorrupt, len(payload))
	}
	if own := p.t.opts.Realm(); !sameRealm(own, c.remote.realm) { // this server had none at the handshake
		return fmt.Errorf("%w: server %q is of %x, this one of %x", ErrRealm, c.remote.name, c.remote.realm, own)
	}
	p.t.opts.Receiving.Wall(p.id, int64(binary.LittleEndian.Uint64(payload)))
	return writeAll(c, appendFrame(nil, frameEcho, payload), p.t.opts.Limits.Silence)
}

// receiveAppends reads the frames of an append connection. The entries of a frame alias
// its buffer. If a frame has only one message, the receiver of that message may return
// the buffer for reuse.
func (p *peer) receiveAppends(l *line) error {
	defer p.writeAnswers(l)()
	for {
		_, payload, err := l.in.next(oneOf(frameAppend), true)
		if err != nil {
			return ended(err, 0)
		}
		if err := p.deliver(l, appendTraffic, payload[:l.in.covered], payload[l.in.covered:]); err != nil {
			return err
		}
	}
}

// deliver passes on the messages of a frame. The frame's checksum was compared
// already. bodies has the data of entries that carry their own checksums, which
// deliver compares. It drops and counts messages that may not pass. After an error
// the connection must be closed.
func (p *peer) deliver(l *line, kind traffic, payload, bodies []byte) error {
	c, appends := l.conn, kind == appendTraffic
	b, err := p.t.realmOf(payload)
	if err != nil {
		return err
	}
	d := decoder{b: b, bodies: bodies, sums: appends}
	now := time.Now()
	first := true
	for d.end(); d.err == nil && len(d.b) > 0; first = false {
		e, m := d.message(appends)
		if d.end(); d.err != nil {
			break
		}
		if !kind.has(m) || !p.mayPass(c, &e, m) {
			p.t.counts.rejected.Add(1)
			continue
		}
		p.received.Add(1)
		var a cluster.Arrival
		a.Lone = kind != controlTraffic && c.sole(e.Group, now) && len(d.b) == 0 && c.in.r.Buffered() == 0
		if appends {
			p.back.place(e.Group).Store(l.answers)
			if first && len(d.b) == 0 && c.in.lent != nil {
				a.Release = c.in.lent.Release
			}
		}
		p.t.opts.Receiving.Receive(p.id, e, m, a)
		if !p.up.Load() {
			p.late.Store(true)
		}
	}
	return d.err
}

// mayPass fills in the envelope and reports whether the message is acceptable from
// this peer.
func (p *peer) mayPass(c *conn, e *cluster.Envelope, m *pb.Message) bool {
	e.Incarnation = c.remote.incarnation
	return acceptable(*e, m) && p.t.opts.Accept(p.id, *e)
}

// realmOf checks the realm that begins a frame and returns what follows it.
func (t *Transport) realmOf(payload []byte) ([]byte, error) {
	if len(payload) < realmLen {
		return nil, fmt.Errorf("%w: frame of %d bytes has no realm id", ErrCorrupt, len(payload))
	}
	theirs := [16]byte(payload[:realmLen])
	if own := t.opts.Realm(); !sameRealm(own, theirs) {
		return nil, fmt.Errorf("%w: message of realm %x, this one is %x", ErrRealm, theirs, own)
	}
	return payload[realmLen:], nil
}

// timedOut reports whether a read or write waited too long.
func timedOut(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }
