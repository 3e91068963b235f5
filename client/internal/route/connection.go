package route

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/perdure/perdure/client/internal/clienterr"
)

// spareIdle is how long a further connection stays open without use.
const spareIdle = time.Minute

// connection carries the calls and streams to one server. It is a single gRPC
// connection unless that is full: then it opens another.
type connection struct {
	Address string
	open    opener
	cfg     *Config
	login   Login // of each call and stream
	detour  detour
	// outdated says that the server lacks a promotion that the client knows; see sites.
	outdated atomic.Bool
	capacity atomic.Int32 // of the line that has learned its own last, or 0

	ctx      context.Context // ends with Close
	stop     context.CancelFunc
	loginID  string // see loginHeader
	renewing sync.WaitGroup
	shown    chan struct{} // mu.expires has changed

	suspected atomic.Bool   // the server may refuse the password
	trying    chan struct{} // its one place guards the fields below
	refused   *clienterr.Error
	refusedAt time.Time

	mu struct {
		sync.Mutex
		lines   []*line   // that take new calls
		expires time.Time // of the certificate that their streams depend on; zero before a line has shown one
		closed  bool
	}
}

// line is a gRPC connection and how many calls and streams it carries.
type line struct {
	transport
	calls    int
	capacity atomic.Int32  // the most calls; 0 before it has connected
	renewing bool          // a goroutine renews the token of its streams
	expires  time.Time     // of the certificate that it has shown
	unused   chan struct{} // nil while it takes new calls; closed when the last one has ended
}

// opener is router.newTransport.
type opener func(address string, creds credentials.TransportCredentials, idle time.Duration, streams func(int)) (transport, error)

// newConnection returns a connection that connects when it is used.
func newConnection(address string, cfg *Config, open opener) (*connection, error) {
	c := &connection{
		Address: address, open: open, cfg: cfg, login: cfg.Login, loginID: rand.Text(), trying: make(chan struct{}, 1), shown: make(chan struct{}, 1),
	}
	first, err := c.newLine(0)
	if err != nil {
		return nil, err
	}
	c.ctx, c.stop = context.WithCancel(context.Background())
	c.mu.lines = []*line{first}
	return c, nil
}

// newLine returns a line that connects when it is used. Unless idle is 0, it disconnects after that time without calls.
func (c *connection) newLine(idle time.Duration) (*line, error) {
	l := &line{}
	var shown func(time.Time)
	if c.cfg.renewsCertificate() {
		shown = func(expires time.Time) { c.noteCertificate(l, expires) }
	}
	var err error
	l.transport, err = c.open(c.Address, c.cfg.credentials(shown), idle, func(streams int) { c.noteStreams(l, streams) })
	return l, err
}

// First returns the gRPC connection whose state stands for that of c.
func (c *connection) First() transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.lines[0].transport
}

// await waits until c is connected. It returns false when ctx ends, or when it has seen the given number
// of failed attempts. The last attempt before the call counts.
func (c *connection) await(ctx context.Context, failures int) bool {
	for {
		cc := c.First()
		state := cc.GetState()
		switch state {
		case connectivity.Ready:
			return true
		case connectivity.Idle:
			cc.Connect()
		case connectivity.TransientFailure, connectivity.Shutdown:
			if cc != c.First() {
				continue // one with a renewed certificate has taken its place
			}
			if failures--; failures == 0 || state == connectivity.Shutdown {
				return false
			}
		}
		if !cc.WaitForStateChange(ctx, state) {
			return false
		}
	}
}

// Soon waits a short time for c to connect. It returns false at once if the last attempt failed.
func (c *connection) Soon(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, directTimeout)
	defer cancel()
	return c.await(ctx, 1)
}

// Invoke implements [grpc.ClientConnInterface].
func (c *connection) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, err := c.outgoing(ctx)
	if err != nil {
		return err
	}
	c.awaitCapacity(ctx)
	l, err := c.take()
	if err != nil {
		return err
	}
	return l.Invoke(ctx, method, args, reply, append(opts, c.release(l))...)
}

// NewStream implements [grpc.ClientConnInterface].
func (c *connection) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, err := c.outgoing(ctx)
	if err != nil {
		return nil, err
	}
	c.awaitCapacity(ctx)
	l, err := c.take()
	if err != nil {
		return nil, err
	}
	if c.login.Renews {
		c.keepRenewed(ctx, l)
	}
	return l.NewStream(ctx, desc, method, append(opts, c.release(l))...)
}

// outgoing returns the context of a call with the credentials.
func (c *connection) outgoing(ctx context.Context) (context.Context, error) {
	ctx, err := c.login.Outgoing(ctx)
	if err != nil {
		return nil, err
	}
	ctx = c.identified(ctx)
	return ctx, c.tryPassword(ctx)
}

// identified adds loginHeader to the context of a call, if the credentials may be renewed.
func (c *connection) identified(ctx context.Context) context.Context {
	if c.login.Renews || c.cfg.renewsCertificate() {
		return metadata.AppendToOutgoingContext(ctx, loginHeader, c.loginID)
	}
	return ctx
}

// take returns a line for one more call, the first that has room.
func (c *connection) take() (*line, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.mu.lines {
		if c.hasRoom(l) || c.mu.closed { // gRPC says that it is closed
			l.calls++
			return l, nil
		}
	}
	if len(c.mu.lines) >= maxLines {
		l := slices.MinFunc(c.mu.lines, func(a, b *line) int { return a.calls - b.calls })
		l.calls++
		return l, nil
	}
	l, err := c.newLine(spareIdle)
	if err != nil {
		return nil, err
	}
	l.calls = 1
	c.mu.lines = append(c.mu.lines, l)
	return l, nil
}

// release returns an option for a call or stream. It frees the place on a line when the
// call or stream has ended, or could not begin.
func (c *connection) release(l *line) grpc.CallOption {
	return grpc.OnFinish(func(err error) {
		c.noteRefusal(err)
		c.mu.Lock()
		defer c.mu.Unlock()
		if l.calls--; l.calls == 0 && l.unused != nil {
			close(l.unused)
		}
	})
}

// Close closes all lines.
func (c *connection) Close() error {
	c.mu.Lock()
	c.mu.closed = true
	lines := c.mu.lines
	c.mu.Unlock()
	c.stop()
	c.renewing.Wait()
	var errs []error
	for _, l := range lines {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}
