package guard

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSurveysOfAUserTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s surveyTurns
		began := time.Now()
		begins := func(user string, want time.Duration) (end func()) {
			t.Helper()
			end, err := s.await(t.Context(), user)
			if err != nil || time.Since(began) != want {
				t.Fatalf("a survey of %s begins after %v, want %v: %v", user, time.Since(began), want, err)
			}
			return end
		}
		begins("monitor", 0)()
		hanging := begins("monitor", 0)
		begins("operator", 0)()
		brief, cancel := context.WithTimeout(t.Context(), longestTurn/2)
		defer cancel()
		_, err := s.await(brief, "monitor")
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a survey that passes another one gets %v", err)
		}
		next := begins("monitor", longestTurn)
		hanging()
		time.AfterFunc(time.Millisecond, next)
		begins("monitor", longestTurn+(1+surveyRest)*time.Millisecond)()
		synctest.Wait()
		if len(s.byUser) != 0 {
			t.Errorf("%d queues remain", len(s.byUser))
		}
	})
}

func TestTheQueueOfSurveysIsBounded(t *testing.T) {
	var s surveyTurns
	for range mostSurveys {
		s.join("monitor")
	}
	_, err := s.await(t.Context(), "monitor")
	if err == nil || !strings.Contains(err.Error(), "try again") {
		t.Errorf("one survey too many gets %v", err)
	}
}
