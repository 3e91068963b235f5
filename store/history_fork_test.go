package store

import (
	"math/rand/v2"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

func forkAt(revision uint64, floor uint32) []byte {
	return AppendFork(nil, &statepb.Fork{
		Definition: AppendDeploy(nil, &statepb.Deploy{Revision: revision, Stores: twoStores()}),
		Floors:     []*statepb.EpochFloor{{Store: 1, Epoch: floor}, {Store: 2, Epoch: floor}}, TokenFloor: 5e15,
	})
}

// formedAgain returns a suspended cluster whose stores begin at a floor.
func formedAgain(t *testing.T, floor uint32) *loader {
	l := &loader{t: t, rnd: rand.New(rand.NewPCG(uint64(floor), 8)), m: New(), twin: New(), disk: disk{}, log: map[uint64][]byte{}, now: 1e14}
	l.want(Invalid, forkAt(3, floor))
	l.want(OK, AppendRaise(nil, LevelFork))
	l.want(OK, forkAt(3, floor))
	l.want(OK, AppendSuspendUnused(nil, 0))
	return l
}

// inherit loads the whole state of another cluster, and resumes.
func (l *loader) inherit(from *loader, lineage uint64) {
	l.t.Helper()
	file, _ := from.save()
	manifest, list := parts(l.t, file, 2)
	c := begin(l.m.LastLoad()+1, manifest, 1, 2)
	for i, to := range c.Stores {
		c.Stores[i] = TargetOf(manifest, to.Name, to.Store, lineage)
	}
	c.LastToken = manifest.LastToken
	l.load(c, list)
	l.restart()
	l.want(OK, AppendResume(nil))
}

func (l *loader) flights() Store {
	st, _ := l.m.Store(1)
	return st
}

func withThreeFlights(t *testing.T) (l *loader, session uint64) {
	l = newLoader(t, 1, twoStores()...)
	l.want(OK, AppendResume(nil))
	session = l.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	l.want(OK, AppendPublish(nil, 1, session, 1, 1, plainBatch(t, 1, 3)))
	return l, session
}

func TestForkKeepsMessagesAndSessionsButNoIDs(t *testing.T) {
	old, x := withThreeFlights(t)
	l := formedAgain(t, 8)
	l.want(Stale, forkAt(3, 16))
	l.want(OK, forkAt(4, 16)) // it creates no store
	l.inherit(old, 77)
	st := l.flights()
	if want := []Fork{{Last: 3, Epoch: 8, LastSession: x}}; !slices.Equal(st.Forks(), want) || l.m.Lineage(Place{}, 1) != 77 {
		t.Fatalf("forks %v, lineage %d", st.Forks(), l.m.Lineage(Place{}, 1))
	}
	if st.Lost(3) || !st.Lost(4) || !st.Lost(message.MakeID(7, 1)) || st.Lost(message.MakeID(8, 0)) || st.Untouched() {
		t.Error("the store does not know what it has lost")
	}
	if s := l.m.Stats(); s[0].LastID != 3 || s[0].Durables[0].Pending != 3 || s[1].LastID != 0 {
		t.Errorf("stats %+v", s)
	}
	ifLast := func(id uint64) []byte {
		return AppendTransact(nil, 0, 1, 1, &statepb.Transact{Conditions: []*statepb.Condition{{Store: 1, LastId: id}}})
	}
	l.want(Conflict, ifLast(0))
	l.want(Conflict, ifLast(4))
	l.want(OK, ifLast(3))
	if r := l.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3))); !r.Duplicate || r.First != 1 {
		t.Errorf("a batch from before the fork: %+v", r)
	}
	if r := l.want(OK, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 4, 1))); r.First != message.MakeID(8, 1) {
		t.Errorf("the next message is %v", r.First)
	}

	// A move keeps forks and tokens, and adds no fork.
	moved := newLoader(t, 2, twoStores()...)
	moved.want(OK, AppendRaise(nil, LevelFork))
	moved.inherit(l, 77)
	if st := moved.flights(); !slices.Equal(st.Forks(), l.flights().Forks()) || st.LastID() != message.MakeID(8, 1) || st.Reused(st.LastID()+1) {
		t.Errorf("after a move: forks %v, last id %v", st.Forks(), st.LastID())
	}
	moved.want(OK, AppendJoin(nil, &statepb.Join{Lock: true, Name: "lock", Member: 1, Lease: 1e9}))
	if token := moved.m.Roster(RosterName{true, "lock"}).Token; token <= 5e15 {
		t.Errorf("token %d is below the floor", token)
	}
}

func TestManyForks(t *testing.T) {
	l, _ := withThreeFlights(t)
	for i := range uint32(maxForks + 2) {
		next := formedAgain(t, 8*(i+1))
		next.inherit(l, 77)
		l = next
	}
	if other, _ := l.m.Store(2); !other.Untouched() {
		t.Error("forks have made an unused store a used one")
	}
	if _, ok := l.flights().ForkAfter(0); ok || len(l.flights().Forks()) != maxForks || !l.flights().Lost(2) || l.flights().Untouched() {
		t.Errorf("forks %v", l.flights().Forks())
	}
}

// A file from another realm may have the epoch of the floor, or a higher one.
func TestLoadAboveTheFloor(t *testing.T) {
	old, _ := withThreeFlights(t)
	high := formedAgain(t, 800)
	high.inherit(old, 0)
	l := formedAgain(t, 8)
	l.inherit(high, 0)
	if got := l.flights().LastID(); got != message.MakeID(800+EpochGap, 0) {
		t.Errorf("the store continues after %v", got)
	}
}

func TestRestoreRecordsItsLastID(t *testing.T) {
	old, _ := withThreeFlights(t)
	_, want := old.save()
	l := newLoader(t, 2, twoStores()...)
	l.want(OK, AppendRaise(nil, LevelFork))
	l.inherit(old, 0)
	l.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 4, 2)))
	moved := newLoader(t, 3, twoStores()...)
	moved.want(OK, AppendRaise(nil, LevelFork))
	moved.inherit(l, 77)
	for _, st := range []Store{l.flights(), moved.flights()} {
		if st.LastID() != want.Stores[0].LastID+2 || st.Reused(3) || !st.Reused(4) {
			t.Errorf("last id %v, history %+v", st.LastID(), st.s.history)
		}
	}
}

func TestLoadRefusesImpossibleForks(t *testing.T) {
	old, _ := withThreeFlights(t)
	file, _ := old.save()
	manifest, list := parts(t, file, 100)
	l := formedAgain(t, 8)
	c := begin(1, manifest, 1, 2)
	c.Stores[0].Forks = []*statepb.IdFork{{Last: 1, Epoch: 5}, {Last: 2, Epoch: 6}}
	l.want(LoadRefused, AppendLoadBegin(nil, c))
	c.Stores[0].Forks = c.Stores[0].Forks[:1] // the file is in epoch 0
	l.want(OK, AppendLoadBegin(nil, c))
	for i := range list {
		l.want(OK, AppendLoadPart(nil, 1, uint64(i), &list[i]))
	}
	l.want(LoadRefused, AppendLoadCommit(nil, 1, uint64(len(list))))
}
