package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const (
	// maxFrame is above the largest legal batch with its envelope.
	maxFrame     = 33 << 20
	streamWindow = 4 << 20
	connWindow   = 16 << 20
)

// reach waits until some server is connected.
func (c *Client) reach(parent context.Context) error {
	ctx, cancel := context.WithTimeout(parent, c.cfg.connectTimeout)
	defer cancel()
	reached := make(chan string, len(c.servers)) // one each, so that none blocks
	var wait sync.WaitGroup
	for _, address := range c.servers {
		cc, err := c.conn(address)
		if err != nil {
			return err
		}
		wait.Go(func() {
			if ready(ctx, cc.first()) {
				reached <- address
			}
		})
	}
	defer wait.Wait()
	defer cancel()
	early := time.NewTimer(explainAfter)
	defer early.Stop()
	for {
		select {
		case address := <-reached:
			c.prefer(address)
			c.lookAround(parent, address)
			return nil
		case <-early.C:
			if why, all := c.explainTLS(parent); all {
				return c.unreached(why, ErrTLS)
			}
		case <-ctx.Done():
			cause := ErrTimeout
			if parent.Err() != nil {
				cause = parent.Err()
			}
			if why, _ := c.explainTLS(parent); why != nil && !errors.Is(parent.Err(), context.Canceled) {
				return c.unreached(why, errors.Join(cause, ErrTLS))
			}
			return c.unreached(nil, cause)
		}
	}
}

// unreached returns the error of a client that no server has answered.
func (c *Client) unreached(why, cause error) error {
	text := c.whyNot(c.servers...)
	if why != nil {
		text = ": " + why.Error()
	}
	err := refusal(ErrUnavailable, cause, "none of %s answered%s", strings.Join(c.servers, ", "), text)
	err.Retryable = true
	return err
}

// conn returns the connection to a server, which connects when it is used.
func (c *Client) conn(address string) (*connection, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.conns == nil {
		return nil, ErrClosed
	}
	if cc := c.mu.conns[address]; cc != nil {
		return cc, nil
	}
	if err := c.cfg.mayLogIn(address); err != nil {
		return nil, err
	}
	cc, err := newConnection(address, &c.cfg, func(more ...grpc.DialOption) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///"+address, append(c.dialOptions(), more...)...)
	})
	if err != nil {
		return nil, fmt.Errorf("client: address %q: %w", address, err)
	}
	c.mu.conns[address] = cc
	return cc, nil
}

func (c *Client) dialOptions() []grpc.DialOption {
	opts := []grpc.DialOption{
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(), // a stream is resumed above it, batches are not kept twice
		grpc.WithIdleTimeout(0),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithReadBufferSize(64 << 10),
		grpc.WithWriteBufferSize(128 << 10), // a batch of usual size in one system call
		experimental.WithBufferPool(perdurepb.Pool()),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true,
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: firstPause, Multiplier: pauseGrowth, Jitter: 0.3, MaxDelay: longestPause},
			MinConnectTimeout: openTimeout,
		}),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(perdurepb.Codec()),
			grpc.MaxCallRecvMsgSize(maxFrame),
			grpc.MaxCallSendMsgSize(maxFrame),
		),
	}
	return append(opts, grpc.WithContextDialer(c.dial))
}

// dial makes a connection, and remembers why it could not.
func (c *Client) dial(ctx context.Context, address string) (net.Conn, error) {
	c.mu.Lock()
	cc := c.mu.conns[address]
	c.mu.Unlock()
	if cc != nil && !cc.detour.attempt() {
		return nil, errPostponed
	}
	dial := c.cfg.dialer
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	conn, err := dial(ctx, address)
	if !errors.Is(err, context.Canceled) {
		c.mu.Lock()
		c.mu.failures[address] = err
		c.mu.Unlock()
	}
	if err == nil && cc != nil {
		cc.detour.dialed()
	}
	return conn, err
}

// whyNot says why addresses could not be dialled, each reason once with its
// first address; "" if that is not known.
func (c *Client) whyNot(addresses ...string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var said, texts []string
	for _, a := range addresses {
		err := c.mu.failures[a]
		if err == nil {
			continue
		}
		for inner := errors.Unwrap(err); inner != nil; inner = errors.Unwrap(err) {
			err = inner // the innermost error has the reason without the address
		}
		if !slices.Contains(said, err.Error()) {
			said = append(said, err.Error())
			texts = append(texts, a+": "+err.Error())
		}
	}
	if len(texts) == 0 {
		return ""
	}
	return ": " + strings.Join(texts, ", ")
}

// prefer remembers a server that answers.
func (c *Client) prefer(address string) {
	c.mu.Lock()
	c.mu.preferred = address
	c.mu.Unlock()
}

// inOrder returns the configured servers, beginning with the one that answered last.
func (c *Client) inOrder() []string {
	c.mu.Lock()
	preferred := c.mu.preferred
	c.mu.Unlock()
	order := slices.Clone(c.servers)
	if i := slices.Index(order, preferred); i > 0 {
		order = slices.Insert(slices.Delete(order, i, i+1), 0, preferred)
	}
	return order
}

// learn remembers servers that another server has named.
func (c *Client) learn(addresses []string) {
	c.mu.Lock()
	c.mu.learned = addresses
	c.mu.Unlock()
}

// known returns the servers that were given to Connect, beginning with the one that
// answered last, and then those that others have named.
func (c *Client) known() []string {
	all := c.inOrder()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.mu.learned {
		if !slices.Contains(all, a) && c.mayDial(a) {
			all = append(all, a)
		}
	}
	return all
}
