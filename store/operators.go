package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// LevelOperators adds lists and operators to the matchers of durables. Below it they do not parse.
const LevelOperators Level = 1

// canonical is [durable.Options.Canonical] with the matchers of the present level. Commands must use
// it. Pages need not, because only a command puts a matcher there.
func (m *Machine) canonical(o durable.Options) (durable.Options, *message.Matcher, error) {
	if m.level < LevelOperators {
		return o.CanonicalBasic()
	}
	return o.Canonical()
}

// WithOperators returns the name of a durable for which a definition needs [LevelOperators], or "".
func WithOperators(definition *statepb.Deploy) string {
	for _, s := range definition.GetStores() {
		for _, d := range s.Durables {
			if message.UsesOperators(d.Matcher) {
				return d.Name
			}
		}
	}
	return ""
}

// tooManyUnindexed returns why s cannot have a further durable with this matcher, or "".
func (s *storeState) tooManyUnindexed(matcher *message.Matcher) string {
	if !matcher.Unindexed() || s.unindexed < message.MaxUnindexed {
		return ""
	}
	return fmt.Sprintf("store %q has %d durables whose matchers have only ranges, not, true and false, and each message is compared with each of them; "+
		"add a value or a pattern to the matcher, or delete such a durable", s.spec.name, s.unindexed)
}
