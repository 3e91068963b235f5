package store

import (
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// A replay would undo the deletion of any message that it has not reached, including its next and its last one.
func TestSelectionKnowsBothEndsOfAReplay(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}}, standard(10, "audit"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 5)))
	r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: 3}))
	r.want(OK, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 2, 1)))
	var got []message.ID
	for id := uint64(1); id <= 6; id++ {
		got = append(got, r.m.Select(r.durable(10), []uint64{id}).Replayed)
	}
	if want := []message.ID{0, 0, 3, 4, 5, 0}; !slices.Equal(got, want) {
		t.Errorf("the replay would restore %v, want %v", got, want)
	}
}
