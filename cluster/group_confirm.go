package cluster

import (
	"context"
	"sync"
)

// confirming lets readers share confirmations: while one is under way, the readers that come
// wait for the next one, which begins after all of them.
type confirming struct {
	mu      sync.Mutex
	current *confirmation
	next    *confirmation
}

type confirmation struct {
	done chan struct{}
	err  error
	gone bool // the reader that asked gave up; the others ask again
}

// ConfirmTogether is [Group.Confirm] for many readers.
func (g *Group) ConfirmTogether(ctx context.Context) error {
	for {
		c, ask, before := g.confirming.join()
		if ask {
			return g.confirmFor(ctx, c, before)
		}
		select {
		case <-c.done:
			if !c.gone {
				return c.err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// join returns the next confirmation, whether the caller must ask for it, and what to wait for
// before that.
func (s *confirming) join() (c *confirmation, ask bool, before *confirmation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		return s.next, false, nil
	}
	s.next = &confirmation{done: make(chan struct{})}
	return s.next, true, s.current
}

// confirmFor asks the group on behalf of all who wait for c.
func (g *Group) confirmFor(ctx context.Context, c, before *confirmation) error {
	defer close(c.done)
	if before != nil {
		select {
		case <-before.done:
		case <-ctx.Done():
		}
	}
	s := &g.confirming
	s.mu.Lock()
	s.next, s.current = nil, c
	s.mu.Unlock()
	c.err = g.Confirm(ctx)
	c.gone = ctx.Err() != nil
	s.mu.Lock()
	if s.current == c {
		s.current = nil
	}
	s.mu.Unlock()
	return c.err
}
