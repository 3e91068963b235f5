package topology

import (
	"testing"

	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

func TestLargeTopologyStopsWhileMemoryIsShort(t *testing.T) {
	s, short, limit := newStored(t), true, uint64(1<<30)
	s.ShortOfMemory = func() (bool, uint64) { return short, limit }
	queue := func(name string) func(*Editor) error {
		return func(e *Editor) error { return e.declare(Declaration{Name: name}) }
	}
	s.must(queue("old"))
	limit = 100
	s.must(queue("old"))
	checkError(t, s.change("door", queue("new")), wire.PreconditionFailed, "short of memory")
	short = false
	s.must(queue("new"))
}
