package store

import (
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// RabbitMQ's x-max-length-bytes counts only bodies. A stored message also has its properties and the names of its queues,
// so a queue that counted those would drop messages that RabbitMQ keeps.
//
// A gateway gives each message for such a queue a batch of its own. The invariant: in the store of a virtual host, a batch
// with one message counts with its body for the limits of durables. For the store and its retention, it counts with its stored size.
// For example, a body of 80 bytes takes 80 of its queue's limit, and about 210 of the virtual host's.

// countsBodies reports whether the durables of s count the bodies of new messages.
func (m *Machine) countsBodies(s *storeState) bool {
	if m.level < LevelBodies || !storename.MayHaveQueues(s.spec.name) {
		return false
	}
	return m.rules.templates[templateOf{s.id, realm.QueueTemplate}] != nil
}

// sized returns a batch of s that has only its sizes.
func (m *Machine) sized(s *storeState, b message.Batch) batch {
	sizes := batch{count: uint32(b.Count()), bytes: uint32(len(b.Bytes()))}
	if sizes.count == 1 && m.countsBodies(s) {
		sizes.body = 1 + uint32(b.Header().BodyRawLen)
	}
	return sizes
}

// weightOf returns what one message of b counts for in the limits of d.
func (d *durableState) weightOf(b *batch) uint64 {
	if b.body == 0 || d.retains() {
		return b.share()
	}
	return uint64(b.body - 1)
}

// weigh returns what the n messages from first on count for in the limits of d. All must exist.
func (d *durableState) weigh(first message.ID, n uint64) uint64 {
	return d.store.index.sum(first, n, d.weightOf)
}

// CountsBodies reports whether a message in a batch of its own counts with its body for the limits of a durable.
func (m *Machine) CountsBodies(v Durable) bool { return m.countsBodies(v.d.store) }
