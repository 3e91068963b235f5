package route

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
	"github.com/perdure/perdure/client/internal/clienterr"
)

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

// Path is how calls get to a server: over a connection to it, or to another one that relays.
type Path struct {
	*connection
	target *connection // to the server itself
}

func (p *Path) Relayed() bool { return p.connection != p.target }

// Relay returns the address of the server that relays, or "".
func (p *Path) Relay() string {
	if p.Relayed() {
		return p.connection.Address
	}
	return ""
}

// direct reports whether the server can be reached without the one that relays.
func (p *Path) direct() bool {
	return p.target.First().GetState() == connectivity.Ready && !p.target.detour.doubted()
}

// Silent is called when the server did not answer for too long.
func (p *Path) Silent() {
	if !p.Relayed() {
		p.target.detour.doubt()
	}
}

// Invoke implements [grpc.ClientConnInterface].
func (p *Path) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, method = p.address(ctx, method)
	return p.connection.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements [grpc.ClientConnInterface].
func (p *Path) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, method = p.address(ctx, method)
	return p.connection.NewStream(ctx, desc, method, opts...)
}

// address tells the server that relays where a call must go.
func (p *Path) address(ctx context.Context, method string) (context.Context, string) {
	if !p.Relayed() {
		return ctx, method
	}
	return metadata.AppendToOutgoingContext(ctx, perdurepb.RelayTo, p.target.Address), perdurepb.RelayedPrefix + method
}

// MayDial reports whether the client may connect to an address.
func (r *Router) MayDial(address string) bool {
	return !r.Config.AlwaysRelayed || slices.Contains(r.Servers, address)
}

// Path returns how to reach a server now. If it cannot be reached, the direct path is returned,
// and calls over it fail with the reason.
func (r *Router) Path(ctx context.Context, address string) (*Path, error) {
	to, err := r.Conn(address)
	if err != nil {
		return nil, err
	}
	direct := &Path{to, to}
	relays := slices.DeleteFunc(r.Known(), func(a string) bool { return a == to.Address })
	may := r.MayDial(to.Address)
	switch {
	case may && (r.Config.NeverRelayed || len(relays) == 0):
		return direct, nil
	case may && direct.direct(), may && to.detour.none() && to.Soon(ctx):
		to.detour.leave()
		return direct, nil
	}
	over, err := r.relayTo(ctx, to.Address, r.connectedOf(relays))
	switch {
	case err == nil:
		to.detour.take()
		return &Path{over, to}, nil
	case may:
		to.detour.leave()
		return direct, nil
	}
	return nil, clienterr.Temporary(clienterr.ErrUnavailable, err, "none of %s relays to server %s: %v", strings.Join(r.Servers, ", "), to.Address, err)
}

// connectedOf returns those of the servers that are connected. If none is, it returns all.
func (r *Router) connectedOf(servers []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var connected []string
	for _, a := range servers {
		if cc := r.mu.conns[a]; cc != nil && cc.First().GetState() == connectivity.Ready {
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
func (r *Router) relayTo(ctx context.Context, address string, among []string) (*connection, error) {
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
			cc, err := r.Conn(a)
			if err != nil {
				answers <- answer{err: err}
				return
			}
			reach, err := perdurepb.NewRelayClient(cc).Reach(ctx, &perdurepb.ReachRequest{Address: address})
			if err == nil && !reach.Reached {
				err = errors.New(reach.Problem)
			}
			answers <- answer{cc, reach.GetItself(), clienterr.FromStatus(a, err)}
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

// MayMove reports whether a relayed stream should be replaced by a direct one. The sender of
// the stream calls it at intervals of beat, and says whether that would disturb anything. With
// retryNever a stream stays, because its owner would fail between the two streams.
func (l *Link) MayMove(busy bool) bool {
	if p := l.Path.Load(); !p.Relayed() || l.Retry == RetryNever || !p.direct() {
		return false
	}
	l.waited++
	return !busy || l.waited > moveAfter
}

// stuck reports whether the link is relayed by a server that does not answer, while another
// one could take its place.
func (l *Link) stuck() bool {
	r, p := l.Router, l.Path.Load()
	if p == nil || !p.Relayed() {
		return false
	}
	ctx, cancel := context.WithTimeout(l.Ctx, openOverdue)
	defer cancel()
	var answer *clienterr.Error
	if _, err := r.resolveAt(ctx, p.Relay(), l.Endpoint); err == nil || errors.As(err, &answer) {
		return false
	}
	others := slices.DeleteFunc(r.Known(), func(a string) bool { return a == p.Relay() || a == l.Address })
	_, err := r.relayTo(l.Ctx, l.Address, others)
	return len(others) > 0 && err == nil
}

// Move ends a relayed stream, so that a direct one takes its place.
func (l *Link) Move() {
	l.Cancel(&clienterr.Error{
		Reason: "UNAVAILABLE", Retryable: true, Leader: &clienterr.Leader{Address: l.Address},
		Message: fmt.Sprintf("server %s can be reached directly again", l.Address),
	})
}
