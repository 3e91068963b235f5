package raftlog

import (
	"bytes"
	"errors"
	"testing"

	"github.com/perdure/perdure/cluster"
)

func TestHeldEntryOutlivesItsCheckpoint(t *testing.T) {
	l := partedLog(t)
	for _, index := range []uint64{3, 3, 5, 7} {
		l.Hold(index)
	}
	l.holds.bytes = maxRescued - partedBytes // so that 3 fits, and 7 does not
	for _, dead := range []cluster.Range{{Lo: 1, Hi: 5}, {Lo: 6, Hi: 41}} {
		if err := l.Checkpoint(cluster.Checkpoint{Applied: 40, First: 41, Dead: []cluster.Range{dead}}); err != nil {
			t.Fatal(err)
		}
	}
	want := func(index uint64, readable bool) {
		t.Helper()
		data, err := l.Command(index)
		if readable && !bytes.Equal(data, partedData(index)) || !readable && !errors.Is(err, cluster.ErrCollected) {
			t.Errorf("entry %d has %d bytes: %v", index, len(data), err)
		}
	}
	want(4, false)
	want(5, true)
	want(7, false)
	for range 2 {
		want(3, true)
		l.Release(3)
	}
	want(3, false)
	if n := l.RescuedBytes(); n != maxRescued-partedBytes {
		t.Errorf("%d bytes still count", n)
	}
}
