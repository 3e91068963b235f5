package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// writeBatch is how many bytes of appends are written at once, about.
const writeBatch = 1 << 20

// gatherSize is how many bytes of appends are written at once where writev is not possible.
const gatherSize = 128 << 10

// serveControl is the dialing side of a control connection: it writes queued messages,
// and the clock, until the connection ends.
func (p *peer) serveControl(c *conn) error {
	// Open the queue before PeerUp is called, and close it before PeerDown.
	p.control.setOpen(true, c.quickWriter())
	l, err := p.attach(c, &p.out)
	if err != nil {
		p.control.setOpen(false, nil)
		return err
	}
	defer p.endAppends()
	defer p.detach(l, &p.out)
	defer p.control.setOpen(false, nil)
	heard := make(chan error, 1)
	go func() {
		heard <- p.hearEchoes(l)
		c.Close() // ends a write that waits
	}()
	err = p.writeControl(l, heard)
	c.Close()
	if err == nil {
		return <-heard
	}
	if first := <-heard; errors.Is(first, ErrSilent) || errors.Is(first, ErrCorrupt) {
		return first
	}
	return err
}

// endAppends ends the dialed append connections. They have no keepalives, so they share the fate of the control connection.
// If a firewall has forgotten them, TCP would repeat their data for a quarter of an hour, while heartbeats keep the leader in office.
func (p *peer) endAppends() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.lanes {
		if l := p.lanes[i].out; l != nil {
			_ = l.SetReadDeadline(time.Now()) // Close may wait with TLS. This fails only if the connection has ended
		}
	}
}

// writeControl returns nil when reading has ended: the reader returns the reason.
func (p *peer) writeControl(l *line, heard chan error) error {
	clock := time.NewTimer(p.t.untilBeat())
	defer clock.Stop()
	if err := p.writeWaiting(l, p.control, true); err != nil {
		return err
	}
	for {
		due := false
		select {
		case err := <-heard:
			heard <- err
			return nil
		case <-clock.C:
			clock.Reset(p.t.untilBeat())
			due = true
		case <-p.control.wake:
		}
		if err := p.writeWaiting(l, p.control, due); err != nil {
			return err
		}
	}
}

// untilBeat returns the time until the next clock frame is due. All servers send theirs
// to all others at the same moments, as far as their clocks agree. So an idle server
// wakes once in a Beat, and not for every frame that it sends or receives.
func (t *Transport) untilBeat() time.Duration {
	beat := t.opts.Limits.Beat
	if t.opts.Beat != nil {
		beat = t.opts.Beat()
	}
	return beat - time.Duration(t.opts.Now().UnixNano())%beat
}

// writeWaiting writes the messages that wait in the queue of a line, and the clock if it is due.
func (p *peer) writeWaiting(l *line, q *controlQueue, clock bool) (err error) {
	c, began := l.conn, p.t.monotonic()
	rest, frame, n := q.take()
	defer func() { q.leave(err) }()
	if rest != nil {
		if err := writeAll(c, rest, p.t.opts.Limits.Stall); err != nil {
			return err
		}
	}
	if n > 0 {
		p.finishControl(frame)
		if err := writeAll(c, frame, p.t.opts.Limits.Stall); err != nil {
			return err
		}
		p.sent.Add(uint64(n))
	}
	if clock {
		return p.writeClock(l, began)
	}
	return nil
}

// finishControl completes a frame of the control queue.
func (p *peer) finishControl(frame []byte) {
	realm := p.t.opts.Realm()
	copy(frame[headerLen:], realm[:])
	finishFrame(frame, frameControl)
}

// sendControl sends a message that is not an append.
func (p *peer) sendControl(e cluster.Envelope, m *pb.Message) bool {
	if accepts(m) && p.up.Load() {
		if q := p.back.of(e.Group, p.t.monotonic()); q != nil && p.sendOn(q, e, m) {
			return true
		}
	}
	ok := p.sendOn(p.control, e, m)
	if !mayBeOvertaken(m) {
		storeMax(&p.back.ahead, int64(p.t.monotonic()))
	}
	return ok
}

// storeMax raises a number that several goroutines raise.
func storeMax(n *atomic.Int64, to int64) {
	for was := n.Load(); was < to && !n.CompareAndSwap(was, to); {
		was = n.Load()
	}
}

// sendOn queues m, or writes it at once where the connection is idle.
func (p *peer) sendOn(q *controlQueue, e cluster.Envelope, m *pb.Message) bool {
	ok, frame, n := q.put(e, m)
	if frame != nil {
		p.finishControl(frame)
		if q.try(frame, q.waiting) {
			p.sent.Add(uint64(n))
		}
	}
	return ok
}

// sendAppend queues m, or writes it at once where the connection is idle and m
// is small.
func (p *peer) sendAppend(e cluster.Envelope, m *pb.Message) bool {
	lane, dial := p.choice.choose(e.Group, p.t.monotonic())
	if dial != 0 && p.join() {
		go p.dialLane(dial)
	}
	q := p.lanes[lane].appends
	ok, frame := q.put(e, m)
	if frame == nil {
		return ok
	}
	frame, x, err := p.beginAppend(frame, e, m)
	if err != nil {
		q.leave(nil)
		return false
	}
	for data, carried := range bodies(m.GetEntries()) {
		frame = append(frame, data...)
		x.add(data, carried)
	}
	x.put(frame, frameAppend)
	q.frame = frame // safe: this sender has the gate
	if q.try(frame, q.waiting) {
		p.sent.Add(1)
	}
	return true
}

// beginAppend appends a frame of one message up to the data of its entries. x describes
// the payload so far. The caller fills in the header.
func (p *peer) beginAppend(dst []byte, e cluster.Envelope, m *pb.Message) (frame []byte, x extent, err error) {
	start := len(dst)
	realm := p.t.opts.Realm()
	dst = append(dst, make([]byte, headerLen)...)
	dst = append(dst, realm[:]...)
	if dst, err = appendHead(dst, e, m, true); err != nil {
		return dst, x, err
	}
	x.add(dst[start+headerLen:], false)
	return dst, x, nil
}

// writeClock writes a clock frame. All messages that were queued before at have been written.
func (p *peer) writeClock(l *line, at time.Duration) error {
	wall := uint64(p.t.opts.Now().UnixNano())
	l.sends(sentClock{wall, at})
	return writeAll(l.conn, appendFrame(nil, frameClock, binary.LittleEndian.AppendUint64(nil, wall)), p.t.opts.Limits.Stall)
}

// hearEchoes reads the echoes of the clock frames until the connection ends or
// is silent for too long.
func (p *peer) hearEchoes(l *line) error {
	silence := p.t.opts.Limits.Silence
	for {
		_, payload, err := l.read(oneOf(frameEcho), false, silence)
		if err != nil {
			return ended(err, silence)
		}
		if len(payload) != 8 {
			return fmt.Errorf("%w: echo of %d bytes", ErrCorrupt, len(payload))
		}
		now := p.t.monotonic()
		l.heard.Store(int64(now))
		if at, ok := l.answered(binary.LittleEndian.Uint64(payload)); ok {
			p.rtt.Store(int64(now - at))
			p.back.heard.Store(int64(now))
			p.back.echoed.Store(int64(at))
			p.t.opts.Receiving.Echo(p.id, p.t.start.Add(at))
		}
	}
}

// ended returns why reading ended.
func ended(err error, silence time.Duration) error {
	switch {
	case timedOut(err):
		return fmt.Errorf("%w for %s", ErrSilent, silence)
	case errors.Is(err, io.EOF):
		return errEnded
	default:
		return err
	}
}

func writeAll(c *conn, b []byte, timeout time.Duration) error {
	if err := c.writing.renew(timeout, c.SetWriteDeadline); err != nil {
		return err
	}
	_, err := c.socket.Write(b)
	return stalled(err)
}

// stalled names a write that waited too long.
func stalled(err error) error {
	if timedOut(err) {
		return fmt.Errorf("%w: the other side does not read", ErrStalled)
	}
	return err
}

// serveAppend is the dialing side of an append connection.
func (p *peer) serveAppend(c *conn, lane int) error {
	q, place := p.lanes[lane].appends, &p.lanes[lane].out
	q.setOpen(true, c.quickWriter())
	l, err := p.attach(c, place)
	if err != nil {
		q.setOpen(false, nil)
		return err
	}
	defer p.detach(l, place)
	defer q.setOpen(false, nil)
	p.choice.opened(lane)
	defer p.choice.closed(lane, false)
	heard := make(chan error, 1)
	go func() {
		heard <- p.hearAnswers(l)
		c.Close()
	}()
	w := newAppendWriter(p, q, c)
	for err == nil {
		select {
		case err = <-heard:
			return err
		case <-q.wake:
			err = w.writeWaiting()
		}
	}
	c.Close()
	if <-heard == nil {
		return nil
	}
	return err
}

// appendWriter writes appends with writev. It builds only the heads, and passes the
// data of entries by reference.
type appendWriter struct {
	p     *peer
	q     *appendQueue
	c     *conn
	heads []byte
	parts [][]byte
	bufs  net.Buffers // a field, so that WriteTo does not allocate it
	// gather collects the parts where writev is not possible, as with TLS: each part would be
	// a record of its own. It is nil for a socket.
	gather *bufio.Writer
}

func newAppendWriter(p *peer, q *appendQueue, c *conn) *appendWriter {
	w := &appendWriter{p: p, q: q, c: c}
	if _, socket := c.Conn.(*net.TCPConn); !socket {
		w.gather = bufio.NewWriterSize(c.Conn, gatherSize)
	}
	return w
}

// writeWaiting writes what waits for the append connection.
func (w *appendWriter) writeWaiting() (err error) {
	rest, items := w.q.take()
	defer func() { w.q.leave(err) }()
	if rest != nil {
		if err := writeAll(w.c, rest, w.p.t.opts.Limits.Stall); err != nil {
			return err
		}
	}
	return w.write(items)
}

// write sends items in batches of about writeBatch bytes.
func (w *appendWriter) write(items []appendItem) error {
	for len(items) > 0 {
		n, size := 0, 0
		w.heads, w.parts = w.heads[:0], w.parts[:0]
		for n < len(items) && size < writeBatch {
			if err := w.add(&items[n]); err != nil {
				return err
			}
			size += items[n].size
			n++
		}
		if err := w.flush(size); err != nil {
			return err
		}
		w.p.sent.Add(uint64(n))
		w.q.written(items[:n])
		items = items[n:]
	}
	return nil
}

// add makes a frame of one message.
func (w *appendWriter) add(it *appendItem) error {
	start := len(w.heads)
	heads, x, err := w.p.beginAppend(w.heads, it.envelope, it.message)
	if err != nil {
		return err
	}
	w.heads = heads
	head := heads[start:len(heads):len(heads)]
	w.parts = append(w.parts, head)
	for data, carried := range bodies(it.message.GetEntries()) {
		if len(data) > 0 {
			x.add(data, carried)
			w.parts = append(w.parts, data)
		}
	}
	x.put(head, frameAppend)
	return nil
}

func (w *appendWriter) flush(size int) error {
	// Allow a second more for each MiB, because one entry may have 32 MiB.
	timeout := w.p.t.opts.Limits.Stall + time.Duration(size>>20)*time.Second
	if err := w.c.writing.renew(timeout, w.c.SetWriteDeadline); err != nil {
		return err
	}
	defer clear(w.parts) // lets go of the entries
	if w.gather != nil {
		for _, part := range w.parts {
			if _, err := w.gather.Write(part); err != nil {
				return stalled(err)
			}
		}
		return stalled(w.gather.Flush())
	}
	w.bufs = w.parts
	_, err := w.bufs.WriteTo(w.c.Conn)
	return stalled(err)
}
