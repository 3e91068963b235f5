package store

import (
	"math"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

var formerPlace = Place{Realm: [16]byte{1}, Cluster: 5, Epoch: 2}

// promote forks in place. Only the first store has a floor of its own.
func (l *loader) promote(floor uint16, tokens uint64) {
	l.t.Helper()
	for _, c := range ForkInPlace(formerPlace, floor, []*statepb.EpochFloor{{Store: 1, Epoch: uint32(floor)}}, tokens) {
		l.want(OK, c)
	}
	l.restart()
}

func (l *loader) token(lock string) uint64 {
	l.t.Helper()
	l.want(OK, AppendJoin(nil, &statepb.Join{Lock: true, Name: lock, Member: 1, Lease: 1e9}))
	return l.m.Roster(RosterName{true, lock}).Token
}

func TestForkInPlaceEqualsFormingAgain(t *testing.T) {
	l, x := withThreeFlights(t)
	l.want(OK, AppendSuspend(nil, 0))
	lineage := l.m.Lineage(formerPlace, 1)
	formed := formedAgain(t, 128)
	formed.inherit(l, lineage)
	l.promote(128, 2<<53)
	if !l.m.Suspended() {
		t.Error("the fork has resumed the cluster")
	}
	l.want(OK, AppendResume(nil))
	_, got := l.save()
	_, want := formed.save()
	if got.StateHash != want.StateHash || !slices.Equal(l.flights().Forks(), formed.flights().Forks()) || l.m.Lineage(Place{Epoch: 18}, 1) != lineage {
		t.Fatalf("in place %+v, formed again %+v", got, want)
	}
	if other, _ := l.m.Store(2); !other.Untouched() || other.Epoch() != 128 {
		t.Errorf("the unused store continues after %v", other.LastID())
	}
	if r := l.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3))); !r.Duplicate || r.First != 1 {
		t.Errorf("a batch from before the fork: %+v", r)
	}
	if r := l.want(OK, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 4, 1))); r.First != message.MakeID(128, 1) {
		t.Errorf("the next message is %v", r.First)
	}

	l.promote(100, 0) // the realm has lost an epoch
	if st := l.flights(); st.Epoch() != 128+EpochGap || st.Lost(3) || !st.Lost(4) || st.Lost(message.MakeID(128, 1)) || !st.Lost(message.MakeID(128, 2)) {
		t.Errorf("forks %v", st.Forks())
	}
	l.promote(math.MaxUint16, 0)
	l.promote(math.MaxUint16, 0)
	if l.m.Lineage(Place{}, 1) == lineage {
		t.Error("a store that uses ids again keeps its lineage")
	}
}

func TestTokensAfterAForkInPlace(t *testing.T) {
	l, _ := withThreeFlights(t)
	old := l.token("lock")
	l.want(OK, AppendJoin(nil, &statepb.Join{Name: "group", Member: 2, Lease: 1e9}))
	l.promote(128, 2<<53)
	l.want(Fenced, AppendJoin(nil, &statepb.Join{Name: "group", Member: 2, Lease: 1e9, Resume: true}))
	l.want(Fenced, AppendTransact(nil, 0, 1, 1, &statepb.Transact{Fences: []*statepb.Fence{{Lock: true, Name: "lock", Token: old}}}))
	first := l.token("lock")
	if first <= 2<<53 {
		t.Fatalf("token %d is below the floor", first)
	}
	// A restore loses the tokens after the backup. Only the clock says how far they have come.
	restored := newLoader(t, 2, twoStores()...)
	restored.want(OK, AppendRaise(nil, LevelFork))
	restored.inherit(l, 0)
	l.token("second")
	lost := l.token("third")
	restored.now = l.now
	if token := restored.token("lock"); token <= lost {
		t.Errorf("token %d follows %d", token, lost)
	}
}

func TestForkInPlaceEndsSealsLoadsAndBranches(t *testing.T) {
	l, _ := withThreeFlights(t)
	l.want(OK, AppendRaise(nil, LevelFork))
	l.want(OK, AppendSeal(nil, 2, 9))
	l.want(OK, AppendSuspend(nil, 0))
	file, _ := l.save("flights")
	manifest, list := parts(t, file, 2)
	c := begin(1, manifest, 1)
	c.Replace = true
	l.want(OK, AppendLoadBegin(nil, c))
	for i := range list {
		l.want(OK, AppendLoadPart(nil, 1, uint64(i), &list[i]))
	}
	for _, m := range []*Machine{l.m, l.twin} {
		m.grow(m.store(1), message.Batch{})
	}
	lost := Position{l.m.store(1).ext.branches.list[0].name, 9}
	l.promote(128, 0)
	l.want(NoSuchLoad, AppendLoadCommit(nil, 1, uint64(len(list))))
	l.want(OK, AppendResume(nil))
	l.want(OK, AppendPublish(nil, 2, 0, 0, 0, plainBatch(t, 1, 1)))
	if through, _ := l.m.store(1).reach(lost); through != 3 {
		t.Errorf("a link continues after %v, and the branch ends at 3", through)
	}
}

// The log may lack the definition of a store in which the lost entries have assigned ids.
func TestStoreThatIsDefinedAfterAForkBeginsAtItsFloor(t *testing.T) {
	l := newLoader(t, 1, twoStores()[0])
	l.promote(128, 0)
	l.want(OK, forkAt(4, 200))
	if other, _ := l.m.Store(2); other.Epoch() != 200 || l.flights().Epoch() != 128 {
		t.Errorf("the new store has epoch %d, the other %d", other.Epoch(), l.flights().Epoch())
	}
	l.want(Invalid, AppendFork(nil, &statepb.Fork{InPlace: &statepb.ForkInPlace{}}))
}
