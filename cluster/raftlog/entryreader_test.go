package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

const partedBytes = summedLeast + 100 // the last block is short

func partedData(index uint64) []byte {
	b := make([]byte, partedBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(index)}).Read(b)
	return b
}

func appendParted(l *Log, from, to uint64) {
	for i := from; i <= to; i++ {
		l.Append(cluster.Write{Entries: []*pb.Entry{data(i, 1, string(partedData(i)))}}, func(bool) {})
	}
	l.drain()
	l.Trim(to + 1)
}

// partedLog returns a log with 40 entries that are not cached.
func partedLog(t *testing.T) *Log {
	o := testOptions(t, Async, vfs.NewMem())
	o.SegmentBytes, o.eager = 128<<10, true
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	l, err := e.Create(7, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	if err != nil {
		t.Fatal(err)
	}
	appendParted(l, 1, 40)
	return l
}

func wantPart(t *testing.T, r *EntryReader, from, to int, whole bool) {
	t.Helper()
	got, err := r.Read(from, to)
	if err != nil || !bytes.Equal(got, partedData(r.index)[from:to]) {
		t.Fatalf("bytes %d to %d of entry %d are wrong: %v", from, to, r.index, err)
	}
	if (r.whole != nil) != whole {
		t.Fatalf("bytes %d to %d: the whole entry was read: %t", from, to, !whole)
	}
}

// summedReader returns a reader that has sums, and has looked up its entry.
func summedReader(t *testing.T, l *Log, index uint64) *EntryReader {
	t.Helper()
	r := l.EntryReader(index, nil)
	wantPart(t, &r, 0, 1, true)
	r = l.EntryReader(index, r.NewSums())
	wantPart(t, &r, 0, 1, false)
	return &r
}

func TestEntryReaderBounds(t *testing.T) {
	l := partedLog(t)
	r := summedReader(t, l, 3)
	edges := []int{0, 1, 1023, 1024, 1025, summedLeast, partedBytes - 1, partedBytes}
	for i, from := range edges {
		for _, to := range edges[i:] {
			wantPart(t, r, from, to, false)
		}
	}
	for _, bad := range [][2]int{{-1, 1}, {2, 1}, {0, partedBytes + 1}} {
		if _, err := summedReader(t, l, 3).Read(bad[0], bad[1]); !errors.Is(err, ErrOutside) {
			t.Errorf("%v: %v", bad, err)
		}
	}
	if err := l.engine.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Read(0, 1); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestEntryReaderOutlivesItsSegment(t *testing.T) {
	l := partedLog(t)
	moved, dead := summedReader(t, l, 3), summedReader(t, l, 4)
	if err := l.Checkpoint(cluster.Checkpoint{Applied: 40, First: 41, Dead: []cluster.Range{{Lo: 1, Hi: 3}, {Lo: 4, Hi: 41}}}); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := l.engine.note(); err != nil {
			t.Fatal(err)
		}
	}
	appendParted(l, 41, 100) // into the released files
	wantPart(t, moved, 2000, 3000, true)
	wantPart(t, new(l.EntryReader(3, moved.sums)), 2000, 3000, false)
	for _, r := range []*EntryReader{dead, new(l.EntryReader(4, dead.sums))} {
		if _, err := r.Read(2000, 3000); !errors.Is(err, cluster.ErrCollected) {
			t.Errorf("a dead entry: %v", err)
		}
	}
}

func TestEntryReaderNoticesDamage(t *testing.T) {
	l := partedLog(t)
	r := summedReader(t, l, 3)
	o := l.engine.opts
	name := o.FS.PathJoin(o.Dir, dataDir, journalDir, fmt.Sprintf("%016x.seg", r.sums.place.Load().at.Segment))
	f, err := o.FS.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte("damage"), int64(r.sums.place.Load().at.Offset)+5000)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	wantPart(t, r, 0, 2000, false)
	var corrupt *CorruptError
	if _, err := r.Read(3000, 5100); !errors.As(err, &corrupt) {
		t.Errorf("damaged bytes: %v", err)
	}
}

func TestLaterReadersKnowThePlaceOfAnEntry(t *testing.T) {
	l := partedLog(t)
	sums := summedReader(t, l, 3).sums
	place := sums.place.Load()
	wantPart(t, new(l.EntryReader(3, sums)), 5, 9, false)
	if place == nil || sums.place.Load() != place {
		t.Error("the second reader has looked the entry up again")
	}
}

func TestSumsOfAPartOfAnEntry(t *testing.T) {
	l := partedLog(t)
	const from, to = 700, 5000
	for _, c := range []struct {
		from, to int
		whole    bool
	}{{from, to, false}, {from + 1024, to - 1, false}, {from - 1, from + 1, true}, {to - 1, to + 1, true}} {
		r := l.EntryReader(3, l.SumsOf(partedData(3)[from:to], from))
		wantPart(t, &r, c.from, c.to, c.whole)
	}
	r := l.EntryReader(3, l.SumsOf(partedData(4)[from:to], from))
	wantPart(t, &r, from, from+1, true) // sums of other bytes verify nothing
}

func TestEntryReaderKeepsNoLargeRest(t *testing.T) {
	l := partedLog(t)
	large := bytes.Repeat(partedData(41), 2*largeEntry/partedBytes)
	l.Append(cluster.Write{Entries: []*pb.Entry{data(41, 1, string(large))}}, func(bool) {})
	l.drain()
	l.Trim(42)
	r := l.EntryReader(41, nil)
	wantPart(t, &r, 0, 100, false)
	if r.NewSums() == nil || r.NewSums() != nil {
		t.Error("later readers must get the sums, once")
	}
	r.ReadWhole()
	wantPart(t, &r, 100, 200, false)
	wantPart(t, &r, 200, 300, false)
}
