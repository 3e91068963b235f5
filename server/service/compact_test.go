package service

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// compactRig is a rig whose entries are about a MiB each, and keep one of their 100 messages.
type compactRig struct {
	*rig
	asked int
	data  []byte // of each entry with a publish
}

func newCompactRig(t *testing.T) *compactRig {
	r := &compactRig{rig: newRig(t)}
	r.s.OnPinned = func() { r.asked++ }
	var b message.Builder
	for range 100 {
		if err := b.AddBody(make([]byte, 10_000)); err != nil {
			t.Fatal(err)
		}
	}
	r.data = store.AppendPublish(make([]byte, 20), flights, 0, 0, 0, b.AppendTo(nil, message.Options{}))
	return r
}

func (r *compactRig) pin(entries int) {
	for range entries {
		first := r.run(r.data[20:]).First
		for _, d := range []uint64{audit, delays} {
			r.run(store.AppendSettle(nil, d, []store.Range{{First: first + 1, Last: first + 99}}))
		}
	}
}

// step does what a server does. It returns how many batches it has moved.
func (r *compactRig) step() (moved int, wait int64, ok bool) {
	list, wait, ok := r.s.NextSparse(false, r.now())
	for i := range list {
		c, err := store.AppendCompact(nil, &list[i], append(make([]byte, int(list[i].Offset)-20-store.PublishHeaderLen), r.data...))
		if err != nil {
			r.t.Fatal(err)
		}
		moved += int(r.run(c).Count)
		r.s.Compacted()
	}
	r.settle()
	return moved, wait, ok
}

// sweep takes steps until the service has no more work.
func (r *compactRig) sweep() (moved int) {
	for range 100 {
		n, wait, ok := r.step()
		if moved += n; !ok {
			return moved
		}
		r.pass(wait)
	}
	r.t.Fatal("compaction does not end")
	return 0
}

func TestCompactionWaitsForLastingWaste(t *testing.T) {
	r := newCompactRig(t)
	r.run(store.AppendRaise(nil, store.LevelCompact))
	r.pin(5)
	_, wait, _ := r.step()
	for _, d := range []uint64{audit, delays} { // the subscribers catch up, and other messages are in their hands
		r.run(store.AppendSettle(nil, d, []store.Range{{First: 1, Last: 500}}))
	}
	r.pin(5)
	r.pass(wait)
	if moved, _, _ := r.step(); moved > 0 {
		t.Errorf("%d new batches have moved", moved)
	}
	r.run(store.AppendSuspend(nil, 0))
	if moved := r.sweep(); moved > 0 {
		t.Errorf("%d batches of a suspended cluster have moved", moved)
	}
	r.run(store.AppendResume(nil))
	r.unlead()
	if moved := r.sweep(); moved > 0 {
		t.Errorf("a follower has moved %d batches", moved)
	}
	r.lead()
	if moved := r.sweep(); moved != 5 || r.asked != 3 {
		t.Errorf("%d batches have moved; the service has asked %d times", moved, r.asked)
	}
}

func TestRelocateLeavesOutSettledMessages(t *testing.T) {
	r := newCompactRig(t)
	r.run(store.AppendRaise(nil, store.LevelCompact))
	s := r.subscribe(delays, 1, 100)
	r.pin(5)
	was := s.got[0]
	r.sweep()
	got := len(s.ids())
	d, ok := r.s.Relocate(s.ID, was)
	if !ok || !slices.Equal(d.Ranges, []Range{{First: 1, Last: 1}}) || d.Batch.Index == was.Batch.Index || d.Bytes != was.Bytes/100 {
		t.Fatalf("%+v became %+v, %v", was, d, ok)
	}
	if r.settle(); len(s.ids()) != got+4 {
		t.Errorf("with the credit of the settled messages, the subscriber has %v", s.ids()[got:])
	}
	r.run(store.AppendSettle(nil, delays, []store.Range{{First: 1, Last: 1}}))
	if _, ok := r.s.Relocate(s.ID, d); ok {
		t.Error("a settled message is delivered")
	}
}
