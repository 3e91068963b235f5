package meter

import (
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Limit is how much data a server holds for its clients before it slows them down. It never
	// holds more than twice as much.
	Limit = 128 << 20
	// share is what a connection may hold while all together hold more than the limit: a batch
	// of usual size, and the beginning of the next.
	share = 128 << 10
	// spareSteps divides the limit into the steps by which a connection changes the meter's counter: 16 KiB for Limit.
	spareSteps = 8192
	// largest is more than any request.
	largest = 36 << 20
	// patience is how long a client may keep the server waiting while memory is short.
	patience = time.Second
	// sweepEvery is how often stalled connections are sought while memory is short.
	sweepEvery = 50 * time.Millisecond
)

// Meter counts what a server holds for all its clients.
type Meter struct {
	limit  int64
	logger *slog.Logger
	held   atomic.Int64 // with the spare amounts of the connections
	aside  atomic.Int64 // see CountAside
	calls  shared       // allowance of all connections of users that have used up their own

	strangers strangers
	rooms     rooms
	halted    atomic.Int32  // bodies whose rest waits for memory
	arriving  atomic.Int32  // large requests from relays that wait for memory
	turns     atomic.Uint64 // large deliveries so far
	epoch     time.Time     // of clock

	sweeping atomic.Bool
	sweeps   sync.WaitGroup

	mu struct {
		sync.Mutex
		conns map[*Conn]struct{}
		lines map[*Line]struct{}
		eased chan struct{} // closed and replaced when held falls below a limit
		over  bool          // Close was called
	}
}

// New returns a meter. The limit is in bytes; see [Limit].
func New(limit int64, logger *slog.Logger) *Meter {
	m := &Meter{limit: limit, logger: logger, epoch: time.Now().Add(-time.Hour)}
	m.mu.conns, m.mu.lines, m.mu.eased, m.rooms = map[*Conn]struct{}{}, map[*Line]struct{}{}, make(chan struct{}), m.newRooms()
	return m
}

// Close waits for the meter's goroutine. The connections must be closed already, or be closed
// by others soon.
func (m *Meter) Close() {
	m.mu.Lock()
	m.mu.over = true
	m.mu.Unlock()
	m.sweeps.Wait()
}

// Held returns how much data is held, for users and for strangers.
func (m *Meter) Held() int64 {
	held := m.held.Load()
	for _, c := range m.conns(nil) {
		c.mu.Lock()
		held -= int64(c.spare)
		c.mu.Unlock()
	}
	return max(held, 0) + m.strangers.held.Load() + m.aside.Load()
}

// CountAside adds bytes to Held, or subtracts them. A gateway bounds these itself, so they slow down no other client.
func (m *Meter) CountAside(more int64) { m.aside.Add(more) }

func (m *Meter) hold(n int) {
	now := m.held.Add(int64(n))
	before := now - int64(n)
	if now <= m.limit && before > m.limit || now <= 2*m.limit && before > 2*m.limit {
		m.mu.Lock()
		defer m.mu.Unlock()
		close(m.mu.eased)
		m.mu.eased = make(chan struct{})
	}
	if now > m.limit && before <= m.limit {
		m.sweep() // perhaps nobody waits for room, because all wait for their clients
	}
}

func (m *Meter) leave(c *Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.conns, c)
}

// fits reports whether a connection that holds a number of bytes may hold more.
func (m *Meter) fits(held, most int) bool {
	now := m.held.Load()
	return now <= m.limit || now <= 2*m.limit && held <= most
}

// wait waits until a connection may hold more data. While memory is short, that is only if held
// refers to no more than most. c.mu guards what held refers to.
func (m *Meter) wait(c *Conn, held *int, most int) {
	reads := held == &c.held
	if m.held.Load() > m.limit && reads {
		defer c.readsAgain()
	}
	for m.held.Load() > m.limit {
		m.sweep()
		m.mu.Lock()
		eased := m.mu.eased
		m.mu.Unlock()
		c.mu.Lock()
		if c.gone || m.fits(*held, most) || reads && c.pass > 0 {
			c.mu.Unlock()
			return
		}
		if reads && c.paused.IsZero() {
			c.paused = time.Now()
		}
		less := c.await()
		c.mu.Unlock()
		select {
		case <-eased:
		case <-less:
		case <-c.closed:
		}
		c.awaited()
	}
}

// sweep ends stalled connections on another goroutine until memory is not short any more.
func (m *Meter) sweep() {
	if m.sweeping.Load() {
		return
	}
	short := func() bool { return m.held.Load() > m.limit }
	m.sweepWhile(&m.sweeping, short, func(conns []*Conn) {
		for _, c := range conns { // no client loses its connection to the spare amounts of others
			c.mu.Lock()
			c.setSpare(0)
			c.mu.Unlock()
		}
		m.endInterleaved(conns)
		if short() && !m.relieve(conns, time.Now()) {
			m.advance(conns)
		}
	})
}

// sweepWhile passes all connections to ease again and again, on another goroutine, while memory is
// short. sweeping says whether that goroutine runs.
func (m *Meter) sweepWhile(sweeping *atomic.Bool, short func() bool, ease func([]*Conn)) {
	if !sweeping.CompareAndSwap(false, true) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.over {
		return
	}
	m.sweeps.Go(func() {
		tick := time.NewTicker(sweepEvery)
		defer tick.Stop()
		var conns []*Conn
		for short() && !m.stopped() {
			conns = m.conns(conns)
			ease(conns)
			clear(conns) // they may end meanwhile
			<-tick.C
		}
		sweeping.Store(false)
		if short() {
			m.sweepWhile(sweeping, short, ease) // others may have relied on this goroutine
		}
	})
}

func (m *Meter) stopped() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.over
}

// debtor is a connection or a request that keeps the server waiting.
type debtor struct {
	since time.Time
	held  int
	conn  net.Conn
	end   func()
}

// address returns that of the client. The debtor of a Feed has no connection.
func (d debtor) address() string {
	if d.conn == nil {
		return ""
	}
	return d.conn.RemoteAddr().String()
}

// endOldest ends the debtors that have kept the server waiting longest, until they make up an amount. It returns them.
func endOldest(all []debtor, amount int64) []debtor {
	slices.SortFunc(all, func(a, b debtor) int { return a.since.Compare(b.since) })
	for i, d := range all {
		if amount <= 0 {
			return all[:i]
		}
		amount -= int64(d.held)
		d.end()
	}
	return all
}

// relieve ends the connections and requests whose clients have kept the server waiting longest, until half of
// the limit is free. It reports whether there were any.
func (m *Meter) relieve(conns []*Conn, now time.Time) bool {
	all := m.debtors(nil, false)
	for _, c := range conns {
		if since, held, ok := c.stalled(now.Add(-patience)); ok {
			all = append(all, debtor{since, held, c.Conn, c.disconnect})
		}
	}
	for _, d := range endOldest(all, m.held.Load()-m.limit/2) {
		m.logger.Warn("ended a connection or a request: clients hold too much memory, and this one has not read its answers, "+
			"or not finished its requests, for the longest time",
			"address", d.conn.RemoteAddr().String(), "bytes", d.held, "waited", now.Sub(d.since).Round(time.Millisecond))
	}
	return len(all) > 0
}

// endInterleaved ends the connections that have sent parts of many large requests, while clients hold more than twice the limit.
// Such a client may use up each turn without finishing a request. It never counts as stalled, because it is the server that pauses.
func (m *Meter) endInterleaved(conns []*Conn) {
	for _, c := range conns {
		if m.held.Load() <= 2*m.limit {
			return
		}
		if bytes := c.unfinishedBytes(); bytes >= largest {
			c.disconnect()
			m.logger.Warn("ended a connection: clients hold too much memory, and this one has begun many large requests without finishing them",
				"address", c.Conn.RemoteAddr().String(), "bytes", bytes)
		}
	}
}

// advance lets the connection continue that has waited longest to read the rest of a request.
// Otherwise many clients with large messages would wait for each other. It lets none continue while handlers
// have whole requests of half the limit: these need no reading to go on, and further ones would only pile up.
func (m *Meter) advance(conns []*Conn) {
	var first *Conn
	var since time.Time
	var handled int64
	for _, c := range conns {
		handled += int64(c.handled())
		if at, ok := c.halted(); ok && (first == nil || at.Before(since)) {
			first, since = c, at
		}
	}
	if first != nil && handled <= m.limit/2 {
		first.proceed()
	}
}

// conns returns all connections, in the memory of dst.
func (m *Meter) conns(dst []*Conn) []*Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.AppendSeq(slices.Grow(dst[:0], len(m.mu.conns)), maps.Keys(m.mu.conns))
}
