package store

// LetterStore returns the store to which the durable moves its failed messages, or 0 if it deletes them.
func (m *Machine) LetterStore(v Durable) uint64 {
	d := v.d
	if to := d.rules.GetDeadLetter(); to != 0 {
		return to
	}
	if m.rules.of(d).GetDiscardFailed() || v.Own().GetDiscardFailed() {
		return 0
	}
	return m.rules.builtin[d.store.id]
}
