package topology

import "github.com/perdure/perdure/gateway/amqp/internal/wire"

// memoryShare divides a server's memory limit into the part that a topology may always have.
const memoryShare = 20

// roomToGrow is room for a new queue, exchange or binding. A large topology does not grow while its server is short of memory.
// A small one does, because the workers that drain a backlog may need queues of their own.
func (t *Topology) roomToGrow(args wire.Table) error {
	if t.ShortOfMemory == nil {
		return t.room(args)
	}
	bytes := uint64(t.bytes) + uint64(t.routerBytes)
	if short, limit := t.ShortOfMemory(); short && bytes > limit/memoryShare {
		return wire.Errorf(wire.PreconditionFailed, "the server is short of memory, and the queues, exchanges and bindings of vhost '%s' take %d of %d MiB; "+
			"delete some, or give the server more memory", t.name, bytes>>20, limit>>20)
	}
	return t.room(args)
}
