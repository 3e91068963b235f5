package store

import (
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// AppendPurge appends a Purge. The result's Last is the number of messages that it deleted from
// the durable, or by how many the messages of the store became fewer, as its limits count them.
func AppendPurge(dst []byte, c *statepb.Purge) []byte { return appendProto(dst, kindPurge, c) }

// purge applies a Purge.
func (m *Machine) purge(c *statepb.Purge) (Result, error) {
	last := message.ID(c.Last)
	if last == 0 {
		last = ^message.ID(0)
	}
	s, d := m.store(c.Store), m.byID[c.Durable]
	switch {
	case c.Store != 0 && s == nil:
		return noStore(c.Store), nil
	case c.Store == 0 && d == nil:
		return noDurable(c.Durable), nil
	case m.suspended:
		return isSuspended("nothing is deleted"), nil
	case c.Store == 0:
		m.skip(d, last)
		n, err := m.drop(d, 0, last, Purged)
		return Result{Durable: d.id, Last: n}, err
	}
	before := s.messages
	for _, d := range m.durablesOf(s) {
		if _, err := m.drop(d, 0, last, Purged); err != nil {
			return Result{}, err
		}
	}
	return Result{Last: before - s.messages}, nil
}
