package salvage

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

func batchOf(t *testing.T, bodies ...string) []byte {
	var b message.Builder
	for _, body := range bodies {
		if err := b.AddBody([]byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	return b.AppendTo(nil, message.Options{})
}

// rewritten returns a compaction that keeps the second message of a batch in an entry.
func rewritten(t *testing.T, entry uint64, batch []byte) []byte {
	s := store.Sparse{Store: 1}
	s.Batch, s.Runs = store.Batch{First: 1, Count: 2, Index: entry, Bytes: uint32(len(batch))}, []store.Range{{First: 2, Last: 2}}
	c, err := store.AppendCompact(nil, &s, batch)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestEachMessageComesOnce(t *testing.T) {
	var got []string
	f := newFinder(func(m *Message) error {
		got = append(got, m.Store+" "+string(m.Body))
		return nil
	})
	first, loose := batchOf(t, "a", "b"), store.AppendPublish(nil, 2, 0, 0, 0, batchOf(t, "c"))
	for _, e := range []struct {
		index    uint64
		commands [][]byte
	}{
		{5, [][]byte{store.AppendPublish(nil, 1, 9, 1, 1, first)}},
		{6, [][]byte{store.AppendPublish(nil, 1, 9, 2, 1, first), loose, loose}}, // a repeat, and two batches without a session
		{6, [][]byte{store.AppendPublish(nil, 1, 9, 2, 1, first), loose, loose}}, // the entry has moved
		{7, [][]byte{rewritten(t, 5, first)}},
		{8, [][]byte{rewritten(t, 2, batchOf(t, "acknowledged", "d"))}}, // entry 2 is released
		{9, [][]byte{store.AppendPublish(nil, 1, 9, 2, 2, []byte("no batch")), store.AppendResume(nil)}},
	} {
		if err := f.commands(e.index, 0, e.commands); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"store-1 a", "store-1 b", "store-2 c", "store-2 c", "store-1 d"}; !slices.Equal(got, want) {
		t.Errorf("found %q", got)
	}
}
