package link

import (
	"slices"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
)

// The two ends of a stream for recovered messages; see store/recover_belated.go.

// trailOf extends a trail backwards to the first store of an origin, or returns nil. The origin proves the result, so no view gives a false one.
func trailOf(v *catalog.View, o store.Origin, trail []string) []string {
	if o.PublishedTo(trail) {
		return trail
	}
	_, st := v.StoreNamed(trail[0])
	if st == nil || len(trail) > 1 && !v.Pair(trail[0], trail[1]).Relay {
		return nil
	}
	for _, in := range st.Incoming {
		if slices.Contains(trail, in.From.Store) {
			continue
		}
		if whole := trailOf(v, o, append([]string{in.From.Store}, trail...)); whole != nil {
			return whole
		}
	}
	return nil
}
