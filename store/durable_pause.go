package store

import statepb "github.com/perdure/perdure/api/state/v1"

// AppendPause appends a Pause, which ends or begins the deliveries of a durable.
func AppendPause(dst []byte, durable uint64, paused bool) []byte {
	return appendProto(dst, kindPause, &statepb.Pause{Durable: durable, Paused: paused})
}

// pause applies a Pause. A suspended cluster accepts it, because it delivers nothing either way.
func (m *Machine) pause(c *statepb.Pause) Result {
	d := m.byID[c.Durable]
	if d == nil {
		return noDurable(c.Durable)
	}
	if r := &d.extend().record; r.paused != c.Paused {
		r.touch()
		r.paused = c.Paused
		m.events.touch(d) // the leader may have something to deliver
	}
	return Result{Durable: d.id}
}

// Paused reports whether the leader delivers nothing from a durable.
func (m *Machine) Paused(id uint64) bool {
	if !m.extended {
		return false
	}
	d := m.byID[id]
	return d != nil && Durable{d}.Paused()
}

// Paused reports whether the leader delivers nothing from the durable.
func (v Durable) Paused() bool { return v.d.ext != nil && v.d.ext.record.paused }
