package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const (
	firstPause   = 15 * time.Millisecond
	longestPause = 500 * time.Millisecond
	pauseGrowth  = 1.6
	// openTimeout limits one try at one server: a server that hangs must not
	// keep a client from asking the next.
	openTimeout = 2 * time.Second
	// hedge is how long to wait for a server's answer before another server is asked,
	// too.
	hedge = 150 * time.Millisecond
)

// pauses are the waits between rounds of tries: jittered, growing, capped.
type pauses struct{ last time.Duration }

func (p *pauses) next() time.Duration {
	if p.last == 0 {
		p.last = firstPause
	} else {
		p.last = min(longestPause, time.Duration(float64(p.last)*pauseGrowth))
	}
	// Two thirds to four thirds, so that clients spread out.
	return min(longestPause, p.last*2/3+rand.N(p.last*2/3))
}

// restarts delays the reopening of streams that end as soon as they open, to avoid
// a tight loop. The first of them is reopened at once.
type restarts struct {
	brief int // that lived less than a second, in a row
	wait  pauses
}

func (r *restarts) pause(ctx context.Context, lived time.Duration) {
	if lived >= time.Second {
		*r = restarts{}
		return
	}
	if r.brief++; r.brief > 1 {
		sleep(ctx, r.wait.next())
	}
}

// seeking says what to look for, and for how long.
type seeking struct {
	endpoint string
	retry    time.Duration // from now on; RetryNever is a single round
	hint     string        // the server to try first, or ""
	avoid    string        // the server to try last, or ""
	resumes  bool          // it worked before, so errors that may be temporary are retried
	member   bool          // every server of the cluster will do, so those of the client's region come first
	// try is called with one address after the other until it returns nil.
	try func(ctx context.Context, address string) error
	// failed is called with the reason when a round has failed, before the next one.
	failed func(error)
}

// lagging reports whether err may come from a server that does not have the newest
// revision of the realm yet. It does not cover unknown endpoints: resolve decides
// whether an endpoint exists.
func (s *seeking) lagging(err error) bool {
	return errors.Is(err, ErrNoSuchEndpoint) || errors.Is(err, ErrNoSuchStore) ||
		s.resumes && errors.Is(err, ErrAlreadySubscribed) // the server has not noticed the end of our last stream yet
}

// seek looks for the leader of an endpoint's store until s.try accepts it. It
// returns a permanent error at once. When time is over, it returns the error of
// ctx, or ErrTimeout, joined with the last reason.
func (c *Client) seek(ctx context.Context, s seeking) error {
	var wait pauses
	start := time.Now()
	var before error // the error of the last round
	for {
		err := c.round(ctx, &s)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return endOf(ctx, telling(err, before))
		}
		before = err
		if !isRetryable(err) || s.retry == RetryNever {
			return err
		}
		pause := wait.next()
		if s.retry > 0 {
			left := s.retry - time.Since(start)
			if left <= 0 {
				return fmt.Errorf("%w (%v): %w", ErrTimeout, s.retry, err)
			}
			pause = min(pause, left)
		}
		c.cfg.log.Debug("no leader yet", "endpoint", s.endpoint, "err", err)
		if s.failed != nil {
			s.failed(err)
		}
		s.hint = leaderHint(err)
		if !sleep(ctx, pause) {
			return endOf(ctx, err)
		}
	}
}

// telling returns the more informative of two errors. That is the newer one, unless
// it only says that time was over or that a server could not be reached, and the
// older one is a server's answer.
func telling(newer, older error) error {
	var n, o *Error
	if !errors.As(older, &o) || errors.As(newer, &n) && (n.Reason != "UNAVAILABLE" || o.Reason == "UNAVAILABLE") {
		if newer == nil {
			return older
		}
		return newer
	}
	return older
}

// endOf returns the error for a ctx that ended while err was the reason for
// retrying.
func endOf(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

// sleep waits, and reports false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// round tries the hint first, and then the servers that an answer names, the leader
// before the others. It follows a hint in an answer at once. It returns nil, a
// permanent error, or the most informative of the other errors.
func (c *Client) round(ctx context.Context, s *seeking) error {
	var queue, tried []string
	var trouble error
	if s.hint != "" {
		queue = append(queue, s.hint)
	}
	resolved := false
	for {
		if len(queue) == 0 {
			if resolved {
				return trouble
			}
			resolved = true
			route, by, err := c.resolveBy(ctx, s.endpoint)
			if errors.Is(err, ErrPermissionDenied) && !slices.Contains(tried, by) {
				// Any of five permissions would do for Resolve. The call itself names the one that it lacks.
				queue, trouble = []string{by}, err
				continue
			}
			if err != nil {
				return err
			}
			queue = addressesOf(route)
			if s.member {
				queue = c.nearFirst(queue)
			}
			if i := slices.Index(queue, s.avoid); i >= 0 {
				queue = append(slices.Delete(queue, i, i+1), s.avoid)
			}
			if len(queue) == 0 {
				return &Error{Reason: "NO_LEADER", Retryable: true, Message: fmt.Sprintf("cluster %q of endpoint %q has no server that takes clients", route.Cluster, s.endpoint)}
			}
		}
		address := queue[0]
		queue = queue[1:]
		if slices.Contains(tried, address) {
			continue
		}
		tried = append(tried, address)
		err := s.try(ctx, address)
		if err == nil || ctx.Err() != nil {
			return err
		}
		var e *Error
		if errors.As(err, &e) && (s.lagging(err) || s.resumes && errors.Is(err, ErrInternal)) {
			e.Retryable = true
		}
		if !isRetryable(err) || errors.Is(err, ErrSuspended) {
			return err // only the leader says that it is suspended
		}
		if trouble == nil || errors.Is(trouble, ErrUnavailable) {
			trouble = err
		}
		if hint := leaderHint(err); hint != "" {
			queue = slices.Insert(queue, 0, hint)
		}
	}
}

// addressesOf lists the addresses to try: the leader, then the other candidates.
func addressesOf(route *perdurepb.ResolveResponse) []string {
	var list []string
	add := func(l *perdurepb.Leader) {
		if a := l.GetAddress(); a != "" && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	add(route.Leader)
	for _, l := range route.Candidates {
		add(l)
	}
	return list
}

// resolve asks the servers which store and servers an endpoint stands for.
func (c *Client) resolve(ctx context.Context, endpoint string) (*perdurepb.ResolveResponse, error) {
	route, _, err := c.resolveBy(ctx, endpoint)
	return route, err
}

// resolveBy is resolve. It also returns the server that has answered, or has refused for good.
func (c *Client) resolveBy(ctx context.Context, endpoint string) (*perdurepb.ResolveResponse, string, error) {
	route, by, err := c.resolveAmong(ctx, c.readers(c.known()), endpoint)
	if err == nil {
		c.prefer(by)
		c.learn(addressesOf(route))
		c.locate(append(route.Candidates, route.Leader))
	}
	return route, by, err
}

// resolveAmong is resolve for some servers. It asks one server, and the next when that one
// fails or is slow. The first answer counts; by is the server that gave it. If no server
// knows the endpoint, resolveAmong returns a permanent error rather than the error of a
// server that it could not reach.
func (c *Client) resolveAmong(ctx context.Context, servers []string, endpoint string) (route *perdurepb.ResolveResponse, by string, err error) {
	type answer struct {
		address string
		route   *perdurepb.ResolveResponse
		err     error
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	answers := make(chan answer, len(servers)) // one each, so that none blocks
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()

	asked, pending := 0, 0
	ask := func() {
		address := servers[asked]
		asked++
		pending++
		asking.Go(func() {
			route, err := c.resolveAt(ctx, address, endpoint)
			answers <- answer{address, route, err}
		})
	}
	ask()
	timer := time.NewTicker(hedge)
	defer timer.Stop()
	var errs []error
	var from []string // the server of each
	for pending > 0 {
		select {
		case <-timer.C:
		case a := <-answers:
			pending--
			if a.err == nil {
				return a.route, a.address, nil
			}
			errs, from = append(errs, a.err), append(from, a.address)
		}
		if asked < len(servers) && ctx.Err() == nil {
			ask()
		}
	}
	for i, err := range errs {
		if !isRetryable(err) {
			return nil, from[i], err
		}
	}
	var why error
	for _, err := range errs {
		why = telling(err, why)
	}
	var answered *Error
	if errors.As(why, &answered) && answered.Reason != "UNAVAILABLE" {
		return nil, "", why
	}
	return nil, "", &Error{
		Reason: "UNAVAILABLE", Retryable: true, cause: errs[0],
		Message: fmt.Sprintf("none of %s says where endpoint %q leads: %v", strings.Join(servers, ", "), endpoint, errs[0]),
	}
}

// resolveAt asks one server, if it can be reached directly.
func (c *Client) resolveAt(ctx context.Context, address, endpoint string) (*perdurepb.ResolveResponse, error) {
	cc, err := c.conn(address)
	if err != nil {
		return nil, err
	}
	return c.resolveOver(ctx, &way{cc, cc}, endpoint)
}

func (c *Client) resolveOver(ctx context.Context, w *way, endpoint string) (*perdurepb.ResolveResponse, error) {
	address := w.target.address
	route, err := perdurepb.NewMessagesClient(w).Resolve(ctx, &perdurepb.ResolveRequest{Endpoint: endpoint, Name: c.cfg.name})
	return route, fromStatus(address, err)
}

// link is one stream to a leader, with the timer that ends it when the server is
// silent. cancel ends the stream.
type link struct {
	address  string
	member   bool                // every server of the cluster will do
	way      atomic.Pointer[way] // to address; nil until it is found
	waited   int                 // see mayMove; used by the sender
	ctx      context.Context
	cancel   context.CancelCauseFunc
	silence  time.Duration // after which the server counts as lost
	watchdog *time.Timer
	frames   atomic.Uint64 // that the server has sent since the stream is open
	doubt    doubt
}

func newLink(parent context.Context, address string) *link {
	l := &link{address: address}
	l.ctx, l.cancel = context.WithCancelCause(parent)
	return l
}

// handshake runs open and cancels the link if that takes too long, if ctx ends
// or if it fails.
func (l *link) handshake(ctx context.Context, c *Client, endpoint string, open func() error) error {
	l.suspect(c, endpoint)
	timer := time.AfterFunc(openTimeout, func() { l.cancel(silence(l.address, openTimeout)) })
	stop := context.AfterFunc(ctx, func() { l.cancel(context.Cause(ctx)) })
	err := open()
	inTime := timer.Stop()
	inContext := stop()
	if err == nil && inTime && inContext {
		return nil
	}
	if w := l.way.Load(); !inTime && w != nil {
		w.silent()
	}
	err = l.reason(err)
	l.cancel(err)
	l.trust()
	return err
}

// watch starts to count silence.
func (l *link) watch(heartbeatMillis, silenceMillis uint64) {
	// After a busy time, the next heartbeat may come after almost two intervals.
	l.doubt.idle = 4*beat(heartbeatMillis) + hedge
	l.frames.Add(1)
	l.doubt.timer.Reset(l.doubt.idle)
	l.silence = time.Duration(cmp.Or(silenceMillis, 5000)) * time.Millisecond
	l.watchdog = time.AfterFunc(l.silence, func() {
		l.way.Load().silent()
		l.cancel(silence(l.address, l.silence))
	})
}

// heard is called for each frame of the server.
func (l *link) heard() {
	l.frames.Add(1)
	l.watchdog.Reset(l.silence)
	l.doubt.timer.Reset(l.doubt.idle)
}

// silenceError is the cause of an *Error about a silent server. The client tries
// that server last.
type silenceError struct{ address string }

func (e *silenceError) Error() string { return "client: server " + e.address + " is silent" }

func silence(address string, d time.Duration) error {
	return &Error{
		Reason: "UNAVAILABLE", Retryable: true, cause: &silenceError{address},
		Message: fmt.Sprintf("server %s was silent for %v", address, d),
	}
}

// end stops the link's timer and stream.
func (l *link) end() {
	if l.watchdog != nil {
		l.watchdog.Stop()
	}
	l.cancel(ErrClosed)
	l.trust()
}

// reason returns why the stream ended with err. If the stream was cancelled, that
// is the cause of the cancellation.
func (l *link) reason(err error) error {
	if cause := context.Cause(l.ctx); cause != nil {
		return cause
	}
	if err == nil {
		err = errors.New("the stream ended")
	}
	return fromStatus(l.address, err)
}

// beat returns how often to check whether a heartbeat is due, so that this side is
// never silent for longer than it promised.
func beat(heartbeatMillis uint64) time.Duration {
	return time.Duration(cmp.Or(heartbeatMillis, 1000)) * time.Millisecond / 2
}
