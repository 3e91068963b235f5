package store

import (
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

func TestThinBatches(t *testing.T) {
	r := newRig(t)
	r.deploy(&statepb.Store{}, standard(10, "all"), withMatcher(11, "rare", `{"subject":"rare"}`))
	publish := func(rare, others int) []byte {
		subjects := append(slices.Repeat([]string{"rare"}, rare), slices.Repeat([]string{"common"}, others)...)
		return AppendPublish(nil, 1, 0, 1, 1, subjectBatch(t, subjects...))
	}
	small, dense, unwanted, thin := publish(1, 10), publish(100, 100), publish(0, 200), publish(1, 200)
	r.entry(thin, small, dense, unwanted)
	if got, want := r.m.Thin(), []Thin{{100 + publishHeader, uint32(len(thin) - publishHeader)}}; !slices.Equal(got, want) {
		t.Errorf("thin batches %v, want %v", got, want)
	}
	if r.entry(thin, thin); len(r.m.Thin()) != 2 {
		t.Errorf("thin batches %v, want two", r.m.Thin())
	}
	if r.entry(dense); len(r.m.Thin()) != 0 {
		t.Errorf("thin batches %v, want none", r.m.Thin())
	}
}
