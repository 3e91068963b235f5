package service

import (
	"testing"

	"github.com/perdure/perdure/store"
)

// The history gets each count once, also from a replica that has stepped down. The sum agrees with the stores.
func TestWalkTakesEachCountOnce(t *testing.T) {
	r := newRig(t)
	take := func() (published, pending uint64) {
		r.s.Walk(r.now(), func(st store.Store, f *Flow) {
			published, pending = published+st.TakeTally().Published, pending+f.Pending
		}, nil)
		return published, pending
	}
	before := r.s.Tallies()
	r.publish(3)
	if r.s.Tallies() == before {
		t.Error("Tallies hides a publish")
	}
	if sum := r.s.Flows(Choice{Sum: true}, r.now()); len(sum) != 1 || sum[0].Flow != r.s.Flows(Choice{}, r.now())[0].Flow {
		t.Errorf("the sum is %+v", sum)
	}
	if published, pending := take(); published != 3 || pending != 6 {
		t.Errorf("%d published, %d pending", published, pending)
	}
	r.publish(2)
	r.unlead()
	for _, want := range []uint64{2, 0} {
		if published, _ := take(); published != want {
			t.Errorf("%d published, want %d", published, want)
		}
	}
}
