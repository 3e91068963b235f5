package meter

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Line is a connection of a gateway, in any protocol. Like a [Conn], it is a stranger's until one of its requests gets a
// place. A balancer sends the requests of many callers through one line, so the meter ends single requests. It closes a
// line only if a stranger leaves it idle, or if an ended request stays.
type Line struct {
	meter *Meter
	conn  net.Conn
	known atomic.Bool   // changes under mu
	free  chan struct{} // closed when the line is known, or gone

	mu struct {
		sync.Mutex
		requests []*Request
		held     int           // in the strangers' account for the line itself
		arrived  int           // bytes since it had no request
		since    time.Duration // when the first of them came, or else when the last request ended
		gone     bool
		fewer    sync.Cond // a request waits for its login no longer
		calls    allowance
		due      time.Time // before then, a stranger's line reads no more
	}
}

// Open returns the line of a connection. The gateway closes the line when the connection is closed.
func (m *Meter) Open(conn net.Conn) *Line {
	l := &Line{meter: m, conn: conn, free: make(chan struct{})}
	l.mu.fewer.L = &l.mu
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.lines[l] = struct{}{}
	return l
}

// Close gives back what the line itself holds. Calling it again is harmless.
func (l *Line) Close() {
	l.meter.mu.Lock()
	delete(l.meter.mu.lines, l)
	l.meter.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release()
	l.mu.gone = true
}

// release lets a stranger's line hold nothing, and wait no more. The caller has locked l.mu, and then marks it as known or gone.
func (l *Line) release() {
	if !l.mu.gone && !l.known.Load() {
		close(l.free)
	}
	l.hold(0)
	l.mu.fewer.Broadcast()
}

// hold sets what the line itself holds. The caller has locked l.mu.
func (l *Line) hold(n int) {
	l.meter.holdForStranger(n - l.mu.held)
	l.mu.held = n
}

// Received counts n bytes that the gateway has read. It blocks while too many requests of a stranger's line await their login,
// and while the line has begun more requests than strangers may.
func (l *Line) Received(n int) {
	if n == 0 || l.known.Load() {
		return
	}
	l.mu.Lock()
	due := l.mu.due
	l.mu.Unlock()
	pause(time.Until(due), l.free, nil)
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.mu.gone && !l.known.Load() {
		if !l.crowded(func(r *Request) bool { return !r.stalls() }) {
			if l.mu.arrived == 0 {
				l.mu.since = l.meter.clock()
			}
			l.mu.arrived = min(l.mu.arrived+n, mostAhead)
			l.hold(lineCost + l.mu.arrived)
			return
		}
		l.mu.fewer.Wait()
	}
}

// crowded reports whether the line has too many strangers' requests of some sort. The caller has locked l.mu.
func (l *Line) crowded(sort func(*Request) bool) bool {
	most := fewRequests
	if !l.meter.strangers.short() {
		if most = strangerRequests; l.known.Load() {
			return false
		}
	}
	if len(l.mu.requests) <= most {
		return false
	}
	for _, r := range l.mu.requests {
		if r.strange > 0 && sort(r) {
			most--
		}
	}
	return most < 0
}

// Begin counts a request of which the gateway has the headers, of so many bytes. The caller closes r afterwards.
func (l *Line) Begin(r *Request, headers int, i Interrupter) {
	r.line, r.interrupter, r.headers = l, i, headers
	r.place.request, r.bytes.request = r, r
	l.mu.Lock()
	defer l.mu.Unlock()
	r.at, l.mu.requests = len(l.mu.requests), append(l.mu.requests, r)
	r.holdAsStranger(callCost + headers)
	if !l.known.Load() {
		now := time.Now()
		l.mu.due = now.Add(l.meter.strangers.wait(&l.mu.calls, now))
	}
}

// holdAsStranger sets what a request without a place holds. The caller has locked the line.
func (r *Request) holdAsStranger(n int) {
	r.line.meter.holdForStranger(n - r.strange)
	r.strange = n
	r.placed.Store(n == 0)
}

// admit takes a request, and its line, out of the strangers' account.
func (l *Line) admit(r *Request, user string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.holdAsStranger(0); !l.known.Load() {
		l.release()
		l.known.Store(true)
		tellUser(l.conn, user)
	}
}

// tellUser tells a connection its first user, if its listener gives users a share of the connections.
func tellUser(conn net.Conn, user string) {
	if c, ok := conn.(interface{ SetUser(string) }); ok {
		c.SetUser(user)
	}
}

// expel moves a request that has lost its place to the strangers' account.
func (l *Line) expel(r *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.at >= 0 {
		r.holdAsStranger(callCost + r.headers)
	}
}

// awaits counts n bytes that a stranger must move. If too many strangers keep the line waiting, it ends the first of them.
func (l *Line) awaits(r *Request, n int) {
	var first *Request
	l.mu.Lock()
	r.holdAsStranger(callCost + r.headers + n)
	if l.crowded((*Request).stalls) {
		for _, other := range l.mu.requests {
			if other != r && other.strange > 0 && other.stalls() && (first == nil || other.since.Load() < first.since.Load()) {
				first = other
			}
		}
	}
	l.mu.fewer.Broadcast()
	l.mu.Unlock()
	if first != nil {
		first.end()
	}
}

func (l *Line) remove(r *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.holdAsStranger(0)
	last := len(l.mu.requests) - 1
	l.mu.requests[r.at], l.mu.requests[last].at = l.mu.requests[last], r.at
	r.at, l.mu.requests[last], l.mu.requests = -1, nil, l.mu.requests[:last]
	if last == 0 && l.mu.held > 0 {
		l.mu.arrived, l.mu.since = 0, l.meter.clock()
		l.hold(lineCost)
	}
	l.mu.fewer.Broadcast()
}

func (m *Meter) lines() []*Line {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.mu.lines))
}

// EndWaiting calls the function yield of all requests that have one. It is for a server that stops.
func (m *Meter) EndWaiting(cause error) {
	for _, l := range m.lines() {
		l.mu.Lock()
		for _, r := range l.mu.requests {
			r.yield(cause)
		}
		l.mu.Unlock()
	}
}

// debtors appends what has kept the server waiting for too long on all lines: what holds memory of the strangers, or of the users.
func (m *Meter) debtors(all []debtor, strangers bool) []debtor {
	before := m.clock() - patience
	for _, l := range m.lines() {
		l.mu.Lock()
		if strangers && l.mu.held > 0 && len(l.mu.requests) == 0 && l.mu.since <= before {
			all = append(all, debtor{m.epoch.Add(l.mu.since), l.mu.held, l.conn, l.disconnect})
		}
		for _, r := range l.mu.requests {
			held := r.strange
			if !strangers {
				held = int(r.held.Load() + r.behind.Load())
			}
			if since, ok := r.overdue(before); ok && held > 0 {
				all = append(all, r.debtor(since, held))
			}
		}
		l.mu.Unlock()
	}
	return all
}

func (l *Line) disconnect() {
	_ = l.conn.Close() // the gateway closes it again
	l.Close()
}
