package delay

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	// Longest is the longest round trip. With more, servers would take each other for dead.
	Longest = 100 * time.Millisecond

	// One direction of a connection holds at most so many reads of so many bytes. Then the
	// sender waits.
	heldReads, readSize = 1024, 64 << 10
)

// Proxies are the proxies before the servers of one cluster. One goroutine uses them.
type Proxies struct {
	oneWay  time.Duration
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// New returns proxies that add a round trip. Close ends them.
func New(roundTrip time.Duration) *Proxies {
	p := &Proxies{oneWay: roundTrip / 2}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Before starts a proxy on loopback, and returns the address at which others reach the
// server through it. Without a round trip it returns the server's own address.
func (p *Proxies) Before(server string) (string, error) {
	if p.oneWay <= 0 {
		return server, nil
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("start a proxy before %s: %w", server, err)
	}
	p.running.Go(func() {
		<-p.ctx.Done()
		_ = l.Close()
	})
	p.running.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() { p.forward(in, server) })
		}
	})
	return l.Addr().String(), nil
}

// Close ends all proxies and their connections, and waits for them. It may be called twice.
func (p *Proxies) Close() {
	p.cancel()
	p.running.Wait()
}

// forward connects in with the server until one of them ends. If the server is down, it
// closes in, so that the caller notices that.
func (p *Proxies) forward(in net.Conn, server string) {
	defer in.Close()
	out, err := new(net.Dialer).DialContext(p.ctx, "tcp", server)
	if err != nil {
		return
	}
	defer out.Close()
	ctx, end := context.WithCancel(p.ctx)
	defer end()
	for _, way := range [][2]net.Conn{{in, out}, {out, in}} {
		held := make(chan read, heldReads)
		p.running.Go(func() { p.hold(ctx, way[0], held) })
		p.running.Go(func() {
			defer end()
			deliver(held, way[1])
		})
	}
	<-ctx.Done()
}

// read is bytes on their way.
type read struct {
	bytes []byte
	due   time.Time
}

// hold reads until the connection ends. It does not wait for earlier bytes to be
// delivered, so delays do not add up.
func (p *Proxies) hold(ctx context.Context, from net.Conn, held chan<- read) {
	defer close(held)
	buffer := make([]byte, readSize)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		select {
		case held <- read{due: time.Now().Add(p.oneWay), bytes: bytes.Clone(buffer[:n])}:
		case <-ctx.Done():
			return
		}
	}
}

// deliver writes each read when it is due, until held is closed or a write fails.
func deliver(held <-chan read, to net.Conn) {
	a := newAlarm()
	defer a.close()
	for r := range held {
		if d := time.Until(r.due); d > 0 {
			a.sleep(d)
		}
		if _, err := to.Write(r.bytes); err != nil {
			return
		}
	}
}
