package store

// Expiring reports whether the first pending message has a time to live of its own. It knows only the messages since [LevelCalendar].
func (v Durable) Expiring() bool {
	if v.d.store.ext == nil || v.d.pending.Len() == 0 {
		return false
	}
	_, ok := v.d.store.ext.expiry.TimeOf(v.d.pending.Floor())
	return ok
}
