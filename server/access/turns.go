package access

import (
	"context"
	"errors"
	"sync"
)

const (
	// checksAtOnce is how many passwords are checked at the same time. Each takes 19 MiB and one
	// processor. One source gets one of them, so an attacker does not stop others.
	checksAtOnce = 2
	// waitingChecks and waitingOfSource bound the attempts that wait for their turn. Equal ones count once.
	// So many users of one address may log in at the same moment, which takes some 10 s.
	waitingChecks   = 2048
	waitingOfSource = 512
)

var errCrowded = errors.New("too many attempts to log in wait already")

// turns decide whose password is checked next.
type turns struct {
	slots chan struct{}

	mu      sync.Mutex
	waiting int
	sources map[string]*ofSource
}

type ofSource struct {
	waiting int
	turn    chan struct{}
}

func newTurns() *turns {
	return &turns{slots: make(chan struct{}, checksAtOnce), sources: map[string]*ofSource{}}
}

// enter waits for a turn. The caller ends it with leave.
func (t *turns) enter(ctx context.Context, source string) (leave func(), err error) {
	t.mu.Lock()
	s := t.sources[source]
	if s == nil {
		s = &ofSource{turn: make(chan struct{}, 1)}
	}
	if t.waiting >= waitingChecks || s.waiting >= waitingOfSource {
		t.mu.Unlock()
		return nil, errCrowded
	}
	t.sources[source] = s
	t.waiting++
	s.waiting++
	t.mu.Unlock()
	gone := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.waiting--
		if s.waiting--; s.waiting == 0 {
			delete(t.sources, source)
		}
	}
	for i, place := range []chan struct{}{s.turn, t.slots} {
		select {
		case place <- struct{}{}:
		case <-ctx.Done():
			if i > 0 {
				<-s.turn
			}
			gone()
			return nil, context.Cause(ctx)
		}
	}
	return func() {
		<-t.slots
		<-s.turn
		gone()
	}, nil
}
