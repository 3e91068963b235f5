package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Proxy says when a client works through a server that relays its calls to the server that
// they are for, such as the leader. See [WithProxy].
type Proxy uint8

const (
	// ProxyFallback relays calls to servers that the client cannot reach itself. It is the
	// default.
	ProxyFallback Proxy = iota
	// ProxyAlways connects to no other addresses than those given to Connect.
	ProxyAlways
	// ProxyNever connects to every server itself.
	ProxyNever
)

var proxies = [...]string{ProxyFallback: "fallback", ProxyAlways: "always", ProxyNever: "never"}

// String returns "fallback", "always" or "never".
func (p Proxy) String() string {
	if int(p) < len(proxies) {
		return proxies[p]
	}
	return fmt.Sprintf("Proxy(%d)", uint8(p))
}

// ParseProxy returns the Proxy with a name that String returns.
func ParseProxy(name string) (Proxy, error) {
	if i := slices.Index(proxies[:], name); i >= 0 {
		return Proxy(i), nil
	}
	return 0, refusal(ErrInvalidArgument, nil, "%q: it must be fallback, always or never", name)
}

// WithProxy sets when another server relays the calls of this client. Relayed calls have the
// same guarantees as direct ones, and cost the relaying server bandwidth and processor time.
func WithProxy(p Proxy) Option {
	return clientOption(func(c *clientConfig) { c.proxy = p })
}

const (
	// directTimeout is how long a client waits for a connection to a server before it looks
	// for one that relays.
	directTimeout = 500 * time.Millisecond
	// reachTimeout bounds the wait for a server that relays.
	reachTimeout = 1200 * time.Millisecond
	// betterTimeout is how long to wait for a better one when one has been found.
	betterTimeout = 50 * time.Millisecond
	// firstRetry and longestRetry bound the pauses between attempts to reach a server directly
	// while another one relays.
	firstRetry   = time.Second
	longestRetry = time.Minute
	// doubtFor is how long a connection on which a server was silent counts as broken. gRPC
	// finds out in that time whether it is.
	doubtFor = 20 * time.Second
	// moveAfter is how many intervals of beat a busy publisher stays with the server that
	// relays when the direct path is open again.
	moveAfter = 20
)

// path is how calls get to a server: over a connection to it, or to another one that relays.
type path struct {
	*connection
	target *connection // to the server itself
}

func (p *path) relayed() bool { return p.connection != p.target }

// relay returns the address of the server that relays, or "".
func (p *path) relay() string {
	if p.relayed() {
		return p.connection.address
	}
	return ""
}

// direct reports whether the server can be reached without the one that relays.
func (p *path) direct() bool {
	return p.target.first().GetState() == connectivity.Ready && !p.target.detour.doubted()
}

// silent is called when the server did not answer for too long.
func (p *path) silent() {
	if !p.relayed() {
		p.target.detour.doubt()
	}
}

// Invoke implements [grpc.ClientConnInterface].
func (p *path) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, method = p.address(ctx, method)
	return p.connection.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements [grpc.ClientConnInterface].
func (p *path) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, method = p.address(ctx, method)
	return p.connection.NewStream(ctx, desc, method, opts...)
}

// address tells the server that relays where a call must go.
func (p *path) address(ctx context.Context, method string) (context.Context, string) {
	if !p.relayed() {
		return ctx, method
	}
	return metadata.AppendToOutgoingContext(ctx, perdurepb.RelayTo, p.target.address), perdurepb.RelayedPrefix + method
}

// mayDial reports whether the client may connect to an address.
func (r *router) mayDial(address string) bool {
	return r.cfg.proxy != ProxyAlways || slices.Contains(r.servers, address)
}

// path returns how to reach a server now. If it cannot be reached, the direct path is returned,
// and calls over it fail with the reason.
func (r *router) path(ctx context.Context, address string) (*path, error) {
	to, err := r.conn(address)
	if err != nil {
		return nil, err
	}
	direct := &path{to, to}
	relays := slices.DeleteFunc(r.known(), func(a string) bool { return a == to.address })
	may := r.mayDial(to.address)
	switch {
	case may && (r.cfg.proxy == ProxyNever || len(relays) == 0):
		return direct, nil
	case may && direct.direct(), may && to.detour.none() && to.soon(ctx):
		to.detour.leave()
		return direct, nil
	}
	over, err := r.relayTo(ctx, to.address, r.connectedOf(relays))
	switch {
	case err == nil:
		to.detour.take()
		return &path{over, to}, nil
	case may:
		to.detour.leave()
		return direct, nil
	}
	return nil, &Error{
		Reason: "UNAVAILABLE", Retryable: true, wrapped: err,
		Message: fmt.Sprintf("none of %s relays to server %s: %v", strings.Join(r.servers, ", "), to.address, err),
	}
}

// connectedOf returns those of the servers that are connected. If none is, it returns all.
func (r *router) connectedOf(servers []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var connected []string
	for _, a := range servers {
		if cc := r.mu.conns[a]; cc != nil && cc.first().GetState() == connectivity.Ready {
			connected = append(connected, a)
		}
	}
	if len(connected) == 0 {
		return servers
	}
	return connected
}

// relayTo asks the given servers which of them reaches another one. It returns the first, or
// the one that is that server itself: clients may have other addresses for a server than the
// one that it advertises.
func (r *router) relayTo(ctx context.Context, address string, among []string) (*connection, error) {
	type answer struct {
		over   *connection
		itself bool
		err    error
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	answers := make(chan answer, len(among)) // one each, so that none blocks
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for _, a := range among {
		asking.Go(func() {
			cc, err := r.conn(a)
			if err != nil {
				answers <- answer{err: err}
				return
			}
			reach, err := perdurepb.NewRelayClient(cc).Reach(ctx, &perdurepb.ReachRequest{Address: address})
			if err == nil && !reach.Reached {
				err = errors.New(reach.Problem)
			}
			answers <- answer{cc, reach.GetItself(), fromStatus(a, err)}
		})
	}
	var found *connection
	var why error
	var enough <-chan time.Time
wait:
	for range among {
		select {
		case a := <-answers:
			switch {
			case a.err != nil:
				why = telling(a.err, why)
				if enough == nil {
					enough = time.After(hedge) // the server is probably down
				}
			case a.itself:
				return a.over, nil
			case found == nil:
				found, enough = a.over, time.After(betterTimeout)
			}
		case <-enough:
			break wait
		}
	}
	if found != nil {
		return found, nil
	}
	return nil, why
}

// detour postpones attempts to reach a server directly while another one relays.
type detour struct {
	mu    sync.Mutex
	on    bool
	pause time.Duration
	next  time.Time
	left  time.Time // when the direct path was open again
	// doubtful is when the server was silent on its own connection. Zero if there is a new one.
	doubtful time.Time
}

// none reports whether there is no reason to expect that the server cannot be reached.
func (d *detour) none() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.on && time.Since(d.doubtful) > doubtFor
}

func (d *detour) doubted() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Since(d.doubtful) <= doubtFor
}

func (d *detour) doubt() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.doubtful = time.Now()
}

// dialed is called when there is a new connection to the server.
func (d *detour) dialed() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.doubtful = time.Time{}
}

func (d *detour) take() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.on {
		return
	}
	if d.pause = min(2*d.pause, longestRetry); d.pause == 0 || time.Since(d.left) > longestRetry {
		d.pause = firstRetry
	}
	d.on, d.next = true, time.Now().Add(d.pause)
}

func (d *detour) leave() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.on {
		d.on, d.left = false, time.Now()
	}
}

// attempt reports whether the server may be dialed now. gRPC asks about twice a second.
func (d *detour) attempt() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !d.on:
		return true
	case time.Now().Before(d.next):
		return false
	}
	d.pause = min(2*d.pause, longestRetry)
	d.next = time.Now().Add(d.pause)
	return true
}

var errPostponed = errors.New("another server relays, and the next attempt to connect comes later")

// mayMove reports whether a relayed stream should be replaced by a direct one. The sender of
// the stream calls it at intervals of beat, and says whether that would disturb anything. With
// RetryNever a stream stays, because its owner would fail between the two streams.
func (l *link) mayMove(busy bool) bool {
	if p := l.path.Load(); !p.relayed() || l.retry == RetryNever || !p.direct() {
		return false
	}
	l.waited++
	return !busy || l.waited > moveAfter
}

// stuck reports whether the link is relayed by a server that does not answer, while another
// one could take its place.
func (l *link) stuck() bool {
	r, p := l.router, l.path.Load()
	if p == nil || !p.relayed() {
		return false
	}
	ctx, cancel := context.WithTimeout(l.ctx, openOverdue)
	defer cancel()
	var answer *Error
	if _, err := r.resolveAt(ctx, p.relay(), l.endpoint); err == nil || errors.As(err, &answer) {
		return false
	}
	others := slices.DeleteFunc(r.known(), func(a string) bool { return a == p.relay() || a == l.address })
	_, err := r.relayTo(l.ctx, l.address, others)
	return len(others) > 0 && err == nil
}

// move ends a relayed stream, so that a direct one takes its place.
func (l *link) move() {
	l.cancel(&Error{
		Reason: "UNAVAILABLE", Retryable: true, Leader: &Leader{Address: l.address},
		Message: fmt.Sprintf("server %s can be reached directly again", l.address),
	})
}
