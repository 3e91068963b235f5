package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
)

// A store opens only when the cluster has the definition of a later state of the realm.
func TestClosedStoreOpensInALaterState(t *testing.T) {
	r := newRig(t)
	deploy := func(revision uint64) {
		r.want(OK, AppendDeploy(nil, &statepb.Deploy{Revision: revision, Stores: twoStores()}))
	}
	deploy(1)
	x, y := r.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session, r.want(OK, AppendOpenSession(nil, 2, 0, 0)).Session
	sequence := uint64(1)
	publish := func(code Code) {
		t.Helper()
		r.want(code, AppendPublish(nil, 1, x, 1, sequence, plainBatch(t, 1, 1)))
		if code == OK {
			sequence++
		}
		if _, closed := r.restarted().Closed(); closed != (code == Sealed) {
			t.Fatalf("after a restart, the store is closed: %v", closed)
		}
	}
	closeAt := func(revision, changes uint64) []byte {
		return AppendCloseStores(nil, RealmState{revision, changes}, []uint64{1})
	}
	reopenAt := func(revision, changes uint64) { r.want(OK, AppendReopenStores(nil, RealmState{revision, changes})) }

	r.want(OK, AppendRaise(nil, LevelClose-1))
	r.want(Invalid, closeAt(1, 5))
	r.want(OK, AppendRaise(nil, LevelClose))
	publish(OK)
	r.want(OK, closeAt(1, 5))
	publish(Sealed)
	r.want(OK, AppendPublish(nil, 2, y, 1, 1, plainBatch(t, 1, 1)))
	r.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 1, 1))) // it gets no confirmation
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 1}}))
	reopenAt(1, 5)
	publish(Sealed)
	reopenAt(2, 5) // revision 2 may delete the store
	publish(Sealed)
	reopenAt(1, 6)
	publish(OK)

	r.want(OK, closeAt(2, 7))
	r.want(OK, closeAt(1, 6)) // of a server that is behind
	deploy(2)
	reopenAt(2, 7)
	publish(Sealed)
	deploy(3)
	publish(OK)
	r.want(OK, closeAt(2, 7)) // too late
	publish(OK)
}

func TestChangeFailsIfTheDurableIsNotAsJudged(t *testing.T) {
	for level, late := range map[Level]Code{LevelChangeKeeps - 1: OK, LevelChangeKeeps: Conflict} {
		r := newRig(t)
		r.want(OK, AppendRaise(nil, level))
		x := r.deploy(&statepb.Store{})
		id := r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "work", Kind: uint32(durable.KindShared)})).Durable
		judge := func(limit uint64) []byte {
			own := EncodeOwn(&statepb.OwnRules{Rules: &statepb.Rules{MessageLimit: limit}})
			return AppendChangeDurable(nil, &statepb.ChangeDurable{Durable: id, Own: own, Judged: r.m.Judged(r.durable(id), limit)})
		}
		low, high, higher := judge(1), judge(2), judge(3)
		r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 2)))
		r.want(late, low)
		r.want(OK, high)
		r.want(late, higher) // it was compared with other rules
	}
}
