package model

import "testing"

func TestFencing(t *testing.T) {
	for name, tc := range map[string]struct {
		then  func(*Fencing)
		right bool
	}{
		"a write that overlaps the next grant":    {func(f *Fencing) { f.Granted(3, 6, 2, 11); f.Wrote(4, 7, 1, 10, 1) }, true},
		"a write after the next grant":            {func(f *Fencing) { f.Granted(3, 4, 2, 11); f.Wrote(5, 6, 1, 10, 1) }, false},
		"a write stored behind the next holder's": {func(f *Fencing) { f.Granted(3, 9, 2, 11); f.Wrote(3, 9, 2, 11, 1); f.Wrote(3, 9, 1, 10, 2) }, false},
		"a write after the return":                {func(f *Fencing) { f.Returned(3, 4, 10); f.Wrote(5, 6, 1, 10, 1) }, false},
		"one token for two holders":               {func(f *Fencing) { f.Granted(3, 4, 2, 10) }, false},
	} {
		var f Fencing
		f.Granted(1, 2, 1, 10)
		if tc.then(&f); f.Linearizable() != tc.right {
			t.Errorf("%s: linearizable is %v", name, !tc.right)
		}
	}
}
