package realm

import "time"

// A store loses history if its retention gets shorter, but also if it gives up retained messages at a tighter limit.

// letterTakers has the names of the stores that take dead letters in a definition.
type letterTakers map[string]bool

// givesUpRetained reports whether a store gives up retained messages at its limit. Otherwise it refuses publishers.
func (takers letterTakers) givesUpRetained(s *Store) bool {
	return s.Retention.Any() && !s.Retention.Refuse && !takers[s.Name]
}

// historyLimits returns the limits beyond which a store deletes retained messages. 0 means no limit.
func (takers letterTakers) historyLimits(s *Store) (bytes, messages int64) {
	if !takers.givesUpRetained(s) {
		return 0, 0
	}
	return s.ByteLimit, s.MessageLimit
}

// histories compares what the stores of two definitions retain.
type histories struct{ old, new letterTakers }

func historiesOf(old, new *Realm) histories { return histories{old.LetterStores(), new.LetterStores()} }

// tighter reports whether a store that has a history gives it up at a lower limit than before.
func (h histories) tighter(old, new *Store) bool {
	oldBytes, oldMessages := h.old.historyLimits(old)
	newBytes, newMessages := h.new.historyLimits(new)
	return old.Retention.Any() && (lower(oldBytes, newBytes) || lower(oldMessages, newMessages))
}

// History describes what a store holds.
type History struct {
	Retained        uint64        // messages
	Age             time.Duration // of the oldest of them, or more
	Messages, Bytes uint64        // of the whole store
}

// HistoryLoss returns how many retained messages a store loses at most, if its definition old gives way to the store new of r.
func (r *Realm) HistoryLoss(old, new *Store, has History) uint64 {
	was, is := old.Retention, new.Retention
	bytes, messages := letterTakers(r.LetterStores()).historyLimits(new)
	passes := func(n uint64, limit int64) bool { return limit > 0 && n > uint64(limit) }
	switch {
	case !is.Any(),
		passes(has.Bytes, bytes),
		passes(has.Messages, messages),
		lower(was.Time, is.Time) && has.Age >= is.Time,
		lower(was.Bytes, is.Bytes) && passes(has.Bytes, is.Bytes):
		return has.Retained
	case passes(has.Retained, is.Messages):
		return has.Retained - uint64(is.Messages)
	}
	return 0
}
