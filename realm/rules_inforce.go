package realm

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// Rule is a rule that applies. Its value can be printed, and encoded as JSON.
type Rule struct {
	Key   string // in the definition
	Value any
}

// InForce lists the rules that apply, with their defaults. It omits durable_ttl, which the leader reports with the
// time that is left.
func (r *Rules) InForce() []Rule {
	complete := r.Complete()
	complete.DurableTTL = 0
	return complete.list(r.Limited())
}

// Text returns the rules as a JSON object with the keys and values of a definition. Equal rules give equal texts.
// [ParseRules] reads it.
func (r *Rules) Text() string { return r.text(false) }

// TextWithDiscard is Text for rules whose discard: oldest is no default, because a program has named it.
func (r *Rules) TextWithDiscard() string { return r.text(true) }

func (r *Rules) text(oldest bool) string {
	return "{" + strings.Join(textsOf(r.list(oldest), func(rule Rule) string {
		value, _ := json.Marshal(rule.Value) // texts, numbers and truth values can always be encoded
		return fmt.Sprintf("%q:%s", rule.Key, value)
	}), ",") + "}"
}

// list returns the rules that are set. With oldest, it also names that default of discard.
func (r *Rules) list(oldest bool) []Rule {
	var backoff []string
	for _, wait := range r.Backoff {
		backoff = append(backoff, wait.String())
	}
	var list []Rule
	add := func(applies bool, key string, value any) {
		if applies {
			list = append(list, Rule{key, value})
		}
	}
	add(r.Key != "", "key", r.Key)
	add(r.KeyOrder, "key_order", true)
	add(r.Priorities > 0, "priorities", r.Priorities)
	add(r.Priority != "", "priority", r.Priority)
	add(r.MessageTTL > 0, "message_ttl", ruleAge(r.MessageTTL))
	add(r.MessageLimit > 0, "message_limit", r.MessageLimit)
	add(r.ByteLimit > 0, "byte_limit", ruleSize(r.ByteLimit))
	add(oldest || r.DiscardNewest || r.DiscardRefuse, "discard", discardWord(*r))
	add(r.SpareHeld, "spare_held", true)
	add(r.MaxDeliveries > 0, "max_deliveries", r.MaxDeliveries)
	add(r.DeadLetter != "", "dead_letter", r.DeadLetter)
	add(r.DeadLetterExpired, "dead_letter_expired", true)
	add(r.DeadLetterDiscarded, "dead_letter_discarded", true)
	add(r.DiscardFailed, "discard_failed", true)
	add(len(backoff) > 0, "backoff", backoff)
	add(r.AckTimeout > 0, "ack_timeout", r.AckTimeout.String())
	add(r.Redelivery != RedeliverToAny, "redelivery", r.Redelivery.String())
	add(r.GroupLease > 0, "group_lease", r.GroupLease.String())
	add(r.DurableTTL > 0, durableTTL, r.DurableTTL.String())
	return list
}

// ruleAge may have days in text, and is a duration of Go in JSON.
type ruleAge time.Duration

func (d ruleAge) String() string { return usertext.Duration(time.Duration(d)) }

// MarshalText implements [encoding.TextMarshaler].
func (d ruleAge) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// ruleSize has a unit in text, and is a number of bytes in JSON.
type ruleSize int64

func (n ruleSize) String() string { return FormatSize(int64(n)) }
