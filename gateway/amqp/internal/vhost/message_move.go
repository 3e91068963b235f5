package vhost

import (
	"context"

	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
)

// MovedTo returns what a queue gets in place of a message that an operator moves there. It needs Parse.
//
// The copy counts as a new publish, as with RabbitMQ's shovel. It keeps x-death, but its next death begins that header anew.
// The gateway would otherwise take its second way through the same queues for a cycle, and drop it.
func (m *Message) MovedTo(q *topology.Queue) *message.Message {
	m.dead = false
	s := m.stored(m.fields(), m.lifetime(q, false))
	if q.Quorum && m.Priority > normalPriority {
		s.SetInt(fieldUrgent, 1)
	}
	s.SetBool(queuename.FieldPrefix+q.ID, true)
	return s
}

// ExpiresAtOnce reports whether the message would hardly outlive its arrival in a queue. It needs Parse.
func (m *Message) ExpiresAtOnce(q *topology.Queue) bool {
	ttl := m.lifetime(q, false).ttl
	return ttl > 0 && ttl < shortTTL
}

// EntryOf returns the key of a queue in the topology, and a revision at which the queue is alive. That is 0 if it was deleted.
func (h *Host) EntryOf(ctx context.Context, q *topology.Queue) (key string, revision message.ID, _ error) {
	key = topology.QueuePrefix + q.ID
	entry, err := h.m.Get(ctx, key)
	if err != nil {
		return key, 0, err
	}
	stored := topology.DecodeQueue(q.ID, string(entry.Value))
	if len(entry.Value) == 0 || stored.Gone || stored.Decided() != nil {
		return key, 0, nil
	}
	return key, entry.Revision, nil
}
