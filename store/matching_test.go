package store

import (
	"maps"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

func TestAllMatchersOfAStoreHaveACost(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelOperators))
	r.deploy(&statepb.Store{}, standard(10, "all"), withMatcher(11, "eu", euOrders))
	listed := maps.Collect(r.m.MatchingCosts)["flights"]
	more, err := message.ParseMatcher(euOrders)
	if err != nil {
		t.Fatal(err)
	}
	now, with, others := r.m.MatchingWith(1, more)
	if now != listed || with.Steps <= now.Steps || others != (message.Cost{}) {
		t.Errorf("the store costs %+v: %+v now, %+v with a further matcher, and the others %+v", listed, now, with, others)
	}
	if _, _, others := r.m.MatchingWith(2, more); others.Bytes != listed.Bytes {
		t.Errorf("another store sees %+v", others)
	}
	keyed := &statepb.CreateDurable{Store: 1, Name: "latest", Kind: uint32(durable.KindLastValue), Matcher: euOrders}
	id := r.want(OK, AppendCreateDurableFrom(nil, keyed, nil)).Durable
	if got := maps.Collect(r.m.MatchingCosts)["flights"]; got != with {
		t.Errorf("with a last-value durable, the store costs %+v, want %+v", got, with)
	}
	r.want(OK, AppendDeleteDurable(nil, id))
	if got := maps.Collect(r.m.MatchingCosts)["flights"]; got != listed {
		t.Errorf("after its deletion, the store costs %+v, want %+v", got, listed)
	}

	b, err := message.ParseBatch(subjectBatch(t, "orders.us.ny", "orders.eu.de", "orders.eu.fr"))
	if err != nil {
		t.Fatal(err)
	}
	wanted := r.m.Wanted(1, b)
	for id, want := range map[uint64][]int{10: nil, 11: {1, 2}} {
		d, _ := r.m.Durable(id)
		if at, n := wanted.By(d); !slices.Equal(at, want) || want == nil && n != 3 || want != nil && n != len(want) {
			t.Errorf("durable %d wants %d messages at %v", id, n, at)
		}
	}
}
