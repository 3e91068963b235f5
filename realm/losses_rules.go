package realm

import (
	"math"
	"slices"
)

// Some new rules delete messages that the old ones kept.

// RetentionDurable is the hidden durable by which a store keeps what its retention says.
const RetentionDurable = "_all"

// lower reports whether a limit is lower than before. 0 is no limit.
func lower[N ~int64](old, new N) bool { return new != 0 && (old == 0 || new < old) }

func newTTL(d *differ, old, new *Rules) (string, bool) {
	if !lower(old.MessageTTL, new.MessageTTL) {
		return "", false
	}
	return d.removes("pending messages that are older", new, new.DeadLetterExpired)
}

func newMessageLimit(d *differ, old, new *Rules) (string, bool) {
	return d.newLimit(old.MessageLimit, new.MessageLimit, new)
}
func newByteLimit(d *differ, old, new *Rules) (string, bool) {
	return d.newLimit(old.ByteLimit, new.ByteLimit, new)
}

func (d *differ) newLimit(old, new int64, r *Rules) (string, bool) {
	switch {
	case !lower(old, new):
		return "", false
	case r.DiscardRefuse && !d.template.Allows("discard"):
		return "publishers wait until the durable is below it", false
	case r.DiscardRefuse:
		return d.removes("pending messages beyond it from durables that have their own discard", r, r.DeadLetterDiscarded)
	}
	return d.removes("pending messages beyond it", r, r.DeadLetterDiscarded)
}

// newDiscard is an effect, because a durable that refuses may be beyond its limits.
func newDiscard(d *differ, old, new *Rules) (string, bool) {
	if new.DiscardRefuse && old.Limited() {
		return "publishers wait at the limit", false
	}
	if !old.DiscardRefuse || !new.Limited() && len(d.template.OwnRules) == 0 {
		return "", false
	}
	return d.removes("pending messages beyond the limits", new, new.DeadLetterDiscarded)
}

// removes returns the effect of a change that takes messages from a durable. With letters, its rules make dead letters of them.
func (d *differ) removes(which string, r *Rules, letters bool) (string, bool) {
	if letters && !d.template.Allows("discard_failed") {
		return "moves " + which + " to store " + r.DeadLetter, false
	}
	return "deletes " + which, true
}

func newDeadLetter(d *differ, _, new *Rules) (string, bool) {
	switch {
	case new.DeadLetter != "", d.keepsFailed && !new.DiscardFailed:
		return "", false
	case new.MaxDeliveries == 0:
		return "deletes rejected messages that are not dead letters yet", true
	}
	return "deletes failed messages that are not dead letters yet", true
}

func newLetterStores(_ *differ, old, new *Template) (string, bool) {
	if !slices.ContainsFunc(old.DeadLetterStores, func(name string) bool { return name != new.DeadLetter && !slices.Contains(new.DeadLetterStores, name) }) {
		return "", false
	}
	return "durables that name a removed store keep their failed messages, and deliver them no more", false
}

// Deletions describes the changes from r to next that delete pending messages, as a plan does.
func (r *Rules) Deletions(next *Rules) (list []string) {
	for _, k := range ruleKeys {
		var d differ
		if k.compare(&d, k.name, r, next); d.destroys {
			list = append(list, d.details...)
		}
	}
	return list
}

func newMatcher(_ *differ, _, new *Durable) (string, bool) {
	if new.Kind.Current() {
		return "", false // CheckChange refuses it
	}
	return "for later messages; the backlog stays", false
}

// cuts reports whether a change of rules deletes messages. If so, it says in loss which ones. t is the template that
// has the old rules, or zero.
func (loss *Deletion) cuts(old, new *Rules, t Template) (deletes bool) {
	keeps, keepsRefusing := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, k := range ruleKeys {
		d := differ{template: t, keepsFailed: loss.keepsFailed}
		if k.compare(&d, k.name, old, new); !d.destroys {
			continue
		}
		switch deletes = true; {
		case k.name == "dead_letter_expired" || k.name == "dead_letter_discarded":
			loss.Leaving = true
		case k.name == "dead_letter":
			loss.Failed, loss.Rejected = new.MaxDeliveries != 0, true
		case k.name == "message_limit" || k.name == "discard" && new.ByteLimit == 0 && len(t.OwnRules) == 0:
			keeps = min(keeps, new.MessageLimit)
		default:
			keeps = 0
		}
		if !new.DiscardRefuse || k.name == "message_ttl" || k.name == durableTTL {
			keepsRefusing = keeps
		}
	}
	loss.Keeps, loss.keepsRefusing = keeps, keepsRefusing
	return deletes
}

// cuts reports whether the store keeps less with a new retention than with r.
func (r Retention) cuts(new Retention) bool {
	return r.Any() && (!new.Any() || lower(r.Time, new.Time) || lower(r.Bytes, new.Bytes) || lower(r.Messages, new.Messages))
}
