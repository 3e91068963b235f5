package usertext

import (
	"fmt"
	"math"
	"testing"
)

func TestTerm(t *testing.T) {
	for term, want := range map[uint64]string{0: "0", 734012: "734012", 2199023255553: "2:1"} {
		if got := Term(term); got != want {
			t.Errorf("term %d is %q, want %q", term, got, want)
		}
	}
}

func TestRevision(t *testing.T) {
	for revision, want := range map[Revision]string{0: "0", 7: "7", 1<<20 - 1: "1048575", 538968065: "514:1", math.MaxUint64: "17592186044415:1048575"} {
		if got := revision.String(); got != want {
			t.Errorf("revision %d is %q, want %q", revision, got, want)
		}
		for _, text := range []string{want, fmt.Sprintf("%d", revision)} {
			var got Revision
			if err := got.Set(text); err != nil || got != revision {
				t.Errorf("%q is revision %d, %v", text, got, err)
			}
		}
	}
	for _, text := range []string{"", "-1", "1:", ":1", "1:2:3", "1:1048576", "17592186044416:0", "x"} {
		if err := new(Revision).Set(text); err == nil {
			t.Errorf("%q is a revision", text)
		}
	}
}
