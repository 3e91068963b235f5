package recovery

import (
	"cmp"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// maxLeftOutPerFrame bounds the counts in one frame.
const maxLeftOutPerFrame = 512

// leftOutKey names the messages that the report counts together.
type leftOutKey struct{ store, why, target string }

// addDryRun adds the result of a dry run to the report.
func (x *export) addDryRun(name string, a *dryRunResponse) {
	for why, targets := range a.LeftOut {
		for target, n := range targets {
			x.leftOut[leftOutKey{name, why, target}] += n
		}
	}
	if a.Deletes {
		x.note("lost values of store %s have expired, so the recovery deletes the older values of their keys; --expired cannot bring them afterwards", name)
	}
	if len(a.LeftOut[whyExpired]) > 0 {
		x.note("lost messages of store %s have expired, and stay out; with --expired, their times to live begin again", name)
	}
	if len(a.LeftOut[whyTemporary]) > 0 {
		x.note("store %s had messages for temporary queues, or for queues whose names a server chose; "+
			"those queues get none, and perdure state export shows them in the old site's files", name)
	}
	for _, target := range slices.Sorted(maps.Keys(a.LeftOut[whyMissing])) {
		x.note("store %s lacks %s, for which the old site had kept messages; add that before you recover them", name, target)
	}
}

func (x *export) sendLeftOut() error {
	var list []*perdurepb.LeftOut
	for e, n := range x.leftOut {
		list = append(list, &perdurepb.LeftOut{Store: e.store, Target: e.target, Why: e.why, Messages: n})
	}
	slices.SortFunc(list, func(a, b *perdurepb.LeftOut) int {
		return cmp.Or(cmp.Compare(a.Store, b.Store), cmp.Compare(a.Why, b.Why), cmp.Compare(a.Target, b.Target))
	})
	for some := range slices.Chunk(list, maxLeftOutPerFrame) {
		if err := x.send(&perdurepb.SiteLostResponse{LeftOut: some}); err != nil {
			return err
		}
	}
	return nil
}
