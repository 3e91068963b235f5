package store

import (
	"bytes"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store/statefile"
)

// Checkpoints and saved states keep holders and marks.
func TestHolders(t *testing.T) {
	deploy := func(r *rig) uint64 {
		return r.deploy(&statepb.Store{}, &statepb.Durable{Id: 10, Name: "work", Kind: uint32(durable.KindShared)})
	}
	r, pages := newRig(t), disk{}
	c := AppendPublish(nil, 1, deploy(r), 1, 1, plainBatch(t, 1, 9))
	r.entry(c, AppendWatermark(nil, 10, 6))
	r.want(Invalid, AppendHolder(nil, 10, 7, true))
	r.want(Invalid, AppendMark(nil, 10, 3))
	r.entry(AppendRaise(nil, LevelHolders), AppendHolder(nil, 10, 7, true))
	pages.save(t, r.m)
	r.entry(AppendHolder(nil, 10, 7, false), AppendHolder(nil, 10, 7, false))
	pages.save(t, r.m)
	if got := pages.load(t, r.index).WithHolders(); len(got) > 0 {
		t.Errorf("the durables %v have holders", got)
	}
	r.entry(AppendHolder(nil, 10, 9, true), AppendHolder(nil, 10, 8, true), AppendHolder(nil, 10, 9, true), AppendMark(nil, 10, 99))
	r.want(Invalid, AppendHolder(nil, 10, 7, true)[:holderLen-1])
	r.want(NoSuchDurable, AppendMark(nil, 11, 3))
	r.entry(AppendSuspend(nil, 0))
	pages.save(t, r.m)

	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(uint64) ([]byte, error) { return append(make([]byte, 100), c...), nil })
	if err != nil {
		t.Fatal(err)
	}
	to := newRig(t)
	to.entry(AppendCloseSession(nil, deploy(to)), AppendRaise(nil, LevelHolders))
	to.load(file.Bytes(), about)
	for i, m := range []*Machine{r.m, pages.load(t, r.index), to.m} {
		d, _ := m.Durable(10)
		_, below := d.Counts(6)
		_, above := d.Counts(7)
		if !slices.Equal(d.Holders(), []uint64{8, 9}) || d.Delivered() != 6 || below != 1 || above != 0 {
			t.Errorf("machine %d: holders %v, delivered up to %v, possible deliveries %d and %d", i, d.Holders(), d.Delivered(), below, above)
		}
	}
}
