package store

import (
	"reflect"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

func twoStores() []*statepb.Store {
	return []*statepb.Store{
		{Id: 1, Name: "flights", Durables: []*statepb.Durable{standard(10, "audit")}},
		{Id: 2, Name: "other", Durables: []*statepb.Durable{standard(20, "audit")}},
	}
}

// A lift ends only the seal of a move that the realm has lost.
func TestLiftEndsTheSealOfALostMove(t *testing.T) {
	l := newLoader(t, 2, twoStores()...)
	l.want(OK, AppendResume(nil))
	l.want(OK, AppendRaise(nil, LevelSeal))
	publish := AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 1, 1))
	l.want(OK, AppendSeal(nil, 1, 4))
	l.want(OK, AppendLift(nil, 1, 3, 0, 0))
	l.want(Sealed, publish)
	l.want(OK, AppendLift(nil, 1, 100, 0, 0))
	l.want(OK, publish)

	l.want(OK, AppendSeal(nil, 1, 4))
	l.want(OK, AppendSeal(nil, 1, 101)) // the store moves again before the lift arrives
	l.restart()
	l.want(OK, AppendLift(nil, 1, 100, 0, 0))
	l.want(Sealed, publish)
}

// A sealed store stays as it was copied, also in a cluster that runs and after a restart.
func TestSealedStoreRefusesEveryChange(t *testing.T) {
	l := newLoader(t, 2, twoStores()...)
	l.want(OK, AppendResume(nil))
	x := l.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	y := l.want(OK, AppendOpenSession(nil, 2, 0, 0)).Session
	b := plainBatch(t, 1, 3)
	create := &statepb.CreateDurable{Store: 1, Name: "made", Kind: uint32(durable.KindShared)}
	made := l.want(OK, AppendCreateDurable(nil, create)).Durable
	l.want(OK, AppendPublish(nil, 1, x, 1, 1, b))
	_, manifest := l.save("flights")

	l.want(Invalid, AppendSeal(nil, 1, 4)) // level 0 has no seals
	l.want(OK, AppendRaise(nil, LevelSeal))
	l.want(NoSuchStore, AppendSeal(nil, 3, 4))
	l.want(OK, AppendSeal(nil, 1, 4))
	if got := l.twin.Events().Sealed; !slices.Equal(got, []uint64{10, made}) {
		t.Errorf("the dispatch is told of durables %v", got)
	}
	l.restart()
	if r := l.want(OK, AppendSeal(nil, 1, 4)); !r.Duplicate {
		t.Error("the store is sealed twice")
	}
	all := []Range{{1, 3}}
	into := func(store uint64) *statepb.Transact {
		return &statepb.Transact{Posts: []*statepb.Post{{Store: store, Bytes: uint32(len(b))}}}
	}
	for _, c := range [][]byte{
		AppendPublish(nil, 1, x, 1, 2, b),
		AppendPublish(nil, 1, 0, 0, 0, b),
		append(AppendPublishMoreHeader(nil, 1, x, 1, 2), b...),
		AppendSettle(nil, 10, all),
		AppendRelease(nil, 10, all, true),
		AppendHold(nil, 10, 1, all),
		AppendWatermark(nil, 10, 3),
		AppendOpenSession(nil, 1, 0, 0),
		AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "more", Kind: create.Kind}),
		AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "more", Kind: create.Kind}, nil),
		AppendDeleteDurable(nil, made),
		AppendAttach(nil, 10, 1, 1),
		AppendPurge(nil, &statepb.Purge{Store: 1}),
		AppendPurge(nil, &statepb.Purge{Durable: 10}),
		AppendPause(nil, 10, true),
		AppendRewind(nil, 10, &statepb.Start{Id: 1}),
		AppendTransact(nil, x, 1, 2, into(2), b), // its session moves
		AppendTransact(nil, y, 1, 1, into(1), b),
		AppendTransact(nil, y, 1, 1, &statepb.Transact{Settles: []*statepb.SettleIn{{Durable: 10, Ranges: []uint64{1, 3}}}}),
	} {
		l.want(Sealed, c)
	}
	l.want(OK, AppendTransact(nil, y, 1, 1, into(2), b)) // the refusals took no sequence
	if _, now := l.save("flights"); !reflect.DeepEqual(now.Stores, manifest.Stores) {
		t.Errorf("the sealed store has changed to %+v", now.Stores)
	}

	l.want(OK, AppendSuspend(nil, 0))
	load := begin(1, manifest, 1)
	load.Replace = true
	l.want(Sealed, AppendLoadBegin(nil, load))
	l.want(OK, AppendResume(nil))
	l.want(OK, AppendDeploy(nil, &statepb.Deploy{Revision: 4, Stores: twoStores()[1:]}))
	if l.m.seals != 0 || l.twin.seals != 0 {
		t.Error("the seal has outlived its store")
	}
}

// A load changes the lineages of its own stores only, and none if it continues a history. At level 0 it
// changes all of them, as it did in release 0.2.0.
func TestLoadsAndLineages(t *testing.T) {
	from := newLoader(t, 3, twoStores()...)
	from.want(OK, AppendResume(nil))
	from.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 1, 3)))
	file, _ := from.save("flights")
	manifest, list := parts(t, file, 1)
	at := Place{Cluster: 16}
	for _, level := range []Level{0, LevelLineage} {
		l := newLoader(t, 4, twoStores()...)
		if level > 0 {
			l.want(OK, AppendRaise(nil, level))
		}
		other := func() [2]uint64 { return [2]uint64{l.m.Lineage(at, 2), l.m.DurableLineage(at, 2, 20)} }
		before := other()
		c := begin(1, manifest, 1)
		c.Stores[0].Lineage = 77
		l.load(c, list)
		if kept := level > 0; (l.m.Lineage(at, 1) == 77) != kept || (other() == before) != kept {
			t.Errorf("level %d: the loaded store has lineage %d, the other one %v after %v", level, l.m.Lineage(at, 1), other(), before)
		}
		c = begin(2, manifest, 1)
		c.Replace = true
		l.load(c, list)
		if l.m.Lineage(at, 1) == 77 || (other() == before) != (level > 0) {
			t.Errorf("level %d: after a second load the lineages are %d and %v", level, l.m.Lineage(at, 1), other())
		}
	}
}
