package backup

import (
	"bytes"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// This package decodes pages of package store, which it may not import. Both must read the same from a saved state.
func TestCrossingsAgreeWithTheStore(t *testing.T) {
	t.Parallel()
	const shop, hq = 1, 2
	m := store.New()
	var log [][]byte
	apply := func(command []byte) {
		t.Helper()
		log = append(log, command)
		if out, err := m.Apply(uint64(len(log)), 1, int64(len(log)), [][]byte{command}, []uint32{0}, nil); err != nil || out[0].Code != store.OK {
			t.Fatal(out, err)
		}
	}
	apply(store.AppendRaise(nil, store.LevelLinks))
	apply(store.AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{Id: shop, Name: "shop"}, {Id: hq, Name: "hq"}}},
		&statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: shop, Links: []*statepb.Link{{To: "hq"}}}}}))
	var b message.Builder
	if err := b.Add(&message.Message{}); err != nil {
		t.Fatal(err)
	}
	batch := b.AppendTo(nil, message.Options{})
	for range 5 {
		apply(store.AppendPublish(nil, shop, 0, 0, 0, batch))
	}
	m.Doubt(store.Place{}, func(uint64) int { return 0 }) // the next message begins a second branch
	apply(store.AppendPublish(nil, shop, 0, 0, 0, batch))
	m.EndDoubt()
	source, _ := m.Store(shop)
	outlet, _ := m.Outlet(shop, "hq")
	have := store.Positions{{Branch: outlet.PositionOf(1).Branch, ID: 7}, {Branch: 99, ID: 3}}
	apply(store.AppendForward(nil, store.Forward{Store: hq, From: "shop", Last: have[0], Batch: batch}))
	apply(store.AppendForward(nil, store.Forward{Store: hq, From: "shop", After: have[0], Last: have[1], Batch: batch}))
	apply(store.AppendForward(nil, store.Forward{Store: hq, From: "other", Last: have[1], Batch: batch}))
	apply(store.AppendSettleLink(nil, &statepb.SettleLink{Durable: outlet.ID(), Branch: have[0].Branch, Id: 2}))

	var file bytes.Buffer
	if _, _, err := m.Save(&file, statefile.Manifest{}, func(index uint64) ([]byte, error) { return log[index-1], nil }); err != nil {
		t.Fatal(err)
	}
	c, pair := newCrossings(), realm.Pair{From: "shop", To: "hq"}
	if _, _, err := statefile.Verify(&file, c.add); err != nil {
		t.Fatal(err)
	}
	if want := []statefile.Position{{Branch: have[0].Branch, ID: 0}, {Branch: outlet.PositionOf(source.LastID()).Branch, ID: 5}}; !slices.Equal(c.branches["shop"], want) {
		t.Errorf("the branches are %v, want %v", c.branches, want)
	}
	if want := []statefile.Position{{Branch: have[0].Branch, ID: 7}, {Branch: 99, ID: 3}}; !slices.Equal(c.arrived[pair], want) {
		t.Errorf("the positions are %v, want %v", c.arrived, want)
	}
	want, _ := outlet.Reached(have)
	if got := reached(c.branches["shop"], source.LastID(), c.arrived[pair]); got != want || want != 5 || c.confirmed[pair] != 2 {
		t.Errorf("the link continues after %v, want %v; confirmed: %v", got, want, c.confirmed)
	}
}
