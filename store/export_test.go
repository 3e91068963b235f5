package store

// ExtendedDurables reports whether the machine has applied a command for rules, keys, replays or
// transactions. Read-only stores alone make a state extended without that.
func (m *Machine) ExtendedDurables() bool { return m.extended }
