package client

import (
	"errors"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// An earlier server parses the matcher before it does anything else.
func TestEarlierServerCannotIgnoreRules(t *testing.T) {
	for _, matcher := range []string{"", `{"a":1}`} {
		s := &Subscription{c: new(Client), cfg: subscribeConfig{matcher: matcher, rules: Rules{Priorities: 2}.String()}}
		first, later := &perdurepb.SubscribeOpen{Matcher: matcher}, &perdurepb.SubscribeOpen{Matcher: matcher, ResumesLineage: 1}
		s.declare(first)
		s.declare(later)
		if _, err := message.ParseMatcher(first.Matcher); err == nil || first.Rules != `{"priorities":2}` || later.Matcher != matcher {
			t.Errorf("an earlier server accepts %v, or refuses %v", first, later)
		}
		err := tooOldFor(first.Matcher, &Error{Reason: "INVALID_MATCHER"}, func() string { return "server s1" })
		if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "server s1 runs an earlier version") {
			t.Error(err)
		}
	}
	if _, err := message.ParseMatcher((&Letters{Reason: message.ReasonExpired}).filter().Matcher); err == nil {
		t.Error("an earlier server would select all letters")
	}
}
