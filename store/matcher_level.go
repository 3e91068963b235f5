package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// canonical is [durable.Options.Canonical] with the matchers of the present level. Commands must use
// it. Pages need not, because only a command puts a matcher there.
func (m *Machine) canonical(o durable.Options) (durable.Options, *message.Matcher, error) {
	if m.level < LevelOperators {
		return o.CanonicalBasic()
	}
	o, matcher, err := o.Canonical()
	if m.level < LevelTests && matcher.HasTests() {
		return o, nil, fmt.Errorf("the operators exists and truthy need level %d", LevelTests)
	}
	return o, matcher, err
}

// LevelOfMatcher returns the level from which replicas accept the text of a matcher.
func LevelOfMatcher(matcher string) Level {
	switch {
	case message.UsesTests(matcher):
		return LevelTests
	case message.UsesOperators(matcher):
		return LevelOperators
	}
	return 0
}

// LevelOfMatchers returns the level that the matchers of a definition need.
func LevelOfMatchers(definition *statepb.Deploy) (level Level) {
	for _, s := range definition.GetStores() {
		for _, d := range s.Durables {
			level = max(level, LevelOfMatcher(d.Matcher))
		}
	}
	return level
}

// tooManyUnindexed returns why s cannot have a further durable with this matcher, or "".
func (s *storeState) tooManyUnindexed(matcher *message.Matcher) string {
	if !matcher.Unindexed() || s.unindexed < message.MaxUnindexed {
		return ""
	}
	return fmt.Sprintf("store %q has %d durables whose matchers have only ranges, not, true and false, and each message is compared with each of them; "+
		"add a value or a pattern to the matcher, or delete such a durable", s.spec.name, s.unindexed)
}
