package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// Entries of level 1 keep their effect: the durable keeps its matcher.
func TestDefinitionChangesAMatcherFromItsLevelOn(t *testing.T) {
	const matcher = `{"nobody":"sends"}`
	for level, want := range map[Level]uint64{1: 5, LevelQueues: 3} {
		r := newRig(t)
		r.want(OK, AppendRaise(nil, level))
		d := standard(10, "audit")
		x := r.define(&statepb.Store{}, &statepb.StoreRules{}, d)
		r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
		d.Matcher = matcher
		next := &statepb.Deploy{Stores: []*statepb.Store{{Durables: []*statepb.Durable{d}}}}
		if name := r.m.Rematched(next); name != "audit" {
			t.Errorf("level %d: Rematched returns %q", level, name)
		}
		r.define(&statepb.Store{}, &statepb.StoreRules{}, d)
		saved := disk{}
		saved.save(t, r.m)
		r.want(OK, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 2, 2)))
		if n, kept := r.durable(10).Pending().Len(), saved.load(t, r.index-1).Rematched(next) != ""; n != want || kept != (level == 1) {
			t.Errorf("level %d: %d messages, want %d; the old matcher is on the disk: %v", level, n, want, kept)
		}
	}
}

func TestRematchedBeforeOperators(t *testing.T) {
	r, d := newRig(t), standard(10, "audit")
	r.define(&statepb.Store{}, &statepb.StoreRules{}, d)
	d.Matcher = `{"region":["eu","uk"]}`
	if name := r.m.Rematched(&statepb.Deploy{Stores: []*statepb.Store{{Durables: []*statepb.Durable{d}}}}); name != "audit" {
		t.Errorf("Rematched returns %q", name)
	}
}
