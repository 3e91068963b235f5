package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// Client owns the connections to the servers. Its publishers and subscriptions
// share one connection to each server, or more if thousands of them use the same
// server. They do not affect each other.
type Client struct {
	cfg     clientConfig
	router  *route.Router
	process uint64 // random, tells this client from others
	ctx     context.Context
	stop    context.CancelCauseFunc
	done    chan struct{}  // closed when Close has finished
	spawned sync.WaitGroup // goroutines that read keys or carry replies

	subjects subjectTable

	events   *events   // nil if the program does not want them
	observer *observer // the same

	waits loggedWaits

	mu struct {
		sync.Mutex
		closed   bool
		children map[child]struct{} // Close closes them first

		closedHolders []uint64 // see noteClosed
		leftHolders   []uint64 // the same, for those whose close a leader has answered

		publishers   map[sharedKey]*sharedPublisher // of Publish and of transactions
		routes       map[string]knownRoute          // for transactions, by endpoint
		replyStreams map[replyKey]*replyStream      // for requests and replies
		takeStreams  map[takeKey]*takeStream
	}
}

// child is a publisher, a subscription, a membership, a replyStream or a takeStream.
type child interface {
	Close(ctx context.Context) error
	uses() string // the endpoint
}

// Connect returns a client of a realm. addrs lists some of the realm's servers,
// such as "127.0.0.1:7400,127.0.0.1:7410"; it does not matter which. Connect
// returns when the first of them answers, and fails when ctx ends or the connect
// timeout is over.
func Connect(ctx context.Context, addrs string, opts ...Option) (*Client, error) {
	c := &Client{
		cfg: clientConfig{Config: route.Config{
			Retry: RetryForever, ConnectTimeout: connectTimeout, StreamWindow: route.StreamWindow, Log: defaultLogger(),
			PlainLogin: plainLoginByVariable(),
		}},
		process: rand.Uint64() | 1,
		done:    make(chan struct{}),
	}
	for _, o := range opts {
		o.applyClient(&c.cfg)
	}
	c.router = route.New(&c.cfg.Config, addrs)
	if len(c.router.Servers) == 0 {
		return nil, clienterr.Refusal(ErrInvalidArgument, nil, "no address given: name at least one server as HOST:PORT")
	}
	if err := c.cfg.validate(); err != nil {
		return nil, err
	}
	c.ctx, c.stop = context.WithCancelCause(context.Background())
	c.mu.children, c.mu.replyStreams = map[child]struct{}{}, map[replyKey]*replyStream{}
	c.mu.takeStreams = map[takeKey]*takeStream{}
	c.mu.publishers, c.mu.routes = map[sharedKey]*sharedPublisher{}, map[string]knownRoute{}
	if err := c.router.Reach(ctx); err != nil {
		return nil, errors.Join(err, c.Close(context.Background()))
	}
	if c.cfg.onEvent != nil {
		c.events, c.observer = newEvents(c.cfg.onEvent), newObserver(c)
	}
	return c, nil
}

// Close closes every publisher and subscription of the client, then the
// connections. It waits for unconfirmed messages until ctx ends, and then returns the
// reason; but it gives them, and acknowledgements, one second even if ctx has ended
// before. It also returns the failures that [Publisher.Close] would return. Further calls wait for the first, and return nil.
func (c *Client) Close(ctx context.Context) error {
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		<-c.done
		return nil
	}
	c.mu.closed = true
	children := c.mu.children
	c.mu.children = nil
	c.mu.Unlock()
	defer close(c.done)

	var wait sync.WaitGroup
	errs := make(chan error, len(children))
	for _, memberships := range []bool{false, true} { // the last writes may need the locks and groups
		for ch := range children {
			if _, is := ch.(*membership); is == memberships {
				wait.Go(func() { errs <- ch.Close(ctx) })
			}
		}
		wait.Wait()
	}
	close(errs)
	var joined error
	for err := range errs {
		joined = errors.Join(joined, err)
	}
	c.stop(ErrClosed)
	c.spawned.Wait()
	c.observer.join()
	c.events.end()
	return errors.Join(joined, c.router.Close())
}

// spawn runs f in a goroutine that Close waits for. It returns false if the client is closed.
func (c *Client) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return false
	}
	c.spawned.Go(f)
	return true
}

// adopt makes Close close ch. It fails when the client is closed.
func (c *Client) adopt(ch child) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return ErrClosed
	}
	c.mu.children[ch] = struct{}{}
	c.observer.look()
	return nil
}

func (c *Client) release(ch child) {
	c.mu.Lock()
	delete(c.mu.children, ch)
	c.mu.Unlock()
}

// wakeUp wakes a goroutine. One pending wake-up is as good as many.
type wakeUp chan struct{}

func newWakeUp() wakeUp { return make(wakeUp, 1) }

// nudge never blocks.
func (w wakeUp) nudge() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// awaitGrace waits until done is closed, for closeGrace at most.
func awaitGrace(done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(closeGrace):
	}
}

// atLeast returns a context that ends with ctx, but not within d from now.
func atLeast(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	timer := time.AfterFunc(d, func() {
		select {
		case <-ctx.Done():
			cancel(context.Cause(ctx))
		case <-later.Done():
		}
	})
	return later, func() {
		timer.Stop()
		cancel(nil)
	}
}
