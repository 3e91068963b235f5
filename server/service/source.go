package service

import (
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// source is a durable's record as the dispatcher reads it.
type source struct {
	machine *store.Machine
	durable store.Durable
}

func newSource(m *store.Machine, id uint64) (dispatch.Source, dispatch.Kind, bool) {
	d, ok := m.Durable(id)
	if !ok {
		return nil, 0, false
	}
	kind := dispatch.Standard
	if d.Kind() == durable.KindShared {
		kind = dispatch.Shared
	}
	return source{m, d}, kind, true
}

func (s source) NextRun(from message.ID) (message.ID, uint64, bool) {
	return s.durable.Pending().NextRun(from)
}

func (s source) NextDue(from, until message.ID) (message.ID, uint64, bool) {
	return s.durable.NextDue(from, until)
}

func (s source) NextCondemned(from message.ID) (message.ID, uint64, bool) {
	return s.durable.Condemned().NextRun(from)
}

func (s source) Batch(id message.ID) (dispatch.Batch, bool) {
	b, ok := s.machine.Batch(s.durable.Store(), id)
	return dispatch.Batch(b), ok
}

// Counted answers for the whole durable. Messages with counts are rare, and the caller
// looks at single messages only if this returns true.
func (s source) Counted(message.ID, message.ID) bool { return s.durable.Counted() }

func (s source) Failed(first, last message.ID, n uint32) (message.ID, bool) {
	return s.durable.Failed(first, last, n)
}

func (s source) Watermark() message.ID { return s.durable.Watermark() }
func (s source) Limit() message.ID     { return s.durable.Limit() }

// counts returns the delivery counts of a message from the durable's record.
func (s *Core) counts(id uint64, m message.ID) (ended, possible uint32) {
	d, ok := s.Machine.Durable(id)
	if !ok {
		return 0, 0
	}
	return d.Counts(m)
}
