package store

import (
	"testing"
	"time"
)

func TestEvictKeys(t *testing.T) {
	r, b, pages := newAutomaticRig(t, LevelAutomaticKeys), plainBatch(t, 1, 1), disk{}
	evicts := func(r *rig, keep uint64, want uint32) {
		t.Helper()
		if got := r.want(OK, AppendEvictKeys(nil, 1, keep)).Count; got != want {
			t.Fatalf("%d keys are evicted, want %d", got, want)
		}
	}
	r.want(Invalid, AppendEvictKeys(nil, 1, 0))
	r.want(OK, AppendRaise(nil, LevelEvictKeys))
	evicts(r, 0, 0)
	made, chosen := r.now, r.want(OK, once(-1, 7, b))
	for n := range 2 * keysPerPage {
		r.want(OK, automatic(n, made, b))
	}
	r.pass(6 * time.Second)
	later := r.now
	recent := r.want(OK, automatic(-2, later, b))
	r.want(OK, AppendSuspend(nil, 0))
	r.want(Suspended, AppendEvictKeys(nil, 1, 0))
	r.want(OK, AppendResume(nil))
	evicts(r, 2, keysPerPage)

	pages.save(t, r.m)
	restarted := &rig{t: t, m: pages.load(t, r.index), index: r.index, term: r.term, now: r.now}
	for _, r := range []*rig{r, restarted} {
		r.want(KeyForgotten, automatic(0, made, b))
		evicts(r, 0, keysPerPage)
		if peak := r.m.store(1).ext.automatic.peak; peak != 1 {
			t.Errorf("the table keeps room for %d keys", peak)
		}
		r.want(KeyForgotten, automatic(2*keysPerPage-1, made, b))
		r.repeated(once(-1, 7, b), chosen)
		r.repeated(automatic(-2, later, b), recent)
		r.want(OK, automatic(-3, later-4e9, b)) // it was on its way
	}
}
