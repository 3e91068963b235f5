package meter

import (
	"sync/atomic"
	"time"
)

// A connection is a stranger's until the server has admitted one of its calls. What such connections
// hold has an account of its own, so that they cannot slow users down.
const (
	// StrangersLimit is how much all strangers together hold before the meter ends their connections.
	StrangersLimit = 16 << 20
	// strangerMost is what a stranger's connection may hold while all together hold less than their
	// limit. It has room for mostPublic calls.
	strangerMost = 2 << 20
	// strangerLeast is what it may always hold. That suffices to show who the client is.
	strangerLeast = 2 * callCost
	// mostPublic bounds the open calls of a connection that need no credentials.
	mostPublic = 64
	// All strangers together may begin strangerCalls calls at once, and then strangerRate a second,
	// in addition to the allowance of each connection.
	strangerCalls, strangerRate = 2_000, 500
)

// strangers is the account of all connections that have no user yet.
type strangers struct {
	held     atomic.Int64
	calls    shared
	sweeping atomic.Bool
}

func (s *strangers) short() bool { return s.held.Load() > StrangersLimit }

// wait counts a call or request of a connection with its own allowance. It returns how long the connection must pause.
func (s *strangers) wait(own *allowance, now time.Time) time.Duration {
	if own.take(now) == 0 {
		return 0
	}
	return s.calls.take(now, strangerCalls, strangerRate)
}

// Admit runs check, which finds out whether the client may use the server. If it returns nil, the
// connection is a user's from then on.
func (c *Call) Admit(check func() error) error {
	if c == nil || c.conn.known.Load() {
		return check()
	}
	c.conn.checks.Add(1)
	defer c.conn.checks.Add(-1)
	err := check()
	if err == nil {
		c.conn.admit()
	}
	return err
}

// SetUser names the user of an admitted call. The first one owns the connection.
func (c *Call) SetUser(user string) {
	if c != nil && !c.conn.known.Load() {
		tellUser(c.conn.raw, user)
	}
}

// admit moves the connection to the account of the users.
func (c *Conn) admit() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known.Load() {
		return
	}
	held := c.held
	c.hold(-held)
	c.known.Store(true)
	c.hold(held)
	close(c.admitted)
}

// Public says that the call needs no credentials. It reports false if the connection has too many
// of these. One such call is part of what a connection costs. Each further one counts as
// unfinished for as long as it is open.
func (c *Call) Public() bool {
	if c == nil {
		return true
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.conn.public == mostPublic {
		return false
	}
	if !c.over {
		c.public, c.extra = true, c.conn.public > 0
		c.conn.public++
	}
	return true
}

func (m *Meter) holdForStranger(n int) {
	if now := m.strangers.held.Add(int64(n)); now > StrangersLimit && now-int64(n) <= StrangersLimit {
		m.sweepWhile(&m.strangers.sweeping, m.strangers.short, m.dismiss)
	}
}

// room waits until the connection may read more.
func (c *Conn) room() {
	for !c.known.Load() {
		c.mu.Lock()
		if c.gone || c.held <= strangerLeast || c.held <= strangerMost && !c.meter.strangers.short() {
			c.mu.Unlock()
			return
		}
		less := c.await()
		c.mu.Unlock()
		again := time.NewTimer(patience) // other strangers may have left by then
		select {
		case <-less:
		case <-again.C:
		case <-c.admitted:
		case <-c.closed:
		}
		again.Stop()
		c.awaited()
	}
	c.meter.wait(c, &c.held, share)
}

// dismiss ends the connections and requests of the strangers that have held memory longest, until half of their
// limit is free. It spares those whose credentials the server is checking.
func (m *Meter) dismiss(conns []*Conn) {
	all := m.debtors(nil, true)
	before := time.Now().Add(-patience)
	for _, c := range conns {
		if c.known.Load() || c.checks.Load() > 0 {
			continue
		}
		if since, held := c.holdsSince(); !since.IsZero() && !since.After(before) {
			all = append(all, debtor{since, held, c.Conn, c.disconnect})
		}
	}
	if ended := endOldest(all, m.strangers.held.Load()-StrangersLimit/2); len(ended) > 0 {
		m.logger.Warn("ended connections or requests: clients that have not shown who they are hold too much memory",
			"connections", len(ended), "address", ended[0].conn.RemoteAddr().String())
	}
}

// holdsSince returns since when the server has held anything for the connection, or zero, and how much it holds.
func (c *Conn) holdsSince() (since time.Time, held int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range c.open {
		if at := call.oldest(); !at.IsZero() && (since.IsZero() || at.Before(since)) {
			since = at
		}
	}
	return since, c.held
}
