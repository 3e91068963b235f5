package guard

import (
	"context"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// A status or a plan looks at every durable. Go shares the processors among goroutines, so a user with thousands of such calls
// would get nearly all of them.
//
// Invariant: a survey begins only after the one before it of the same user has ended, or has run for longestTurn. If it had to wait,
// it also leaves a rest after that one.
//
// For example, a broken monitor asks for the status 5,000 times at once. It gets a quarter of one goroutine's time.
// A status that waits for a dead server delays the next one by longestTurn.
const (
	longestTurn = 50 * time.Millisecond
	surveyRest  = 3    // times as long as the survey took
	mostSurveys = 1000 // of one user; each has a goroutine
)

// surveyTurns has the queue of each user with a survey in progress.
type surveyTurns struct {
	mu     sync.Mutex
	byUser map[string]*surveyQueue
}

type surveyQueue struct {
	turn    chan struct{}
	members int
}

// await returns when a survey of the user may begin. The caller calls end afterwards, unless there is an error.
func (s *surveyTurns) await(ctx context.Context, user string) (end func(), err error) {
	q := s.join(user)
	if q == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "%d requests of this user for a status or a plan are waiting; try again soon", mostSurveys)
	}
	select {
	case q.turn <- struct{}{}:
	case <-ctx.Done():
		s.leave(user, q)
		return nil, context.Cause(ctx)
	}
	pass := sync.OnceFunc(func() {
		<-q.turn
		s.leave(user, q)
	})
	began, late := time.Now(), time.AfterFunc(longestTurn, pass)
	return func() {
		took := time.Since(began)
		if s.othersWait(q) {
			late.Reset(min(surveyRest*took, longestTurn-took))
			return
		}
		late.Stop()
		pass()
	}, nil
}

func (s *surveyTurns) othersWait(q *surveyQueue) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return q.members > 1
}

// join returns nil if the queue is full.
func (s *surveyTurns) join(user string) *surveyQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byUser == nil {
		s.byUser = map[string]*surveyQueue{}
	}
	q := s.byUser[user]
	if q == nil {
		q = &surveyQueue{turn: make(chan struct{}, 1)}
		s.byUser[user] = q
	}
	if q.members == mostSurveys {
		return nil
	}
	q.members++
	return q
}

func (s *surveyTurns) leave(user string, q *surveyQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.members--
	if q.members == 0 {
		delete(s.byUser, user)
	}
}
