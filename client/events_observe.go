package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

const (
	// observeEvery is how often the client asks the leader of each endpoint for its state, if
	// the program wants events.
	observeEvery = time.Second
	// observeSoon is the same while a leader is missing.
	observeSoon = 200 * time.Millisecond
	// observeGap is the least time between two questions, so that a client with very many
	// endpoints asks more slowly.
	observeGap = 5 * time.Millisecond
	// observers is how many endpoints the client asks for at once: a server that hangs must
	// not delay the events of others.
	observers = 8
)

// observer asks the leaders for the state of their stores and reports changes.
type observer struct {
	c       *Client
	poke    wakeUp
	done    chan struct{} // closed when run has ended
	outlook *outlook      // of run
}

func newObserver(c *Client) *observer {
	o := &observer{c: c, poke: newWakeUp(), done: make(chan struct{}), outlook: newOutlook()}
	go o.run()
	return o
}

// look makes the client ask soon, because something has changed. It ignores a nil *observer.
func (o *observer) look() {
	if o != nil {
		o.poke.nudge()
	}
}

// join waits until the observer has ended. The client's context has ended before.
func (o *observer) join() {
	if o != nil {
		<-o.done
	}
}

func (o *observer) run() {
	defer close(o.done)
	timer := time.NewTimer(observeEvery)
	defer timer.Stop()
	for {
		endpoints := o.c.endpoints()
		wait := observeEvery
		if o.round(endpoints) {
			wait = observeSoon
		}
		if !route.Sleep(o.c.ctx, max(route.FirstPause, time.Duration(len(endpoints))*observeGap)) {
			return
		}
		timer.Reset(wait)
		select {
		case <-o.poke:
		case <-timer.C:
		case <-o.c.ctx.Done():
			return
		}
	}
}

// round asks for each endpoint once, and reports what has changed. The result is true if some
// leader did not answer.
func (o *observer) round(endpoints []string) (missing bool) {
	type answer struct {
		route *perdurepb.ResolveResponse
		err   error
	}
	for some := range slices.Chunk(endpoints, observers) {
		answers := make([]answer, len(some))
		var asking sync.WaitGroup
		for i, endpoint := range some {
			leader := o.outlook.of(endpoint).leader
			asking.Go(func() { answers[i].route, answers[i].err = o.c.askLeader(endpoint, leader) })
		}
		asking.Wait()
		for i, a := range answers {
			var changes []Event
			switch {
			case o.c.ctx.Err() != nil:
				return false
			case a.err == nil:
				changes = o.outlook.answered(some[i], a.route)
			case clienterr.IsRetryable(a.err): // otherwise the publisher or subscription ends with the error
				changes, missing = o.outlook.missing(some[i], time.Now(), a.err), true
			}
			for _, e := range changes {
				o.c.events.add(e)
			}
		}
	}
	return missing
}

// endpoints returns the endpoints that publishers and subscriptions use, each once.
func (c *Client) endpoints() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	used := make(map[string]bool)
	for ch := range c.mu.children {
		used[ch.uses()] = true
	}
	return slices.Sorted(maps.Keys(used))
}

func (p *Publisher) uses() string    { return p.endpoint }
func (s *Subscription) uses() string { return s.endpoint }

// askLeader returns what the leader says about the store of an endpoint. It asks the given
// server first, if there is one, and then the one that the others name.
func (c *Client) askLeader(endpoint, address string) (*perdurepb.ResolveResponse, error) {
	if address != "" {
		if route, err := c.askAt(endpoint, address); err == nil {
			return route, nil
		}
	}
	route, _, err := c.router.Resolve(c.ctx, endpoint)
	if err != nil {
		return nil, err
	}
	if address = route.GetLeader().GetAddress(); address == "" {
		return nil, &Error{Reason: "NO_LEADER", Retryable: true, Message: fmt.Sprintf("cluster %q has no leader", route.Cluster)}
	}
	return c.askAt(endpoint, address)
}

// askAt asks a server, and fails unless that server itself leads.
func (c *Client) askAt(endpoint, address string) (*perdurepb.ResolveResponse, error) {
	ctx, cancel := context.WithTimeout(c.ctx, route.OpenTimeout)
	defer cancel()
	found, err := c.router.ResolveAtLeader(ctx, address, endpoint)
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, ErrUnavailable) && c.ctx.Err() == nil {
		return nil, route.Silence(address, route.OpenTimeout)
	}
	return found, err
}
