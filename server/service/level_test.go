package service

import (
	"bytes"
	"slices"
	"testing"

	"github.com/perdure/perdure/store"
)

// A Raise that is on its way gives the next commands its own level, and no higher one.
func TestTwoRaisesInOneTerm(t *testing.T) {
	r := newRig(t)
	allowed := store.Level(1)
	r.s.MayRaise = func(level store.Level) bool { return level <= allowed }
	if !r.s.reach(1, "the first") || !r.s.has(1) {
		t.Fatal("the service does not issue level 1")
	}
	if r.s.has(2) || r.s.reach(2, "the second") {
		t.Fatal("the Raise to level 1 counts for level 2")
	}
	r.settle()
	if what, level := r.s.LevelWanted(); r.s.Level() != 1 || what != "the second" || level != 2 {
		t.Fatalf("at level %d, %q wants level %d", r.s.Level(), what, level)
	}

	allowed = 2
	if !r.s.reach(2, "the second") || !r.s.reach(2, "the third") || !r.s.reach(1, "the first") {
		t.Fatal("the service does not issue level 2")
	}
	if got, want := r.seal(), [][]byte{store.AppendRaise(nil, 2)}; !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("the service has issued %x, want %x", got, want)
	}
	if what, _ := r.s.LevelWanted(); what != "" {
		t.Errorf("%q still wants a level", what)
	}

	r.changeLeader() // the Raise is lost with its term
	if r.s.has(2) {
		t.Error("a lost Raise counts")
	}
}
