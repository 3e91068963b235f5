package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const (
	// openTimeout limits one try at one server: a server that hangs must not
	// keep a client from asking the next.
	openTimeout = 2 * time.Second
	// longestOpening limits that try at a leader that answers other calls.
	longestOpening = 20 * time.Second
	// hedge is how long to wait for a server's answer before another server is asked,
	// too.
	hedge = 150 * time.Millisecond
)

// target says which server a call or stream needs, and how long to look for it.
type target struct {
	router   *router
	endpoint string
	retry    time.Duration // RetryNever is a single round
	member   bool          // every server of the cluster will do, so those of the client's region come first
}

// leaderOf returns the leader of an endpoint's store as a target, with the client's retry duration.
func (r *router) leaderOf(endpoint string) target {
	return target{router: r, endpoint: endpoint, retry: r.cfg.retry}
}

// seeking is one search for a target.
type seeking struct {
	target
	hint    string      // the server to try first, or ""
	avoid   string      // the server to try last, or ""
	resumes bool        // it worked before, so errors that may be temporary are retried
	failed  func(error) // if not nil, it gets the reason when a round has failed, before the next one
}

// lagging reports whether err may come from a server that does not have the newest
// revision of the realm yet. It does not cover unknown endpoints: resolve decides
// whether an endpoint exists.
func (s seeking) lagging(err error) bool {
	return errors.Is(err, ErrNoSuchEndpoint) || errors.Is(err, ErrNoSuchStore) ||
		s.resumes && errors.Is(err, ErrAlreadySubscribed) // the server has not noticed the end of our last stream yet
}

// seek calls try with one server after the other until it returns nil. It
// returns a permanent error at once. When time is over, it returns the error of
// ctx, or ErrTimeout, joined with the last reason.
func (s seeking) seek(ctx context.Context, try func(ctx context.Context, address string) error) error {
	tries := retryFor(s.retry)
	var before error // the error of the last round
	var failed faults
	for {
		err := s.round(ctx, try)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return endOf(ctx, telling(err, before))
		}
		before = err
		if !isRetryable(err) {
			return err
		}
		if err := failed.last(err, isFault(err)); err != nil {
			return err
		}
		pause, ok := tries.next()
		if !ok {
			return timedOut(s.retry, err)
		}
		s.router.cfg.log.Debug("no leader yet", "endpoint", s.endpoint, "err", err)
		if s.failed != nil {
			s.failed(err)
		}
		s.hint = leaderHint(err)
		if !sleep(ctx, pause) {
			return endOf(ctx, err)
		}
	}
}

// round tries the hint first, and then the servers that an answer names, the leader
// before the others. It follows a hint in an answer at once. It returns nil, a
// permanent error, or the most informative of the other errors.
func (s seeking) round(ctx context.Context, try func(context.Context, string) error) error {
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
			route, by, err := s.router.resolve(ctx, s.endpoint)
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
				queue = s.router.nearFirst(queue)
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
		err := s.router.admit(ctx, address)
		if err == nil {
			err = try(ctx, address)
		}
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
		if trouble == nil || isFault(err) || errors.Is(trouble, ErrUnavailable) {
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

// resolve asks the servers which store and servers an endpoint stands for. It also returns the server that
// has answered, or has refused for good.
func (r *router) resolve(ctx context.Context, endpoint string) (*perdurepb.ResolveResponse, string, error) {
	route, by, err := r.resolveAmong(ctx, r.readers(r.known()), endpoint)
	if err == nil {
		r.prefer(by)
		r.learn(addressesOf(route))
		r.locate(append(route.Candidates, route.Leader))
	}
	return route, by, err
}

// resolveAmong is resolve for some servers.
func (r *router) resolveAmong(ctx context.Context, servers []string, endpoint string) (route *perdurepb.ResolveResponse, by string, err error) {
	return firstAnswer(ctx, servers, "endpoint", endpoint, func(ctx context.Context, address string) (*perdurepb.ResolveResponse, error) {
		return r.resolveAt(ctx, address, endpoint)
	})
}

// firstAnswer asks where an endpoint or a subject leads. It asks one server, and the next when that one
// fails or is slow. The first answer counts; by is the server that gave it. If no server
// knows the name, firstAnswer returns a permanent error rather than the error of a
// server that it could not reach.
func firstAnswer[R any](ctx context.Context, servers []string, what, name string, askAt func(context.Context, string) (*R, error)) (route *R, by string, err error) {
	type answer struct {
		address string
		route   *R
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
			route, err := askAt(ctx, address)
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
		Reason: "UNAVAILABLE", Retryable: true, wrapped: errs[0],
		Message: fmt.Sprintf("none of %s says where %s %q leads: %v", strings.Join(servers, ", "), what, name, errs[0]),
	}
}

// resolveAt asks one server, if it can be reached directly.
func (r *router) resolveAt(ctx context.Context, address, endpoint string) (*perdurepb.ResolveResponse, error) {
	cc, err := r.conn(address)
	if err != nil {
		return nil, err
	}
	route, err := r.resolveOver(ctx, &path{cc, cc}, endpoint)
	if err == nil {
		err = r.vet(ctx, cc, route)
	}
	return route, err
}

func (r *router) resolveOver(ctx context.Context, p *path, endpoint string) (*perdurepb.ResolveResponse, error) {
	address := p.target.address
	route, err := perdurepb.NewMessagesClient(p).Resolve(ctx, &perdurepb.ResolveRequest{Endpoint: endpoint, Name: r.cfg.name})
	return route, fromCall(ctx, address, err)
}

// resolveAtLeader asks one server, through a relay if necessary. It fails unless that server says that it leads.
func (r *router) resolveAtLeader(ctx context.Context, address, endpoint string) (*perdurepb.ResolveResponse, error) {
	p, err := r.path(ctx, address)
	if err != nil {
		return nil, err
	}
	route, err := r.resolveOver(ctx, p, endpoint)
	if err == nil && route.GetLeader().GetAddress() != address {
		err = &Error{Reason: "NOT_LEADER", Retryable: true, Message: fmt.Sprintf("server %s does not lead cluster %q", address, route.Cluster)}
	}
	return route, err
}
