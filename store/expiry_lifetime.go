package store

import "github.com/perdure/perdure/message"

// Lifetime says when the messages of a batch expire in a durable. The times are in nanoseconds.
type Lifetime struct {
	Age int64 // how much of their time to live had passed at the last entry
	TTL int64 // the message_ttl of the durable, or 0 if it does not count from their publishing
}

// Lifetime returns the lifetime of the batch that has a message. ok is false if no message of the
// durable can expire; finding that out costs nothing.
func (m *Machine) Lifetime(durable uint64, id message.ID) (l Lifetime, ok bool) {
	d := m.byID[durable]
	if d == nil || d.store.ext == nil {
		return l, false
	}
	s := d.store
	if l.TTL = d.rules.GetMessageTtl(); l.TTL == 0 && s.ext.expiry.Len() == 0 {
		return l, false
	}
	b, ok := s.index.get(id)
	if !ok {
		return l, false
	}
	if from, renewed := (Durable{d}).Renewed(); renewed && b.last() >= from {
		l.TTL = 0
	}
	if d.hasRipened(b) {
		l.TTL = 0
	}
	l.Age = m.now(s) - s.born(b)
	return l, true
}
