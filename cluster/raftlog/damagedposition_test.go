package raftlog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// Pebble cannot read the positions of some old entries. A checkpoint that names them as
// dead must not end the process, because it would end again after each start. The
// segments of these entries are then released, even if the engine had stopped counting
// what is needed of them.
func TestDeadEntriesWithDamagedPositions(t *testing.T) {
	const last = 3000
	for name, dead := range map[string][]cluster.Range{
		"one range":  {{Lo: 1, Hi: last - 9}},
		"two ranges": {{Lo: 1, Hi: last - 9}, {Lo: last - 5, Hi: last + 1}},
	} {
		for _, gaveUp := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", gave up ", gaveUp), func(t *testing.T) { deadWithDamagedPositions(t, last, dead, gaveUp) })
		}
	}
}

func deadWithDamagedPositions(t *testing.T, last uint64, dead []cluster.Range, gaveUp bool) {
	o := testOptions(t, Async, vfs.NewMem())
	o.Logger = nil
	o.SegmentBytes = 64 << 10
	o.tune = func(o *pebble.Options) {
		for i := range o.Levels {
			o.Levels[i].BlockSize = 4 << 10
		}
	}
	fatals := make(chan error, 1)
	o.Fatal = func(err error) { fatals <- err }
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	l, err := e.Create(7, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	if err != nil {
		t.Fatal(err)
	}
	appendBodies(l, 1, last)
	if err := l.Checkpoint(cluster.Checkpoint{Applied: last, First: last + 1}); err != nil {
		t.Fatal(err)
	}
	if err := journalOf(e).db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	damageLargestTable(t, o.FS)
	if e, err = Open(o); err != nil {
		t.Fatal(err)
	}
	if l, err = e.Open(7); err != nil {
		t.Fatal(err)
	}
	full := len(journalOf(e).journal.Full())
	if gaveUp {
		if err := e.note(); err != nil {
			t.Fatal(err)
		}
		if n := len(journalOf(e).journal.Full()); n < full {
			t.Errorf("%d of %d segments are left; the engine must keep all while it cannot read which entries are needed", n, full)
		}
	}
	done := make(chan error, 1)
	go func() { done <- l.Checkpoint(cluster.Checkpoint{Applied: last, First: last + 1, Dead: dead}) }()
	select {
	case err := <-fatals:
		t.Fatalf("the process ends: %v", err) // and the engine cannot be closed
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	}
	defer e.Close()
	if err := e.note(); err != nil {
		t.Fatal(err)
	}
	for i := uint64(1); i <= last; i++ {
		_, err := l.Command(i)
		died := slices.ContainsFunc(dead, func(r cluster.Range) bool { return r.Lo <= i && i < r.Hi })
		if died == (err == nil) {
			t.Fatalf("entry %d, which died: %t, reads: %v", i, died, err)
		}
	}
	if e.Metrics().Damage == 0 {
		t.Error("the damage is not counted")
	}
	if n := len(journalOf(e).journal.Full()); n > 2 {
		t.Errorf("%d of %d segments are there, and few entries are needed", n, full)
	}
	journalOf(e).checkAccount(t)
}
