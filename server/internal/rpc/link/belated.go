package link

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The two ends of a stream for recovered messages; see store/belated.go.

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

// takesBelated returns an error below store.LevelBelated, because a replica of release 0.4.0 would stop at such a command.
func (in *inbound) takesBelated(ctx context.Context) error {
	if in.level < store.LevelBelated {
		if err := in.readLevel(ctx); err != nil {
			return err
		}
	}
	if in.level < store.LevelBelated {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "store %s takes the recovered messages of store %s only at level %d; run perdure realm upgrade",
			in.target.Store.Name, in.target.Source, store.LevelBelated)
	}
	return nil
}

func (in *inbound) readLevel(ctx context.Context) error {
	return in.target.Do(ctx, func(svc *service.Service) { in.level = svc.Level() })
}
