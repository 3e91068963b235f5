package amqp

import (
	"sync/atomic"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/rest"
)

// A server that is short of memory refuses messages, but that does not help if consumers take the memory. Yet only consumers drain a backlog.
//
// So the door counts its sources. It refuses a further one only while memory is short, and while they take a quarter of the limit.
// Even then, a queue with ready messages gets its first consumer.
//
// For example, a server has 1 GiB. Its door always takes 4,681 consumers, and further ones until the server's data reaches 512 MiB.
type sourceCount struct {
	open  atomic.Int64 // with those that are opening
	short func() (short bool, limit uint64)
	ramp  rest.Ramp // on which they return after a failure
}

const (
	// sourceBytes is what a source takes that holds messages, or whose stream this server relays. One that rests at the leader takes
	// half of that, but may stop resting at any time. BenchmarkIdleConsumers measures it.
	sourceBytes = 56 << 10
	// sourcesShare divides the server's memory limit into the part that sources may always have.
	sourcesShare = 4
)

// admitSource counts a source before it opens. q is nil for a name that stands for a durable.
func (l *lane) admitSource(q *topology.Queue) error {
	all := &l.c.door.sources
	open := all.open.Add(1)
	short, limit := all.short()
	if !short || uint64(open)*sourceBytes <= limit/sourcesShare || l.drainsAlone(q) {
		return nil
	}
	all.open.Add(-1)
	return wire.Errorf(wire.PreconditionFailed, "server %s is short of memory, and its %d consumers take about %d of %d MiB; "+
		"cancel some, connect to another server, or give this one more memory", l.c.door.host.Name(), open-1, (open-1)*sourceBytes>>20, limit>>20)
}

// drainsAlone reports whether a backlog may depend on a new source. The door knows nothing about a durable, so each connection may have one.
func (l *lane) drainsAlone(q *topology.Queue) bool {
	if q == nil {
		return l.c.sources.Load() == 0
	}
	first := true
	l.host.View(func(t *topology.Topology) {
		if c := t.FirstConsumer(q.ID); c != nil { // a new consumer has its entry already
			first = c.Owner == l.c.owner() && c.Channel == int64(l.number)
		}
	})
	if !first || l.hasSource(q) {
		return false
	}
	ready, err := l.host.Count(q)
	return err == nil && ready > 0
}

// hasSource reports whether the lane has a source for a queue.
func (l *lane) hasSource(q *topology.Queue) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for s := range l.mu.sources {
		if s.queue != nil && s.queue.ID == q.ID {
			return true
		}
	}
	return false
}

// sourceEnded follows the end of a source's subscription.
func (c *connection) sourceEnded() {
	c.sources.Add(-1)
	c.door.sources.open.Add(-1)
}
