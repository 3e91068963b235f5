package lean

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/perdure/perdure/internal/socket"
)

// ClientOptions are what a Client needs.
type ClientOptions struct {
	Options
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Credentials make the handshake. They get a *Socket, which reads ahead.
	Credentials credentials.TransportCredentials
	// Connect has the time for one attempt to connect, and the pauses between attempts.
	Connect grpc.ConnectParams
	// MaxSend bounds a message.
	MaxSend int
	// IdleTimeout is how long the client stays connected after its last call; 0: for ever.
	IdleTimeout time.Duration
	// Streams, if set, learns how many streams the server takes: before a connection is ready, and after each change.
	// It must not block, and must not call the client.
	Streams func(most int)
}

// Client makes calls to one address. It implements [grpc.ClientConnInterface], and has the states of a [grpc.ClientConn].
// It connects when it is used. After a failed attempt it tries again by itself, and calls fail at once until an attempt
// succeeds. Its methods may be called concurrently.
type Client struct {
	options            ClientOptions
	address, authority string
	work               sync.WaitGroup // attempts to connect, and connections

	mu struct {
		sync.Mutex // may be locked while the lock of a connection is held
		state      connectivity.State
		changed    chan struct{} // closed and replaced with the state
		conn       *clientConn   // while Ready
		failure    error         // while TransientFailure

		ctx  context.Context // attempts and connections end with it
		stop context.CancelFunc

		calls int       // only with an IdleTimeout
		used  time.Time // when the last one ended
		idle  *time.Timer
	}
}

var errClosed = status.Error(codes.Canceled, "the client is closed")

// NewClient returns a client that is not connected yet.
func NewClient(address string, o ClientOptions) *Client {
	c := &Client{options: o, address: address}
	//lint:ignore SA1019 the credentials of TLS tell the configured name of the server in no other way
	if c.authority = cmp.Or(o.Credentials.Info().ServerName, address); strings.HasPrefix(c.authority, ":") {
		c.authority = "localhost" + c.authority
	}
	c.mu.changed = make(chan struct{})
	c.mu.ctx, c.mu.stop = context.WithCancel(context.Background())
	return c
}

// GetState returns the state.
func (c *Client) GetState() connectivity.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.state
}

// WaitForStateChange waits until the state is another one than from. It returns false if ctx ends before.
func (c *Client) WaitForStateChange(ctx context.Context, from connectivity.State) bool {
	c.mu.Lock()
	state, changed := c.mu.state, c.mu.changed
	c.mu.Unlock()
	if state != from {
		return true
	}
	select {
	case <-changed:
		return true
	case <-ctx.Done():
		return false
	}
}

// Connect begins to connect, if the client is idle.
func (c *Client) Connect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx := c.mu.ctx; c.mu.state == connectivity.Idle {
		c.become(connectivity.Connecting, nil)
		c.work.Go(func() { c.keepTrying(ctx) })
	}
}

// Close ends all calls and connections, and waits for its goroutines, but not for Dial. It returns nil.
func (c *Client) Close() error {
	c.mu.Lock()
	c.become(connectivity.Shutdown, nil)
	if c.mu.stop(); c.mu.idle != nil {
		c.mu.idle.Stop()
	}
	c.mu.Unlock()
	c.work.Wait()
	return nil
}

// become sets the state. The caller has locked c.mu.
func (c *Client) become(state connectivity.State, conn *clientConn) {
	if c.mu.conn = conn; state != c.mu.state {
		close(c.mu.changed)
		c.mu.state, c.mu.changed = state, make(chan struct{})
	}
}

// keepTrying connects, until that succeeds or ctx ends.
func (c *Client) keepTrying(ctx context.Context) {
	backoff := c.options.Connect.Backoff
	for pause := float64(backoff.BaseDelay); ; pause = min(pause*backoff.Multiplier, float64(backoff.MaxDelay)) {
		err := c.try(ctx)
		c.mu.Lock()
		if err == nil || ctx.Err() != nil {
			c.mu.Unlock()
			return
		}
		c.mu.failure = status.Errorf(codes.Unavailable, "cannot connect: %s", status.Convert(err).Message())
		c.become(connectivity.TransientFailure, nil)
		c.mu.Unlock()
		select {
		case <-time.After(time.Duration(pause * (1 + backoff.Jitter*(2*rand.Float64()-1)))):
		case <-ctx.Done():
			return
		}
	}
}

// try makes one attempt. It succeeds when the settings of the server arrive: the connection then calls adopt.
func (c *Client) try(life context.Context) error {
	ctx, cancel := context.WithTimeout(life, c.options.Connect.MinConnectTimeout)
	defer cancel()
	raw, err := c.dial(ctx, life)
	if err != nil {
		return err
	}
	socket.LimitSilence(raw, c.options.PingTimeout)
	below := NewSocket(raw)
	nc, info, err := c.options.Credentials.ClientHandshake(ctx, c.authority, below)
	if err != nil {
		_ = raw.Close() // the handshake may have closed it
		return err
	}
	conn := newClientConn(life, c, nc, below, info)
	c.work.Go(conn.serve)
	return conn.awaitSettings(ctx)
}

// dial returns at the latest when life ends, even if Dial ignores its context.
func (c *Client) dial(ctx, life context.Context) (net.Conn, error) {
	var conn net.Conn
	dialed := make(chan error)
	go func() {
		var err error
		conn, err = c.options.Dial(ctx, c.address)
		select {
		case dialed <- err:
		case <-life.Done():
			if err == nil {
				_ = conn.Close() // the client has sent nothing on it, so an error does not matter
			}
		}
	}()
	select {
	case err := <-dialed:
		return conn, err
	case <-life.Done():
		return nil, errClosed
	}
}

// adopt gives the next calls to a connection.
func (c *Client) adopt(conn *clientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn.life.Err() == nil {
		c.become(connectivity.Ready, conn)
	}
}

// retire gives a connection no more calls.
func (c *Client) retire(conn *clientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.conn == conn {
		c.become(connectivity.Idle, nil)
	}
}

// pick returns the connection for a call. It waits for the first attempt to connect.
func (c *Client) pick(ctx context.Context) (*clientConn, error) {
	for ctx.Err() == nil {
		c.mu.Lock()
		state, conn, failure := c.mu.state, c.mu.conn, c.mu.failure
		c.mu.Unlock()
		switch state {
		case connectivity.Ready:
			return conn, nil
		case connectivity.TransientFailure:
			return nil, failure
		case connectivity.Shutdown:
			return nil, errClosed
		case connectivity.Idle:
			c.Connect()
		default:
			c.WaitForStateChange(ctx, state)
		}
	}
	return nil, status.FromContextError(ctx.Err()).Err()
}

// count says that a call begins, with 1, or has ended, with -1.
func (c *Client) count(n int) {
	timeout := c.options.IdleTimeout
	if timeout == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.calls += n; c.mu.calls > 0 || c.mu.state == connectivity.Shutdown {
		return
	}
	if c.mu.used = time.Now(); c.mu.idle == nil {
		c.mu.idle = time.AfterFunc(timeout, c.rest)
	} else {
		c.mu.idle.Reset(timeout)
	}
}

// rest disconnects a client that has had no calls for its IdleTimeout.
func (c *Client) rest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.calls == 0 && time.Since(c.mu.used) >= c.options.IdleTimeout && c.mu.state != connectivity.Shutdown {
		c.mu.stop()
		c.mu.ctx, c.mu.stop = context.WithCancel(context.Background())
		c.become(connectivity.Idle, nil)
	}
}
