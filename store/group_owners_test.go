package store

import (
	"bytes"
	"fmt"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store/statefile"
)

// A pending message has one owner at most. Checkpoints and saved states keep the owners.
func TestOwners(t *testing.T) {
	define := func(r *rig) uint64 {
		return r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, ByGroup: true}}},
			&statepb.Durable{Id: 10, Name: "work", Kind: uint32(durable.KindShared)})
	}
	r, pages := newRig(t), disk{}
	c := AppendPublish(nil, 1, define(r), 1, 1, plainBatch(t, 1, 9))
	r.entry(c, AppendAssign(nil, 10, "A", []Range{{1, 2}}), AppendAssign(nil, 10, "B", []Range{{3, 99}}))
	pages.save(t, r.m)
	r.entry(AppendSettle(nil, 10, []Range{{1, 3}}), AppendAssign(nil, 10, "C", []Range{{5, 6}}), AppendAssign(nil, 10, "", []Range{{9, 9}}))
	r.want(Invalid, AppendAssign(nil, 10, "C", []Range{{5, 4}}))
	pages.save(t, r.m)

	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(uint64) ([]byte, error) { return append(make([]byte, 100), c...), nil })
	if err != nil {
		t.Fatal(err)
	}
	to := newRig(t)
	to.want(OK, AppendCloseSession(nil, define(to)))
	to.load(file.Bytes(), about)
	for i, m := range []*Machine{r.m, pages.load(t, r.index), to.m} {
		got := ""
		d, _ := m.Durable(10)
		for group, ids := range d.Owners {
			got += fmt.Sprintf("%s has %d from %v on;", group, ids.Len(), ids.Floor())
		}
		if got != "C has 2 from 5 on;B has 3 from 4 on;" {
			t.Errorf("machine %d: %s", i, got)
		}
	}
}
