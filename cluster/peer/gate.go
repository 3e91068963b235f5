package peer

import (
	"sync"
	"time"
)

// quickBytes bounds the messages that a sender writes by itself. That takes it a few
// microseconds. Larger ones go to the connection's writer, which may run in parallel.
const quickBytes = 4 << 10

// quickPause is how long a connection must have been idle. Under more traffic the
// writer is better: it collects waiting messages into one frame.
const quickPause = 50 * time.Microsecond

// quickWriter writes as much as a socket takes without waiting. Unless it has sent all, a write of the rest must follow.
// That rest may be empty: TLS takes all, and keeps what the socket has not taken.
type quickWriter func([]byte) (n int, sent bool)

// gate decides who may write to a connection: its writer, or a sender that finds the
// connection idle and has a small message. A sender that writes saves waking the
// writer. It writes only what the connection takes at once; the writer sends the rest
// of the frame before anything else.
type gate struct {
	wake chan struct{} // has a value when something waits for the writer

	mu    sync.Mutex
	freed sync.Cond // busy became false
	open  bool
	busy  bool // the writer or a sender is writing
	wrote time.Time
	quick quickWriter
	rest  []byte // the writer must still send this end of a frame; nil if no frame is incomplete
}

func (g *gate) init() {
	g.wake = make(chan struct{}, 1)
	g.freed.L = &g.mu
}

// idle reports whether a sender may write by itself. The caller holds mu.
func (g *gate) idle() bool {
	return g.quick != nil && !g.busy && g.rest == nil && time.Since(g.wrote) > quickPause
}

// enter waits until the connection is free, and takes it. The caller holds mu.
func (g *gate) enter() {
	for g.busy {
		g.freed.Wait()
	}
	g.busy = true
}

// leave frees the connection that enter took. After an error a frame may be incomplete,
// so nothing may be written after it.
func (g *gate) leave(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err != nil {
		g.quick = nil
	}
	g.busy, g.wrote = false, time.Now()
	g.freed.Signal()
}

// try writes frame as far as the connection takes it without waiting, and reports
// whether it wrote anything. The caller has found the gate idle and made it busy.
// more reports whether messages wait for the writer.
func (g *gate) try(frame []byte, more func() bool) bool {
	n, sent := g.quick(frame)
	g.mu.Lock()
	defer g.mu.Unlock()
	if !sent {
		g.rest = append([]byte{}, frame[n:]...)
	}
	g.busy, g.wrote = false, time.Now()
	g.freed.Signal()
	if g.rest != nil || more() {
		signal(g.wake)
	}
	return n > 0
}

// signal leaves a value in c, which holds one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
