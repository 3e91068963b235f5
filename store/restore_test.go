package store

import (
	"math"
	"testing"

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

func TestFloorsOfRestores(t *testing.T) {
	drawn := map[uint32]bool{}
	for realm := range byte(20) {
		drawn[RestoreFloor(Place{Realm: [16]byte{realm}}, 1, 0)] = true
	}
	if len(drawn) < 19 {
		t.Errorf("20 realms draw only %d floors for one backup", len(drawn))
	}
	epoch := 0
	for load := range uint64(1000) { // each restore is of a backup of the one before
		floor := int(RestoreFloor(Place{}, load, epoch))
		if floor < epoch+EpochGap {
			t.Fatalf("restore %d continues at %d after epoch %d", load, floor, epoch)
		}
		epoch = floor
	}
	if floor := RestoreFloor(Place{}, 1, math.MaxUint16-1); floor != 0 {
		t.Errorf("the floor %d follows the last epochs", floor)
	}
}
