package raftlog

import (
	"maps"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// Open does not wait until the engine has counted its backlog. Entries that change
// during the count are counted once, whether the count had reached them or not.
func TestBacklogIsCountedLater(t *testing.T) {
	o := testOptions(t, Async, vfs.NewMem())
	o.SegmentBytes = 64 << 10
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	l, err := e.Create(7, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	if err != nil {
		t.Fatal(err)
	}
	const last = 3 * countAtOnce
	appendBodies(l, 1, last)
	if err := l.Checkpoint(cluster.Checkpoint{Applied: last, First: last + 1}); err != nil {
		t.Fatal(err)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if e, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if l, err = e.Open(7); err != nil {
		t.Fatal(err)
	}
	if journalOf(e).countSome() {
		t.Fatal("all is counted in one step; the test needs more entries")
	}
	c, err := l.Capture()
	if err != nil {
		t.Fatal(err)
	}
	// All entries of the first segments are dead, and some entries of the others.
	dead := []cluster.Range{{Lo: 1, Hi: 500}}
	for i := uint64(500); i < last; i += 7 {
		dead = append(dead, cluster.Range{Lo: i, Hi: i + 1})
	}
	appendBodies(l, last+1, last+100)
	if err := l.Checkpoint(cluster.Checkpoint{Applied: last + 100, First: last + 50, Dead: dead}); err != nil {
		t.Fatal(err)
	}
	if err := e.note(); err != nil {
		t.Fatal(err)
	}
	journalOf(e).checkAccount(t)
	full := journalOf(e).journal.Full()
	if err := c.Entries([]cluster.Range{{Lo: 1, Hi: last + 1}}, func(uint64, []byte) error { return nil }); err != nil {
		t.Errorf("a capture from before the count: %v", err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if err := e.note(); err != nil {
		t.Fatal(err)
	}
	if after := journalOf(e).journal.Full(); len(after) == 0 || after[0] <= full[0] {
		t.Errorf("segments from %d on are there, before the capture was closed from %d on", after[0], full[0])
	}
	journalOf(e).checkAccount(t)
}

// checkAccount compares the account with what is needed of each segment.
func (s *journalShelf) checkAccount(t *testing.T) {
	t.Helper()
	if !s.countCold() {
		t.Error("not all is counted")
	}
	want := map[uint64]int64{}
	for generation, h := range s.mu.hot {
		for i := range h.entries {
			want[h.entries[i].at.Segment] += h.entries[i].size()
		}
		err := s.cold(s.db, generation, cluster.Range{Hi: math.MaxUint64}, func(_ uint64, p placed) bool {
			want[p.at.Segment] += p.size()
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	have := maps.Clone(s.mu.live)
	maps.DeleteFunc(have, func(_ uint64, bytes int64) bool { return bytes == 0 })
	if !maps.Equal(have, want) {
		t.Errorf("the account says %v, needed are %v", have, want)
	}
}
