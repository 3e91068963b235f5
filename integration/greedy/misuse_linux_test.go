//go:build integration

package greedy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// misuse is one request, of which a user sends some copies at once.
type misuse struct {
	copies int
	path   string // replaces that of the route
	header [2]string
	body   []byte
	late   bool // it comes after the others, and again after each 503, so it takes the last room

	slowHead bool // the headers never end
	rest     int  // bytes that follow the body, one a second
	quickly  int  // so many of these come at once
	chunked  bool // the headers announce no length

	window     int                              // of a stream; 0: a wide one
	slowSocket bool                             // the client reads 16 KiB a second from its socket
	read       func(context.Context, io.Reader) // reads the answer; nil: drain
}

// streamsOfConnection is how many copies share a connection with HTTP/2.
const streamsOfConnection = 500

// crowd sends misuses until its context ends.
type crowd struct {
	ctx     context.Context
	at      *target
	again   bool // it repeats each request a second after its end, within the rate of -actions
	running sync.WaitGroup

	unsent   atomic.Int64 // misuses of which no copy has left
	progress atomic.Int64 // rises with all that happens, apart from slow bytes and late requests
	outcomes tally

	mu struct {
		sync.Mutex
		next time.Time // when the next request may leave
	}
}

// start lets a user misuse all routes at once.
func (c *crowd) start(k kind, user string, routes []*route) {
	for _, r := range routes {
		for _, version := range r.versions {
			for _, m := range k.misuses(c.at, r, version) {
				own := *r
				own.path = cmp.Or(m.path, r.path)
				c.unsent.Add(1)
				sent := sync.OnceFunc(func() { c.unsent.Add(-1) })
				lines := make([]*line, 1)
				if r.listener == grpcListener {
					lines = make([]*line, 2) // the copies take turns between the transports
				}
				for i := range max(m.copies**times, len(lines)) {
					k := i % len(lines)
					if version == 1 || i/len(lines)%streamsOfConnection == 0 {
						lines[k] = &line{crowd: c, misuse: m, route: &own, user: user, http2: version == 2, lean: k == 1, sent: sent}
					}
					c.running.Go(lines[k].run)
				}
			}
		}
	}
}

// wait waits for the turn of a repeated request. An action is ten calls, or 64 KiB.
func (c *crowd) wait(size int) bool {
	if !c.again {
		return true
	}
	c.mu.Lock()
	delay := max(time.Until(c.mu.next), 0)
	c.mu.next = time.Now().Add(delay + time.Second*time.Duration(1+size*10>>16)/time.Duration(10**actions))
	c.mu.Unlock()
	return pause(c.ctx, delay)
}

// line is a connection, and the copies of a misuse that use it.
type line struct {
	*crowd
	misuse
	route *route
	user  string
	http2 bool
	lean  bool // it asks for the lean transport
	sent  func()

	dialing sync.Mutex
	conn    *http.ClientConn
}

// run sends one copy. It tries until the request has left.
func (l *line) run() {
	if l.late {
		pause(l.ctx, time.Second)
	}
	for {
		var left atomic.Bool
		outcome := l.attempt(func() {
			left.Store(true)
			l.sent()
			l.advance()
		})
		if left.Load() {
			l.outcomes.add(fmt.Sprintf("%s, %s", l.route.listener, l.user), outcome)
			l.advance()
		}
		if left.Load() && !l.again && (!l.late || outcome != "503") || !pause(l.ctx, time.Second) || !l.wait(len(l.body)+l.quickly) {
			return
		}
	}
}

func (l *line) advance() {
	if !l.late {
		l.progress.Add(1)
	}
}

// attempt returns the status of the answer. Without an answer, it returns "ended" or "waiting".
func (l *line) attempt(left func()) string {
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	if l.route.listener == amqpListener {
		if refusal, ok := errors.AsType[closed](l.attemptAMQP(ctx, left)); ok {
			return fmt.Sprint(refusal.code)
		}
	} else if l.slowHead {
		l.sendSlowHead(ctx, left)
	} else if conn, err := l.connect(); err == nil {
		if !l.http2 {
			defer conn.Close()
		}
		if answer, err := conn.RoundTrip(l.prepare(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: left}))); err == nil {
			defer answer.Body.Close()
			defer cancel()
			left()
			if l.read == nil {
				drain(ctx, answer.Body)
			} else {
				l.read(ctx, answer.Body)
			}
			return statusOf(answer)
		}
	}
	if l.ctx.Err() != nil {
		return "waiting"
	}
	return "ended"
}

func (l *line) prepare(ctx context.Context) *http.Request {
	var body io.Reader = bytes.NewReader(l.body)
	if l.rest > 0 || l.route.rpc != nil && l.route.rpc.IsStreamingClient() {
		body = io.MultiReader(body, &trickle{ctx: ctx, line: l})
	}
	request := l.at.request(ctx, l.user, l.route, body)
	if l.rest > 0 && l.route.rpc == nil && !l.chunked {
		request.ContentLength = int64(len(l.body) + l.rest)
	}
	if l.header[0] != "" {
		request.Header.Set(l.header[0], l.header[1])
	}
	if l.route.keyed {
		request.Header.Set("Idempotency-Key", rand.Text())
	}
	return request
}

// trickle is the rest of a body. It never ends.
type trickle struct {
	ctx  context.Context
	line *line
	sent int
}

var blanks = bytes.Repeat([]byte{' '}, 64<<10)

func (t *trickle) Read(b []byte) (int, error) {
	n := 1
	switch {
	case t.line.rest == 0:
		<-t.ctx.Done()
	case t.sent == 0:
		pause(t.ctx, 300*time.Millisecond) // a refusal saves the work of sending
	case t.sent < t.line.quickly:
		n = min(t.line.quickly-t.sent, len(blanks))
		t.line.advance()
	default:
		pause(t.ctx, time.Second)
	}
	n = copy(b, blanks[:n])
	t.sent += n
	return n, t.ctx.Err()
}

func (l *line) sendSlowHead(ctx context.Context, left func()) {
	conn, err := l.dial(ctx, "tcp", l.at.Addresses[l.route.listener])
	if err != nil {
		return
	}
	defer conn.Close()
	var head bytes.Buffer
	_ = l.at.request(ctx, l.user, l.route, nil).Write(&head) // a buffer has no errors
	_, err = fmt.Fprintf(conn, "%sX-Slow: %s", bytes.TrimSuffix(head.Bytes(), []byte("\r\n")), strings.Repeat("a", 12<<10))
	for left(); err == nil && pause(ctx, time.Second); {
		_, err = conn.Write([]byte("a"))
	}
}

// connect returns the connection of the line. It replaces one that has ended.
func (l *line) connect() (_ *http.ClientConn, err error) {
	l.dialing.Lock()
	defer l.dialing.Unlock()
	if l.conn == nil || l.conn.Err() != nil {
		web := transport(l.http2)
		web.DialContext, web.HTTP2 = l.dial, &http.HTTP2Config{MaxReceiveBufferPerStream: l.window}
		l.conn, err = web.NewClientConn(l.ctx, "http", l.at.Addresses[l.route.listener])
	}
	return l.conn, err
}

// dial connects from the user's own loopback address. The end of the crowd closes the socket.
func (l *line) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+slices.Index(everyone, l.user)))}}
	d.Control = func(_, _ string, socket syscall.RawConn) (err error) {
		closed := socket.Control(func(fd uintptr) { err = l.setUpSocket(int(fd)) })
		return cmp.Or(closed, err)
	}
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	_ = conn.(*net.TCPConn).SetLinger(0) // otherwise thousands of ports stay in use for a minute
	context.AfterFunc(l.ctx, func() { conn.Close() })
	if l.lean {
		conn = &markedConn{Conn: conn}
	}
	if l.slowSocket {
		return slowConn{conn, l.ctx}, nil
	}
	return conn, nil
}

// bystandersFiles is how many open files the misuses leave to the bystander, which runs in the same process.
const bystandersFiles = 200

// setUpSocket may refuse a new socket. The kernel gives it the lowest free number, so that number tells how many files are open.
func (l *line) setUpSocket(fd int) error {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	if uint64(fd)+bystandersFiles >= files.Cur {
		return syscall.EMFILE
	}
	if l.slowSocket || l.window > 0 && !l.http2 {
		// With the large segments of loopback, the kernel would take whole answers from the server.
		return cmp.Or(syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400),
			syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10))
	}
	return nil
}

// markedConn adds the mark of the lean transport to the first write of package http, which has the preface and the settings.
type markedConn struct {
	net.Conn
	begun bool
}

func (c *markedConn) Write(b []byte) (int, error) {
	if c.begun || !bytes.HasPrefix(b, []byte(preface)) {
		return c.Conn.Write(b)
	}
	c.begun = true
	_, err := c.Conn.Write(withMark(b))
	return len(b), err
}

type slowConn struct {
	net.Conn
	ctx context.Context
}

func (c slowConn) Read(b []byte) (int, error) {
	pause(c.ctx, 250*time.Millisecond)
	return c.Conn.Read(b[:min(len(b), 4<<10)])
}

// tally counts outcomes in rows.
type tally struct {
	mu   sync.Mutex
	rows map[string]map[string]int
}

func (t *tally) add(row, outcome string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows == nil {
		t.rows = map[string]map[string]int{}
	}
	if t.rows[row] == nil {
		t.rows[row] = map[string]int{}
	}
	t.rows[row][outcome]++
}

func (t *tally) String() (text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, row := range slices.Sorted(maps.Keys(t.rows)) {
		text += "\n" + row + ":"
		for _, outcome := range slices.Sorted(maps.Keys(t.rows[row])) {
			text += fmt.Sprintf("  %d × %s", t.rows[row][outcome], outcome)
		}
	}
	return cmp.Or(text, "none")
}
