package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

const (
	// OpenTimeout limits one try at one server: a server that hangs must not
	// keep a client from asking the next.
	OpenTimeout = 2 * time.Second
	// longestOpening limits that try at a leader that answers other calls.
	longestOpening = 20 * time.Second
	// hedge is how long to wait for a server's answer before another server is asked,
	// too.
	hedge = 150 * time.Millisecond
)

// Target says which server a call or stream needs, and how long to look for it.
type Target struct {
	Router   *Router
	Endpoint string
	Retry    time.Duration // retryNever is a single round
	Member   bool          // every server of the cluster will do, so those of the client's region come first
}

// LeaderOf returns the leader of an endpoint's store as a target, with the client's retry duration.
func (r *Router) LeaderOf(endpoint string) Target {
	return Target{Router: r, Endpoint: endpoint, Retry: r.Config.Retry}
}

// Seeking is one search for a target.
type Seeking struct {
	Target
	Hint    string      // the server to try first, or ""
	avoid   string      // the server to try last, or ""
	Resumes bool        // it worked before, so errors that may be temporary are retried
	Failed  func(error) // if not nil, it gets the reason when a round has failed, before the next one
}

// lagging reports whether err may come from a server that does not have the newest
// revision of the realm yet. It does not cover unknown endpoints: resolve decides
// whether an endpoint exists.
func (s Seeking) lagging(err error) bool {
	return errors.Is(err, clienterr.ErrNoSuchEndpoint) || errors.Is(err, clienterr.ErrNoSuchStore) ||
		s.Resumes && errors.Is(err, clienterr.ErrAlreadySubscribed) // the server has not noticed the end of our last stream yet
}

// Seek calls try with one server after the other until it returns nil. It
// returns a permanent error at once. When time is over, it returns the error of
// ctx, or ErrTimeout, joined with the last reason.
func (s Seeking) Seek(ctx context.Context, try func(ctx context.Context, address string) error) error {
	tries := RetryFor(s.Retry)
	var before error // the error of the last round
	var failed faults
	for {
		err := s.round(ctx, try)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return EndOf(ctx, telling(err, before))
		}
		before = err
		if !clienterr.IsRetryable(err) {
			return err
		}
		if err := failed.last(err, isFault(err)); err != nil {
			return err
		}
		pause, ok := tries.Next()
		if !ok {
			return TimedOut(s.Retry, err)
		}
		s.Router.Config.Log.Debug("no leader yet", "endpoint", s.Endpoint, "err", err)
		if s.Failed != nil {
			s.Failed(err)
		}
		s.Hint = clienterr.LeaderHint(err)
		if !Sleep(ctx, pause) {
			return EndOf(ctx, err)
		}
	}
}

// round tries the hint first, and then the servers that an answer names, the leader
// before the others. It follows a hint in an answer at once. It returns nil, a
// permanent error, or the most informative of the other errors.
func (s Seeking) round(ctx context.Context, try func(context.Context, string) error) error {
	var queue, tried []string
	var trouble error
	if s.Hint != "" {
		queue = append(queue, s.Hint)
	}
	resolved := false
	for {
		if len(queue) == 0 {
			if resolved {
				return trouble
			}
			resolved = true
			route, by, err := s.Router.Resolve(ctx, s.Endpoint)
			if errors.Is(err, clienterr.ErrPermissionDenied) && !slices.Contains(tried, by) {
				// Any of five permissions would do for Resolve. The call itself names the one that it lacks.
				queue, trouble = []string{by}, err
				continue
			}
			if err != nil {
				return err
			}
			queue = addressesOf(route)
			if s.Member {
				queue = s.Router.nearFirst(queue)
			}
			if i := slices.Index(queue, s.avoid); i >= 0 {
				queue = append(slices.Delete(queue, i, i+1), s.avoid)
			}
			if len(queue) == 0 {
				return &clienterr.Error{Reason: "NO_LEADER", Retryable: true,
					Message: fmt.Sprintf("cluster %q of endpoint %q has no server that takes clients", route.Cluster, s.Endpoint)}
			}
		}
		address := queue[0]
		queue = queue[1:]
		if slices.Contains(tried, address) {
			continue
		}
		tried = append(tried, address)
		err := s.Router.admit(ctx, address)
		if err == nil {
			err = try(ctx, address)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		var e *clienterr.Error
		if errors.As(err, &e) && (s.lagging(err) || s.Resumes && errors.Is(err, clienterr.ErrInternal)) {
			e.Retryable = true
		}
		if !clienterr.IsRetryable(err) || errors.Is(err, clienterr.ErrSuspended) {
			return err // only the leader says that it is suspended
		}
		if trouble == nil || isFault(err) || errors.Is(trouble, clienterr.ErrUnavailable) {
			trouble = err
		}
		if hint := clienterr.LeaderHint(err); hint != "" {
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

// Resolve asks the servers which store and servers an endpoint stands for. It also returns the server that
// has answered, or has refused for good.
func (r *Router) Resolve(ctx context.Context, endpoint string) (*perdurepb.ResolveResponse, string, error) {
	route, by, err := r.resolveAmong(ctx, r.Readers(r.Known()), endpoint)
	if err == nil {
		r.prefer(by)
		r.learn(addressesOf(route))
		r.locate(append(route.Candidates, route.Leader))
	}
	return route, by, err
}

// resolveAmong is resolve for some servers.
func (r *Router) resolveAmong(ctx context.Context, servers []string, endpoint string) (route *perdurepb.ResolveResponse, by string, err error) {
	return FirstAnswer(ctx, servers, "endpoint", endpoint, func(ctx context.Context, address string) (*perdurepb.ResolveResponse, error) {
		return r.resolveAt(ctx, address, endpoint)
	})
}

// FirstAnswer asks where an endpoint or a subject leads. It asks one server, and the next when that one
// fails or is slow. The first answer counts; by is the server that gave it. If no server
// knows the name, firstAnswer returns a permanent error rather than the error of a
// server that it could not reach.
func FirstAnswer[R any](ctx context.Context, servers []string, what, name string, askAt func(context.Context, string) (*R, error)) (route *R, by string,
	err error) {
	type answer struct {
		address string
		route   *R
		err     error
	}
	ctx, cancel := context.WithTimeout(ctx, OpenTimeout)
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
		if !clienterr.IsRetryable(err) {
			return nil, from[i], err
		}
	}
	var why error
	for _, err := range errs {
		why = telling(err, why)
	}
	var answered *clienterr.Error
	if errors.As(why, &answered) && answered.Reason != "UNAVAILABLE" {
		return nil, "", why
	}
	return nil, "", clienterr.Temporary(clienterr.ErrUnavailable, errs[0], "none of %s says where %s %q leads: %v",
		strings.Join(servers, ", "), what, name, errs[0])
}

// resolveAt asks one server, if it can be reached directly.
func (r *Router) resolveAt(ctx context.Context, address, endpoint string) (*perdurepb.ResolveResponse, error) {
	cc, err := r.Conn(address)
	if err != nil {
		return nil, err
	}
	route, err := r.resolveOver(ctx, &Path{cc, cc}, endpoint)
	if err == nil {
		err = r.vet(ctx, cc, route)
	}
	return route, err
}

func (r *Router) resolveOver(ctx context.Context, p *Path, endpoint string) (*perdurepb.ResolveResponse, error) {
	address := p.target.Address
	route, err := perdurepb.NewMessagesClient(p).Resolve(ctx, &perdurepb.ResolveRequest{Endpoint: endpoint, Name: r.Config.Name})
	return route, clienterr.FromCall(ctx, address, err)
}

// ResolveAtLeader asks one server, through a relay if necessary. It fails unless that server says that it leads.
func (r *Router) ResolveAtLeader(ctx context.Context, address, endpoint string) (*perdurepb.ResolveResponse, error) {
	p, err := r.Path(ctx, address)
	if err != nil {
		return nil, err
	}
	route, err := r.resolveOver(ctx, p, endpoint)
	if err == nil && route.GetLeader().GetAddress() != address {
		err = &clienterr.Error{Reason: "NOT_LEADER", Retryable: true, Message: fmt.Sprintf("server %s does not lead cluster %q", address, route.Cluster)}
	}
	return route, err
}

// trail says where one of many subscriptions has just found its leader. The next ones try that server first, which saves half of their calls.
type trail struct {
	endpoint, address string
	found             time.Time
}

// trailLasts is how long they do that.
const trailLasts = time.Second

// LeaveTrail records that the link has found its leader.
func (l *Link) LeaveTrail() { l.Router.trail.Store(&trail{l.Endpoint, l.Address, time.Now()}) }

// followTrail gives a search without a hint the server of a fresh trail.
func (s *Seeking) followTrail() {
	t := s.Router.trail.Load()
	if t != nil && s.Hint == "" && t.endpoint == s.Endpoint && t.address != s.avoid && time.Since(t.found) < trailLasts {
		s.Hint = t.address
	}
}
