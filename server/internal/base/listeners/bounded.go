package listeners

import (
	"crypto/tls"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/socket"
)

// maxKeptFiles is the most file descriptors that are reserved for logs, states, other
// servers and operators. If the process may open only a few files, clients get half of
// them.
const maxKeptFiles = 4096

// mostNewcomers bounds the connections without a user for which the users of the same address make room.
const mostNewcomers = 64

// MostConnections returns how many client and operator connections this process accepts.
func MostConnections() (clients, operators int) {
	files, known := OpenFiles()
	if !known {
		files = math.MaxInt32
	}
	return connectionsFor(files)
}

// connectionsFor returns how many client and operator connections a process accepts if
// it may open the given number of files.
func connectionsFor(files uint64) (clients, operators int) {
	kept := min(files/2, maxKeptFiles)
	return int(min(files-kept, math.MaxInt32)), int(max(1, kept/8))
}

// Bounded accepts a limited number of connections, and closes further ones at
// once: a server that runs out of file descriptors cannot write its log. Only if another
// address has more connections, one of those makes room instead, so that one machine cannot
// take all places for long. The users of one address share its places likewise. The listener also tracks
// the connections that are still in their handshake, because gRPC waits for those when
// it stops.
type Bounded struct {
	net.Listener
	most   int
	logger *slog.Logger // of this listener

	mu struct {
		sync.Mutex
		open     int
		full     bool // the limit was reached and logged
		stopping bool
		greeting map[*boundedConn]struct{}            // in their handshake
		from     map[string]map[*boundedConn]struct{} // all, by the address of the client without its port
		of       map[owner]map[*boundedConn]struct{}  // all, by their owner
	}
}

// owner is a user at an address. The user is "" before a login, and in an open realm.
type owner struct{ host, user string }

func addTo[K comparable](sets map[K]map[*boundedConn]struct{}, key K, c *boundedConn) {
	if sets[key] == nil {
		sets[key] = map[*boundedConn]struct{}{}
	}
	sets[key][c] = struct{}{}
}

// removeFrom reports whether c was in the set.
func removeFrom[K comparable](sets map[K]map[*boundedConn]struct{}, key K, c *boundedConn) bool {
	_, found := sets[key][c]
	if delete(sets[key], c); len(sets[key]) == 0 {
		delete(sets, key)
	}
	return found
}

// NewBounded returns a listener that keeps at most so many connections of l.
func NewBounded(l net.Listener, most int, logger *slog.Logger) *Bounded {
	c := &Bounded{Listener: l, most: most, logger: logger}
	c.mu.greeting, c.mu.from = map[*boundedConn]struct{}{}, map[string]map[*boundedConn]struct{}{}
	c.mu.of = map[owner]map[*boundedConn]struct{}{}
	return c
}

// Accept implements [net.Listener].
func (l *Bounded) Accept() (net.Conn, error) { return l.accept(l.Listener) }

// Beside returns a listener for the connections of other. They share the limit of l.
func (l *Bounded) Beside(other net.Listener) net.Listener { return beside{other, l} }

type beside struct {
	net.Listener
	bound *Bounded
}

// Accept implements [net.Listener].
func (b beside) Accept() (net.Conn, error) { return b.bound.accept(b.Listener) }

func (l *Bounded) accept(from net.Listener) (net.Conn, error) {
	for {
		conn, err := from.Accept()
		if err != nil {
			return nil, err
		}
		c, instead := l.admit(conn)
		if instead != nil {
			_ = instead.Close()
		}
		if c != nil {
			return c, nil
		}
		_ = conn.Close() // clients try another server, or this one later
	}
}

// admit counts a connection. If the limit is reached, it returns another connection to close
// instead, or nothing.
func (l *Bounded) admit(conn net.Conn) (c, instead *boundedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.stopping {
		return nil, nil
	}
	c = &boundedConn{Conn: conn, listener: l, owner: owner{host: hostOf(conn)}}
	if l.mu.open >= l.most {
		if !l.mu.full {
			l.mu.full = true
			l.logger.Warn("too many connections: further ones are refused until others end; allow the process more open files "+
				"(ulimit -n, or LimitNOFILE of systemd), and at least 256 KiB of its memory limit for each connection", "most", l.most)
		}
		if instead = l.surplus(c.host); instead == nil {
			return nil, nil
		}
	}
	l.mu.open++
	l.mu.greeting[c] = struct{}{}
	addTo(l.mu.from, c.host, c)
	addTo(l.mu.of, c.owner, c)
	return c, instead
}

// surplus returns a connection of the host that has most, if host will have fewer, and otherwise of host itself. It is of
// the user who has most there. The caller has locked l.mu.
func (l *Bounded) surplus(host string) *boundedConn {
	giver, beyond := host, len(l.mu.from[host])+1
	for other, conns := range l.mu.from {
		if len(conns) > beyond {
			giver, beyond = other, len(conns)
		}
	}
	var most map[*boundedConn]struct{}
	for o, conns := range l.mu.of {
		if o.host == giver && len(conns) > len(most) {
			most = conns
		}
	}
	if newcomers := len(l.mu.of[owner{host: host}]); giver == host && newcomers >= min(len(most)-1, mostNewcomers) {
		return nil
	}
	for c := range most {
		if !c.replaced {
			c.replaced = true
			return c
		}
	}
	return nil
}

// hostOf returns the address of a client without its port.
func hostOf(c net.Conn) string {
	address := c.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// Stop refuses new connections and closes those that are still in their handshake.
func (l *Bounded) Stop() {
	l.mu.Lock()
	l.mu.stopping = true
	greeting := make([]*boundedConn, 0, len(l.mu.greeting))
	for c := range l.mu.greeting {
		greeting = append(greeting, c)
	}
	l.mu.Unlock()
	for _, c := range greeting {
		_ = c.Close() // no client has used it yet
	}
}

// boundedConn is a connection that its listener counts.
type boundedConn struct {
	net.Conn
	listener *Bounded
	owner    // listener.mu guards its user
	once     sync.Once
	replaced bool // it is being closed to make room; guarded by listener.mu
}

// Socket implements [socket.Wrapper].
func (c *boundedConn) Socket() (tcp *net.TCPConn, ahead []byte) { return socket.Of(c.Conn) }

// SetUser says who has logged in on the connection.
func (c *boundedConn) SetUser(user string) {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if user != c.user && removeFrom(l.mu.of, c.owner, c) {
		c.user = user
		addTo(l.mu.of, c.owner, c)
	}
}

// SetDeadline implements [net.Conn]. gRPC sets a deadline for the handshake, and clears
// it when the handshake is over.
func (c *boundedConn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		c.listener.greeted(c)
	}
	return c.Conn.SetDeadline(t)
}

// Close implements [net.Conn].
func (c *boundedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() { c.listener.left(c) })
	return err
}

func (l *Bounded) greeted(c *boundedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.greeting, c)
}

// left frees the place of a connection. The listener logs that it is full again only
// after a tenth of the connections has ended.
func (l *Bounded) left(c *boundedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.greeting, c)
	removeFrom(l.mu.from, c.host, c)
	removeFrom(l.mu.of, c.owner, c)
	l.mu.open--
	if l.mu.open <= l.most-max(1, l.most/10) {
		l.mu.full = false
	}
}

// Count returns the number of open connections, and their limit.
func (l *Bounded) Count() (open, most int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.open, l.most
}

// TLSOf returns the state of a connection that a Bounded has accepted, or nil if it has no TLS.
func TLSOf(conn net.Conn) *tls.ConnectionState {
	either := securedOf(conn)
	if either == nil {
		return nil
	}
	secured, err := either.TLS()
	if err != nil || secured == nil {
		return nil
	}
	state := secured.ConnectionState()
	return &state
}

// Loopback reports whether a host can only be this machine.
func Loopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}
