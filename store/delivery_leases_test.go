package store

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

const leaseA, leaseB = 1<<63 | 1, 1<<63 | 2

func deployLeasing(r *rig) uint64 {
	return r.deploy(&statepb.Store{}, &statepb.Durable{Id: 10, Name: "work", Kind: uint32(durable.KindShared)})
}

func leasesOf(m *Machine) (list []Lease) {
	d, _ := m.Durable(10)
	m.Leases(d, 0, ^message.ID(0), func(x Lease) { list = append(list, x) })
	return list
}

// Checkpoints and saved states keep leases, with the rest of their time.
func TestLeasesAreKept(t *testing.T) {
	r, pages := newRig(t), disk{}
	c := AppendPublish(nil, 1, deployLeasing(r), 1, 1, plainBatch(t, 1, 9))
	lease := AppendLease(nil, 10, 0, []Lease{{Range{1, 6}, leaseA, 50e9}, {Range{8, 99}, leaseB, 20e9}})
	r.entry(c)
	r.want(Invalid, lease)
	r.entry(AppendRaise(nil, LevelLeases), lease)
	pages.save(t, r.m)
	r.now += 5e9
	r.entry(AppendSettle(nil, 10, []Range{{2, 2}}), AppendLease(nil, 10, 0, []Lease{{Range{4, 4}, 0, 0}, {Range{6, 6}, Rejected, 0}}))
	if _, due := r.m.Due(); !due {
		t.Error("no entry is due, so the time of the leases would fall behind")
	}
	r.entry(AppendSuspend(nil, 0))
	want := leasesOf(r.m)
	var ids []Range
	for _, x := range want {
		ids = append(ids, x.Range)
	}
	if !slices.Equal(ids, []Range{{1, 1}, {3, 3}, {5, 5}, {6, 6}, {8, 9}}) || want[0].For > 45e9 || want[0].For-want[4].For != 30e9 || want[3].ID != Rejected {
		t.Fatalf("leases %+v", want)
	}
	r.now += 3600e9
	r.entry(AppendTick(nil, nil))
	pages.save(t, r.m)

	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(uint64) ([]byte, error) { return append(make([]byte, 100), c...), nil })
	if err != nil {
		t.Fatal(err)
	}
	to := newRig(t)
	to.entry(AppendCloseSession(nil, deployLeasing(to)), AppendRaise(nil, LevelLeases))
	to.load(file.Bytes(), about)
	for i, m := range []*Machine{r.m, pages.load(t, r.index), to.m} {
		if got := leasesOf(m); !slices.Equal(got, want) || !slices.Equal(m.WithLeases(), []uint64{10}) {
			t.Errorf("machine %d has the leases %+v, want %+v", i, got, want)
		}
	}
}

func TestInvalidLeasesChangeNothing(t *testing.T) {
	r := newRig(t)
	r.entry(AppendPublish(nil, 1, deployLeasing(r), 1, 1, plainBatch(t, 1, 9)), AppendRaise(nil, LevelLeases))
	good := Lease{Range{1, 2}, leaseA, 1e9}
	for _, bad := range []Lease{{Range{0, 1}, leaseA, 1}, {Range{3, 2}, leaseA, 1}, {Range{3, 3}, 2, 1}, {Range{3, 3}, leaseA, -1}, {Range{3, 3}, leaseA, maxTTL + 1}} {
		r.want(Invalid, AppendLease(nil, 10, 0, []Lease{good, bad}))
	}
	r.want(Invalid, AppendLease(nil, 10, 0, []Lease{good})[:leaseHeader+1])
	r.want(NoSuchDurable, AppendLease(nil, 11, 0, []Lease{good}))
	r.want(OK, AppendLease(nil, 10, 1, []Lease{good})) // of another lineage
	if got := leasesOf(r.m); len(got) > 0 {
		t.Errorf("leases %+v", got)
	}
}

// The record has the lease of each message, in as few runs as its pages allow.
func TestLeasesAgainstAModel(t *testing.T) {
	const n = 3 << leasePageBits
	r, pages, random := newRig(t), disk{}, rand.New(rand.NewPCG(1, 2))
	r.entry(AppendPublish(nil, 1, deployLeasing(r), 1, 1, plainBatch(t, 1, n)), AppendRaise(nil, LevelLeases))
	var lease [n + 1]uint64
	var settled [n + 1]bool
	for step := range 300 {
		first := message.ID(1 + random.IntN(n))
		x := Lease{Range{first, min(n, first+message.ID(random.IntN(1<<random.IntN(13))))}, []uint64{0, leaseA, leaseB, Rejected}[random.IntN(4)], 1e9}
		settle := random.IntN(20) == 0
		if settle {
			r.want(OK, AppendSettle(nil, 10, []Range{x.Range}))
		} else {
			r.want(OK, AppendLease(nil, 10, 0, []Lease{x}))
		}
		for id := x.First; id <= x.Last; id++ {
			if lease[id], settled[id] = x.ID, settled[id] || settle; settled[id] {
				lease[id] = 0
			}
		}
		var got [n + 1]uint64
		list := leasesOf(r.m)
		for _, x := range list {
			for id := x.First; id <= x.Last; id++ {
				got[id] = x.ID
			}
		}
		if got != lease {
			t.Fatalf("step %d: leases %+v", step, list)
		}
		if step%7 == 0 { // loading refuses runs that could be joined
			if pages.save(t, r.m); !slices.Equal(leasesOf(pages.load(t, r.index)), list) {
				t.Fatalf("step %d: the pages have other leases", step)
			}
		}
	}
}
