package raftlog

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// If little of a segment is needed, the engine moves its entries. It stops at an entry
// whose position is damaged, and that does not end the process.
func TestMoveBesideADamagedPosition(t *testing.T) {
	o := testOptions(t, Async, vfs.NewMem())
	o.Logger = nil
	o.eager = true
	e, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	l, err := e.Create(7, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	if err != nil {
		t.Fatal(err)
	}
	appendBodies(l, 1, 100)
	dead := []cluster.Range{{Lo: 1, Hi: 3}, {Lo: 5, Hi: 90}}
	if err := l.Checkpoint(cluster.Checkpoint{Applied: 100, First: 101, Dead: dead}); err != nil {
		t.Fatal(err)
	}
	if err := journalOf(e).db.Set(positionKey(l.mu.generation, 4), []byte("damaged"), pebble.Sync); err != nil {
		t.Fatal(err)
	}
	was, err := journalOf(e).lookUp(l.mu.generation, 3)
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := e.note(); err != nil {
			t.Fatal("the process ends: ", err)
		}
	}
	l.mu.cache.drop(cluster.Range{Hi: 101}, nil)
	if _, err := l.Command(4); err == nil {
		t.Error("entry 4 reads, and its position is damaged")
	}
	if _, err := l.Command(3); err != nil {
		t.Error(err)
	}
	if is, err := journalOf(e).lookUp(l.mu.generation, 3); err != nil || is.at == was.at {
		t.Errorf("entry 3 was not moved from %v: %v", was.at, err)
	}
}
