package topology

import (
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestLargeTopologyStopsWhileMemoryIsShort(t *testing.T) {
	s, short, limit := newStored(t), true, uint64(1<<30)
	s.ShortOfMemory = func() (bool, uint64) { return short, limit }
	e := s.Edit("door", s.newID)
	declares := func(name string) {
		t.Helper()
		if err := e.declare(Declaration{Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	declares("old")
	limit = 100
	declares("old")
	checkError(t, e.declare(Declaration{Name: "new"}), wire.PreconditionFailed, "short of memory")
	if _, err := e.AddConsumer("old", Consumer{ID: "c"}); err != nil {
		t.Errorf("nobody can drain the queue: %v", err)
	}
	limit = 10 * uint64(s.bytes)
	if err := e.declare(Declaration{Name: "replies", AutoDelete: true}); err != nil {
		t.Errorf("a worker gets no queue of its own: %v", err)
	}
	short = false
	declares("new")
}

func TestLargeTopologyStopsOnAFullDisk(t *testing.T) {
	s := newStored(t)
	s.HasFullDisks = func() bool { return true }
	e := s.Edit("door", s.newID)
	if err := e.declare(Declaration{Name: "old"}); err != nil {
		t.Fatal(err)
	}
	e.bytes += onFullDisks
	checkError(t, e.declare(Declaration{Name: "new"}), wire.PreconditionFailed, "nearly full")
	for _, d := range []Declaration{{Name: "old"}, {Name: "replies", AutoDelete: true}} {
		if err := e.declare(d); err != nil {
			t.Errorf("a worker does not get queue %s: %v", d.Name, err)
		}
	}
}
