package store

import (
	"math"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

func TestRestoreContinuesAtItsFloor(t *testing.T) {
	old, _ := withThreeFlights(t)
	file, _ := old.save()
	manifest, list := parts(t, file, 2)
	for _, c := range []struct {
		what    string
		level   Level
		lineage uint64
		next    message.ID
	}{
		{"a restore", LevelRestore, 0, message.MakeID(417, 1)},
		{"below the level", LevelRestore - 1, 0, 4},
		{"a move", LevelRestore, 77, 4},
	} {
		t.Run(c.what, func(t *testing.T) {
			l := newLoader(t, 2, twoStores()...)
			l.want(OK, AppendRaise(nil, c.level))
			load := begin(7, manifest, 1, 2)
			load.Stores[0].Lineage = c.lineage
			l.want(OK, AppendLoadBegin(nil, load))
			for i := range list {
				l.want(OK, AppendLoadPart(nil, 7, uint64(i), &list[i]))
			}
			l.want(OK, AppendLoadCommitOf(nil, &statepb.LoadCommit{Load: 7, Parts: uint64(len(list)), Floor: 417}))
			l.restart()
			l.want(OK, AppendResume(nil))
			if got := l.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 4, 1))).First; got != c.next {
				t.Errorf("the next message is %v, want %v", got, c.next)
			}
			if st, jumps := l.flights(), c.next != 4; st.Lost(3) || st.Lost(4) != jumps || st.RestoredFrom(0) != jumps {
				t.Errorf("the store has the history %+v", st.s.history)
			}
		})
	}
}

// A state without epochs left must still load.
func TestNoFloorAfterTheLastEpoch(t *testing.T) {
	if floor := RestoreFloor(math.MaxUint16 - 1); floor != 0 {
		t.Errorf("the floor %d follows the last epochs", floor)
	}
}

// A program has handled all messages of the backup, and continues with the next id.
func TestStartBehindARestoredFile(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelRestore))
	r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 2}})
	r.want(OK, r.batchOf(1, 5))
	r.m.forkStore(r.m.store(1), 3, 0)
	r.m.storeTrack.Touch(&r.m.store(1).mark, 1)
	gone := func(id uint64) bool {
		st, _ := r.m.Store(1)
		return r.m.Reach(st, &statepb.Start{Id: id}, time.Time{}, time.Time{}).Gone
	}
	r.want(OK, r.batchOf(1, 2))
	if gone(6) || !gone(5) {
		t.Errorf("the store has all since the restore: the start 6 is gone: %v, and 5: %v", gone(6), gone(5))
	}
	r.want(OK, r.batchOf(1, 1))
	if !gone(6) {
		t.Error("the start 6 is accepted without the first message after the restore")
	}
}

func TestLosslessLoadKeepsDynamicDurables(t *testing.T) {
	for _, c := range []struct {
		what    string
		level   Level
		lineage uint64
		keeps   bool
	}{
		{"nothing is lost", LevelKeepsDurables, 77, true},
		{"below the level", LevelKeepsDurables - 1, 77, false},
		{"a new lineage", LevelKeepsDurables, 0, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			l, _ := withThreeFlights(t)
			l.want(OK, AppendRaise(nil, c.level))
			id := l.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "mine", Kind: 2})).Durable
			l.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 2, 2)))
			l.want(OK, AppendSuspend(nil, 0))
			file, _ := l.save()
			manifest, list := parts(t, file, 2)
			load := begin(7, manifest, 1, 2)
			load.Replace, load.Stores[0].Lineage = true, c.lineage
			l.load(load, list)
			if d, _ := l.m.DurableByName(1, "mine"); (d.ID() == id) != c.keeps || d.Pending().Len() != 2 {
				t.Errorf("durable %d is now %d, and has %v", id, d.ID(), d.Pending())
			}
		})
	}
}
