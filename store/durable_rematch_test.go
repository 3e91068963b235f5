package store

import (
	"bytes"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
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
		if list := r.m.Rematched(next); len(list) != 1 || list[0].Durable != d {
			t.Errorf("level %d: Rematched returns %v", level, list)
		}
		r.define(&statepb.Store{}, &statepb.StoreRules{}, d)
		saved := disk{}
		saved.save(t, r.m)
		r.want(OK, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 2, 2)))
		if n, kept := r.durable(10).Pending().Len(), saved.load(t, r.index-1).Rematched(next) != nil; n != want || kept != (level == 1) {
			t.Errorf("level %d: %d messages, want %d; the old matcher is on the disk: %v", level, n, want, kept)
		}
	}
}

func TestRematchedBeforeOperators(t *testing.T) {
	r, d := newRig(t), standard(10, "audit")
	r.define(&statepb.Store{}, &statepb.StoreRules{}, d)
	d.Matcher = `{"region":["eu","uk"]}`
	if list := r.m.Rematched(&statepb.Deploy{Stores: []*statepb.Store{{Durables: []*statepb.Durable{d}}}}); len(list) != 1 {
		t.Errorf("Rematched returns %v", list)
	}
}

func TestAdoptionBringsAnOverlookedMatcher(t *testing.T) {
	r, d := newRig(t), standard(10, "audit")
	r.want(OK, AppendRaise(nil, 1))
	r.define(&statepb.Store{}, &statepb.StoreRules{}, d)
	d.Matcher = `{"nobody":"sends"}`
	s := &statepb.Store{}
	r.define(s, &statepb.StoreRules{}, d)
	deployed := &statepb.Deploy{Revision: r.m.Revision(), Stores: []*statepb.Store{s}}
	adopt := AppendAdoptDurable(nil, r.m.Rematched(deployed)[0])
	saved := disk{}
	for _, level := range []Level{1, LevelQueues} {
		r.want(OK, AppendRaise(nil, level))
		r.want(OK, adopt)
		saved.save(t, r.m)
		if kept := saved.load(t, r.index).Rematched(deployed) != nil; kept != (level == 1) {
			t.Errorf("level %d: the old matcher is on the disk: %v", level, kept)
		}
	}
}

// No durable has wanted message 1. The matcher that came later would want it.
func TestRemainsDoNotJudgeByALaterMatcher(t *testing.T) {
	defined := func(r *queueRig, matcher string) *queueRig {
		d := &statepb.Durable{Id: 10, Name: "jobs", Kind: uint32(durable.KindShared), Matcher: matcher}
		r.want(OK, AppendCloseSession(nil, r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}}, d)))
		return r
	}
	saved := func(r *queueRig) ([]byte, *statefile.Manifest) {
		var file bytes.Buffer
		about, _, err := r.m.Save(&file, statefile.Manifest{}, func(entry uint64) ([]byte, error) { return r.bodies[entry], nil })
		if err != nil {
			t.Fatal(err)
		}
		return file.Bytes(), about
	}
	r := newQueueRig(t, &statepb.Rules{})
	r.put("x")
	loaded := defined(newQueueRig(t, &statepb.Rules{}), "")
	if loaded.load(saved(r)); loaded.durable(10).d.extensions().rematch.through != 1 {
		t.Error("a load across a new matcher does not record the change")
	}
	defined(r, "").put("x")
	r.want(OK, AppendSettle(nil, 10, []Range{{2, 2}}))
	file, _ := saved(r)
	all, err := ReadRemains(bytes.NewReader(file), map[string]func(message.ID) bool{"flights": func(message.ID) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[message.ID]bool{1: false, 2: true} {
		if _, acknowledged := all["flights"].Message(message.Batch{}, 0, id); acknowledged != want {
			t.Errorf("message %v counts as acknowledged: %v", id, acknowledged)
		}
	}
}

func TestRecoveryAsksNoMatcherOfADurableThatHadTheMessages(t *testing.T) {
	r := newQueueRig(t, &statepb.Rules{Priorities: 2})
	r.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{7, 8}, Durables: []string{"jobs"}}, "x", "1"))
	r.wantPriorities(0, 1)
	r.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{9, 10}, Durables: []string{"jobs"}, Had: true}, "x", "1"))
	r.wantPriorities(1, 2)
	r.want(OK, recovering(t, &statepb.Recovery{Ids: []uint64{11}, Had: true}, "1"))
	r.wantPriorities(1, 2)
}
