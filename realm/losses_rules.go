package realm

// Some new rules delete messages that the old ones kept.

// RetentionDurable is the hidden durable by which a store keeps what its retention says.
const RetentionDurable = "_all"

// lower reports whether a limit is lower than before. 0 is no limit.
func lower[N ~int64](old, new N) bool { return new != 0 && (old == 0 || new < old) }

// cuts reports whether a change of rules deletes messages. keeps is how many of the newest pending
// messages of a durable stay in any case.
func cuts(old, new *Rules) (deletes bool, keeps int64) {
	keeps = new.MessageLimit
	for _, k := range ruleKeys {
		var d differ
		if k.compare(&d, k.name, old, new); d.destroys {
			deletes = true
			if k.name != "message_limit" {
				keeps = 0
			}
		}
	}
	return deletes, keeps
}

// cuts reports whether the store keeps less with a new retention than with r.
func (r Retention) cuts(new Retention) bool {
	return r.Any() && (!new.Any() || lower(r.Time, new.Time) || lower(r.Bytes, new.Bytes) || lower(r.Messages, new.Messages))
}
