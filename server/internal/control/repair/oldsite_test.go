package repair

import (
	"testing"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// The plan was lossless. The log of the old site decides, and its commit index may be out of date.
func TestOldLogShowsARelease(t *testing.T) {
	for name, c := range map[string]struct {
		gate     [][]uint64
		commit   uint64
		harmless bool
	}{
		"a tail that the gate has held": {[][]uint64{{2}}, 7, true},
		"a later commit":                {[][]uint64{{2}}, 8, false},
		"an open gate":                  {nil, 7, false},
		"a gate that closes again":      {[][]uint64{nil, {2}}, 7, false},
	} {
		d := cluster.Description{Last: 9, LastTerm: 1, Commit: c.commit, Newest: cluster.Quorums{Gate: c.gate}}
		if got := lostNothing(&catalog.Beginning{Last: 7, Term: 1, Lossless: true}, d); got != c.harmless {
			t.Errorf("%s: %v", name, got)
		}
	}
}
