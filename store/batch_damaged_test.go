package store

import (
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// Deleting what InEntries names frees exactly that entry, also if compaction has filled it with parts of many batches.
func TestDeletionOfAnEntrysMessagesFreesIt(t *testing.T) {
	for _, level := range []Level{0, 1} {
		c, _ := sparseChurn(t, level)
		if level >= LevelCompact {
			c.want(OK, c.plan(1)[0])
			c.publish(3, 0)
		}
		live := func() (list []uint64) {
			c.m.Live(0, c.index+1, func(index uint64) { list = append(list, index) })
			return list
		}
		for before := live(); len(before) > 0; before = live() {
			entry := before[len(before)/2]
			lost := c.m.InEntries(entry)
			var ids []uint64
			for _, r := range lost[0].Ranges {
				for id := r.First; id <= r.Last; id++ {
					ids = append(ids, uint64(id))
				}
			}
			s := c.m.SelectAll(1, ids)
			c.want(OK, s.AppendPurge(nil))
			want := slices.DeleteFunc(before, func(index uint64) bool { return index == entry })
			if s.Messages != lost[0].Messages || !slices.Equal(live(), want) || c.m.InEntries(entry) != nil {
				t.Fatalf("level %d: entry %d had %+v; after the deletion of %d messages, %v are live", level, entry, lost, s.Messages, live())
			}
		}
	}
}

// A replay that is under way does not bring back what was deleted from the whole store.
func TestSelectAllIncludesTheRetention(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{}}, standard(10, "a"), standard(11, "b"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 9)))
	r.want(OK, AppendSettle(nil, 10, []Range{{1, 9}}))
	r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: 1}))
	s := r.m.SelectAll(1, []uint64{2, 3, 12})
	r.want(OK, s.AppendPurge(nil))
	r.replay(2, nil)
	if a, b := r.durable(10).Pending(), r.durable(11).Pending(); s.Messages != 2 || a.Len() != 7 || b.Len() != 7 {
		t.Errorf("%d messages were selected, and %v and %v are pending", s.Messages, a, b)
	}
}
