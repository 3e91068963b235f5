package route

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/idle"
)

// Router finds the server for a call or stream, and owns the connections. It knows nothing of messages.
type Router struct {
	Config  *Config
	Servers []string // as given to Connect
	sites   sites
	Pulses  idle.Pulses // of subscriptions
	Ramp    idle.Ramp
	trail   atomic.Pointer[trail]

	mu struct {
		sync.Mutex
		conns     map[string]*connection // nil after close
		preferred string                 // answered last
		learned   []string               // the servers of the cluster that was looked for last
		near      []string               // servers of the client's region
		failures  map[string]error       // of the last dial of an address
	}
}

// New returns a router for a list of addresses with commas. It connects to none yet.
func New(cfg *Config, addrs string) *Router {
	r := &Router{Config: cfg}
	r.sites.init()
	for a := range strings.SplitSeq(addrs, ",") {
		if a = strings.TrimSpace(a); a != "" && !slices.Contains(r.Servers, a) {
			r.Servers = append(r.Servers, a)
		}
	}
	r.mu.conns, r.mu.failures = map[string]*connection{}, map[string]error{}
	return r
}

// Close closes the connections. Later calls fail with ErrClosed.
func (r *Router) Close() (err error) {
	r.mu.Lock()
	conns := r.mu.conns
	r.mu.conns = nil
	r.mu.Unlock()
	r.sites.stop()
	for _, cc := range conns {
		err = errors.Join(err, cc.Close())
	}
	r.sites.asking.Wait()
	return err
}

// Reach waits until some server is connected.
func (r *Router) Reach(parent context.Context) error {
	ctx, cancel := context.WithTimeout(parent, r.Config.ConnectTimeout)
	defer cancel()
	reached := make(chan string, len(r.Servers)) // one each, so that none blocks
	var wait sync.WaitGroup
	for _, address := range r.Servers {
		cc, err := r.Conn(address)
		if err != nil {
			return err
		}
		wait.Go(func() {
			if cc.await(ctx, math.MaxInt) {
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
			r.prefer(address)
			r.lookAround(parent, address)
			return nil
		case <-early.C:
			if why, all := r.explainTLS(parent); all {
				return r.unreached(why, clienterr.ErrTLS)
			}
		case <-ctx.Done():
			cause := clienterr.ErrTimeout
			if parent.Err() != nil {
				cause = parent.Err()
			}
			if why, _ := r.explainTLS(parent); why != nil && !errors.Is(parent.Err(), context.Canceled) {
				return r.unreached(why, errors.Join(cause, clienterr.ErrTLS))
			}
			return r.unreached(nil, cause)
		}
	}
}

// unreached returns the error of a client that no server has answered.
func (r *Router) unreached(why, cause error) error {
	text := r.whyNot(r.Servers...)
	if why != nil {
		text = ": " + why.Error()
	}
	err := clienterr.Refusal(clienterr.ErrUnavailable, cause, "none of %s answered%s", strings.Join(r.Servers, ", "), text)
	err.Retryable = true
	return err
}

// Conn returns the connection to a server, which connects when it is used.
func (r *Router) Conn(address string) (*connection, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.conns == nil {
		return nil, clienterr.ErrClosed
	}
	if cc := r.mu.conns[address]; cc != nil {
		return cc, nil
	}
	if err := r.Config.MayLogIn(address); err != nil {
		return nil, err
	}
	cc, err := newConnection(address, r.Config, r.newTransport)
	if err != nil {
		return nil, fmt.Errorf("client: address %q: %w", address, err)
	}
	r.mu.conns[address] = cc
	return cc, nil
}

// dial makes a connection, and remembers why it could not.
func (r *Router) dial(ctx context.Context, address string) (net.Conn, error) {
	r.mu.Lock()
	cc := r.mu.conns[address]
	r.mu.Unlock()
	if cc != nil && !cc.detour.attempt() {
		return nil, errPostponed
	}
	dial := r.Config.Dialer
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	conn, err := dial(ctx, address)
	if !errors.Is(err, context.Canceled) {
		r.mu.Lock()
		r.mu.failures[address] = err
		r.mu.Unlock()
	}
	if err == nil && cc != nil {
		cc.detour.dialed()
	}
	return conn, err
}

// whyNot says why addresses could not be dialled, each reason once with its
// first address; "" if that is not known.
func (r *Router) whyNot(addresses ...string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var said, texts []string
	for _, a := range addresses {
		err := r.mu.failures[a]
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
func (r *Router) prefer(address string) {
	r.mu.Lock()
	r.mu.preferred = address
	r.mu.Unlock()
}

// InOrder returns the configured servers, beginning with the one that answered last.
func (r *Router) InOrder() []string {
	r.mu.Lock()
	preferred := r.mu.preferred
	r.mu.Unlock()
	order := slices.Clone(r.Servers)
	if i := slices.Index(order, preferred); i > 0 {
		order = slices.Insert(slices.Delete(order, i, i+1), 0, preferred)
	}
	return r.currentFirst(order)
}

// learn remembers servers that another server has named.
func (r *Router) learn(addresses []string) {
	r.mu.Lock()
	r.mu.learned = addresses
	r.mu.Unlock()
}

// Known returns the servers that were given to Connect, beginning with the one that
// answered last, and then those that others have named.
func (r *Router) Known() []string {
	all := r.InOrder()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.mu.learned {
		if !slices.Contains(all, a) && r.MayDial(a) {
			all = append(all, a)
		}
	}
	return all
}
