package topology

import "github.com/perdure/perdure/internal/amqp/wire"

// memoryShare divides a server's memory limit into the part that a topology may always have.
// temporaryShare does that for exclusive and auto-delete queues, and for their bindings.
const memoryShare, temporaryShare = 20, 4

// roomToGrow is room for a new queue, exchange or binding. A large topology does not grow while its server is short of memory.
// A small one does, because the workers that drain a backlog may need queues of their own. q is the queue concerned, or nil.
func (t *Topology) roomToGrow(args wire.Table, q *Queue) error {
	if t.ShortOfMemory == nil {
		return t.room(args)
	}
	bytes := uint64(t.bytes) + uint64(t.routerBytes)
	share := uint64(memoryShare)
	if q != nil && (q.AutoDelete || q.Owner != Owner{}) {
		share = temporaryShare
	}
	if short, limit := t.ShortOfMemory(); short && bytes > limit/share {
		return wire.Errorf(wire.PreconditionFailed, "the server is short of memory, and the queues, exchanges and bindings of vhost '%s' take %d of %d MiB; "+
			"delete some, or restart the server with more memory", t.name, bytes>>20, limit>>20)
	}
	return t.room(args)
}
