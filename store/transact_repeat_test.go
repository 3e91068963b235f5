package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// onEmptyStore returns a transaction of session 1 that succeeds only as the first one of its store.
func onEmptyStore(store, sequence uint64, batch []byte) []byte {
	head := &statepb.Transact{Posts: []*statepb.Post{post(store, batch)}, Conditions: []*statepb.Condition{{Store: store}}}
	return AppendTransact(nil, 1, 1, sequence, head, batch)
}

func TestDecisionsOutliveALoad(t *testing.T) {
	for _, level := range []Level{LevelRepeats - 1, LevelRepeats} {
		from := newLoader(t, 1, &statepb.Store{Id: 1, Name: "s", Durables: []*statepb.Durable{standard(10, "work")}})
		to := newLoader(t, 2, &statepb.Store{Id: 2, Name: "s", Durables: []*statepb.Durable{standard(20, "work")}})
		from.want(OK, AppendRaise(nil, level))
		to.want(OK, AppendRaise(nil, level))
		from.want(OK, AppendResume(nil))
		from.want(OK, AppendOpenSession(nil, 1, 0, 0))
		batch := plainBatch(t, 1, 2)
		first := from.want(OK, onEmptyStore(1, 1, batch))
		from.want(Conflict, onEmptyStore(1, 2, batch))
		file, manifest := from.save()
		_, list := parts(t, file, 1)
		to.load(begin(1, manifest, 2), list)
		to.want(OK, AppendResume(nil))
		if level < LevelRepeats {
			to.want(ReceiptForgotten, onEmptyStore(2, 1, batch))
			to.want(ReceiptForgotten, onEmptyStore(2, 2, batch))
			continue
		}
		if again := to.want(OK, onEmptyStore(2, 1, batch)); !again.Duplicate || again.Posts != first.Posts {
			t.Errorf("the repeat got %+v, and the first one %+v", again, first)
		}
		to.want(Conflict, onEmptyStore(2, 2, batch))
		to.want(SequenceReused, onEmptyStore(2, 1, plainBatch(t, 2, 3)))
	}
}

func TestRepeatOutlivesARaise(t *testing.T) {
	r, batch := newRig(t), plainBatch(t, 1, 2)
	r.want(OK, AppendDeploy(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{Id: 1, Name: "s"}}}))
	r.want(OK, AppendRaise(nil, LevelRepeats-1))
	r.want(OK, AppendOpenSession(nil, 1, 0, 0))
	r.want(OK, onEmptyStore(1, 1, batch))
	r.want(SequenceReused, onEmptyStore(2, 1, batch))
	r.want(OK, AppendRaise(nil, LevelRepeats))
	r.want(OK, onEmptyStore(1, 1, batch))
}

func TestRepeatNamesItsUnwantedMessages(t *testing.T) {
	r, x := pickyRig(t, LevelRepeats, false)
	batch := keyBatch(t, 1, "a", "x", "b")
	command := AppendTransact(nil, x, 1, 1, &statepb.Transact{Posts: []*statepb.Post{post(1, batch)}}, batch)
	if first, again := r.want(OK, command), r.want(OK, command); !first.Unwanted.Has(1) || again.Unwanted != first.Unwanted {
		t.Errorf("the repeat got %+v, and the first one %+v", again, first)
	}
}
