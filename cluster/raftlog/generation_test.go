package raftlog

import (
	"encoding/binary"
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/perdure/perdure/cluster/clustertest"
)

// A server that returns gets the snapshots of all its groups at once, and each takes a generation.
func TestCounterOfGenerationsNeverFalls(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	s := journalOf(newJournalRig(t, Async).engine).pebbleShelf
	for range 200 {
		var all sync.WaitGroup
		for range 64 {
			all.Go(func() { s.generation() })
		}
		all.Wait()
		highest := s.next.Load() - 1
		stored, err := s.value(s.db, appendKey(nil, 0, kindCounter))
		if err != nil || binary.BigEndian.Uint32(stored) <= highest {
			t.Fatalf("generation %x is in use, and the stored counter is %x: %v", highest, stored, err)
		}
	}
}

func TestOpeningCorrectsALowCounterOfGenerations(t *testing.T) {
	r := newJournalRig(t, Sync)
	used, key := r.stream.generation(), appendKey(nil, 0, kindCounter)
	err := journalOf(r.engine).db.Set(key, sealed(key, binary.BigEndian.AppendUint32(nil, used)), nil)
	if err := errors.Join(err, r.engine.Close()); err != nil {
		t.Fatal(err)
	}
	r.open()
	fresh, err := r.engine.Create(9, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	if err != nil {
		t.Fatal(err)
	}
	if fresh.generation() <= used {
		t.Errorf("the new copy has generation %d, and an older one has %d", fresh.generation(), used)
	}
}

// Each of the two copies would read the pages and entries of the other.
func TestCopiesThatShareAGenerationAreDamaged(t *testing.T) {
	r := newJournalRig(t, Sync)
	journalOf(r.engine).next.Store(r.stream.generation())
	_, err := r.engine.Create(9, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	if err := errors.Join(err, r.engine.Close()); err != nil {
		t.Fatal(err)
	}
	r.open()
	for _, group := range []uint64{8, 9} {
		if _, err := r.engine.Open(group); !errors.Is(err, ErrCorrupt) {
			t.Errorf("group %d opens with %v", group, err)
		}
	}
	if _, err := r.engine.Open(7); err != nil {
		t.Errorf("a group with its own generation opens with %v", err)
	}
	// The server replaces one copy after the other, and may restart in between.
	if err := errors.Join(r.engine.Remove(8), r.engine.Close()); err != nil {
		t.Fatal(err)
	}
	r.open()
	if _, err := r.engine.Open(9); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the remaining copy opens with %v", err)
	}
	if _, err := r.engine.Open(7); err != nil {
		t.Errorf("beside the remaining copy, a sound one opens with %v", err)
	}
}
