package store

import (
	"fmt"
	"maps"
	"runtime"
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

// The replicas would all run out of memory at the same entry.
func TestMatchingNeedsLittleMemory(t *testing.T) {
	const durables, messages = 200, 4096
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelOperators))
	var all []*statepb.Durable
	for i := range durables {
		all = append(all, withMatcher(uint64(10+i), fmt.Sprint("eu", i), euOrders))
	}
	r.deploy(&statepb.Store{}, all...)
	command := append(AppendPublishHeader(nil, 1, 0, 1, 1), subjectBatch(t, slices.Repeat([]string{"orders.eu.de"}, messages)...)...)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.want(OK, command)
	runtime.ReadMemStats(&after)
	for _, d := range r.m.byID {
		if d.pending.Len() != messages {
			t.Fatalf("durable %s has %d messages", d.name, d.pending.Len())
		}
	}
	if took := after.TotalAlloc - before.TotalAlloc; took > 6*durables*messages {
		t.Errorf("the batch has taken %d bytes for each durable and message", took/durables/messages)
	}
}
