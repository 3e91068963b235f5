package realm

// Some new rules delete messages that the old ones kept.

// RetentionDurable is the hidden durable by which a store keeps what its retention says.
const RetentionDurable = "_all"

// lower reports whether a limit is lower than before. 0 is no limit.
func lower[N ~int64](old, new N) bool { return new != 0 && (old == 0 || new < old) }

// cut returns what a change of one rule deletes, or "".
func cut(key string, old, new *Rules) string {
	switch {
	case key == "message_ttl" && lower(old.MessageTTL, new.MessageTTL):
		return "pending messages that are older"
	case key == "message_limit" && lower(old.MessageLimit, new.MessageLimit),
		key == "byte_limit" && lower(old.ByteLimit, new.ByteLimit):
		return "pending messages beyond it"
	case key == durableTTL && lower(old.DurableTTL, new.DurableTTL):
		return "durables that were unused for longer"
	}
	return ""
}

// cuts reports whether a change of rules deletes messages. keeps is how many of the newest pending
// messages of a durable stay in any case.
func cuts(old, new *Rules) (deletes bool, keeps int64) {
	keeps = new.MessageLimit
	for _, k := range ruleKeys {
		if cut(k.key, old, new) != "" {
			deletes = true
			if k.key != "message_limit" {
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

// rules records the rules that differ.
func (d *differ) rules(old, new *Rules) {
	for _, k := range ruleKeys {
		d.set(k.key, k.text(old), k.text(new))
		d.loses(cut(k.key, old, new))
	}
}

// loses adds to the field that was recorded last what its change deletes.
func (d *differ) loses(what string) {
	if what != "" {
		d.details[len(d.details)-1] += " (deletes " + what + ")"
		d.destroys = true
	}
}
