package salvage

import (
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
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

type entry struct {
	generation uint32
	index      uint64
	written    uint64
	commands   [][]byte
}

func find(t *testing.T, list ...entry) (got []string) {
	var entries []raftlog.Remnant
	for _, e := range list {
		entries = append(entries, raftlog.Remnant{Generation: e.generation, Index: e.index, Written: e.written, Read: func() ([]byte, error) {
			return cluster.SealEntry(1, 1, e.commands...), nil
		}})
	}
	found, err := Find(entries, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range found.Batches {
		if err := found.Messages(&b, func(m *message.Message) error {
			got = append(got, b.Store+" "+string(m.Body))
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return got
}

func TestEachMessageComesOnce(t *testing.T) {
	first, loose := batchOf(t, "a", "b"), store.AppendPublish(nil, 2, 0, 0, 0, batchOf(t, "c"))
	repeats := entry{1, 6, 1, [][]byte{store.AppendPublish(nil, 1, 9, 2, 1, first), loose, loose}} // two batches have no session
	got := find(t,
		entry{1, 5, 1, [][]byte{store.AppendPublish(nil, 1, 9, 1, 1, first)}},
		repeats, repeats, // the entry has moved
		entry{1, 7, 1, [][]byte{rewritten(t, 5, first)}},
		entry{1, 8, 1, [][]byte{rewritten(t, 2, batchOf(t, "acknowledged", "d"))}}, // entry 2 is released
		entry{1, 9, 1, [][]byte{store.AppendPublish(nil, 1, 9, 2, 2, []byte("no batch")), store.AppendResume(nil)}},
		entry{1, 10, 1, [][]byte{store.AppendDeploy(nil, &statepb.Deploy{Stores: []*statepb.Store{{Id: 1, Name: "jobs"}}})}})
	if want := []string{"jobs a", "jobs b", "store-2 c", "store-2 c", "jobs d"}; !slices.Equal(got, want) {
		t.Errorf("found %q", got)
	}
}

// A store moves to another cluster and back. The journal has moved its first entry.
func TestJournalDecidesBetweenLogs(t *testing.T) {
	post := func(body string) [][]byte { return [][]byte{store.AppendPublish(nil, 1, 0, 0, 0, batchOf(t, body))} }
	got := find(t, entry{1, 1, 20, post("a")}, entry{1, 2, 10, post("b")}, entry{1, 3, 40, post("d")}, entry{2, 1, 30, post("c")})
	if want := []string{"store-1 a", "store-1 b", "store-1 c", "store-1 d"}; !slices.Equal(got, want) {
		t.Errorf("found %q", got)
	}
}
