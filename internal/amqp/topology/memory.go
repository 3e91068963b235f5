package topology

import "github.com/perdure/perdure/internal/amqp/wire"

// memoryShare divides a server's memory limit into the part that a topology may always have.
// temporaryShare does that for exclusive and auto-delete queues, and for their bindings.
const memoryShare, temporaryShare = 20, 4

// onFullDisks is the size up to which a topology may get durable entries on a full disk. That is a small part of the disk's reserve.
const onFullDisks = 1 << 20

// roomOnDisk keeps a large topology from using up the room that acknowledgements need. Workers still get their temporary queues.
func (t *Topology) roomOnDisk(temporary bool) error {
	if temporary || t.bytes <= onFullDisks || t.HasFullDisks == nil {
		return nil
	}
	if t.HasFullDisks() {
		return wire.Errorf(wire.PreconditionFailed, "a disk of vhost '%s' is nearly full, so it gets no further queues, exchanges or bindings; "+
			"acknowledge messages, or make room", t.name)
	}
	return nil
}

// roomToGrow is room for a new queue, exchange or binding. A large topology does not grow while its server is short of memory.
// A small one does, because the workers that drain a backlog may need queues of their own. q is the queue concerned, or nil.
func (t *Topology) roomToGrow(args wire.Table, q *Queue) error {
	temporary := q != nil && (q.AutoDelete || q.Owner != Owner{})
	if err := t.roomOnDisk(temporary); err != nil {
		return err
	}
	if t.ShortOfMemory == nil {
		return t.room(args)
	}
	bytes := uint64(t.bytes) + uint64(t.routerBytes)
	share := uint64(memoryShare)
	if temporary {
		share = temporaryShare
	}
	if short, limit := t.ShortOfMemory(); short && bytes > limit/share {
		return wire.Errorf(wire.PreconditionFailed, "the server is short of memory, and the queues, exchanges and bindings of vhost '%s' take %d of %d MiB; "+
			"delete some, or restart the server with more memory", t.name, bytes>>20, limit>>20)
	}
	return t.room(args)
}
