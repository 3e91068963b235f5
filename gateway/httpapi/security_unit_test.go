package httpapi

import (
	"testing"
	"time"
)

// permitted has the users that may use a route, by the keys of routesByNeed.
var permitted = map[string][]string{
	"`read-realm`":          {"read-realm", "write-realm", "administer", "keeper", "backup"},
	"`write-realm`":         {"write-realm"},
	"`administer`":          {"administer", "keeper"},
	"`administer` on `'*'`": {"administer"},
	"`administer` on `'*'`, and `write-realm`": {},
	"`administer` on `'*'`, or `backup`":       {"administer", "backup"},
	"`publish`":                                {"publish"},
	"`browse`":                                 {"browse"},
	"`browse`, and `read-realm`":               {},
	"`publish`, and `read-realm`":              {},
	"`administer`, and `browse`":               {},
	"`create-durables`":                        {"create-durables"},
}

func TestLoginsAreLimitedForEachUser(t *testing.T) {
	s, now := newSessions(), time.Now()
	for i := range maxLogins + 1 {
		if got := s.countLogin("ann", now); got != map[bool]time.Duration{true: time.Minute}[i >= maxLogins] {
			t.Fatalf("login %d: %v", i+1, got)
		}
	}
	if s.countLogin("bob", now) > 0 || s.countLogin("ann", now.Add(time.Minute)) > 0 {
		t.Error("the limit holds for another user, or in the next minute")
	}
}
