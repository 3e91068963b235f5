package recovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

func TestPlanLost(t *testing.T) {
	id := message.MakeID
	state := func(file, part string, term, applied uint64, last message.ID, forks ...store.Fork) savedState {
		return savedState{SiteState: states.SiteState{File: file, Manifest: &statefile.Manifest{
			Cluster: part, Term: term, Applied: applied, Histories: map[string]statefile.History{"s": {Forks: forks}},
			Summary: statefile.Summary{Stores: []statefile.StoreSummary{{Name: "s", Epoch: last.Epoch(), LastID: last, Messages: 1}}},
		}}}
	}
	promoted := []store.Fork{{Last: 2, Epoch: 256}}
	for _, tc := range []struct {
		name    string
		saved   []savedState
		present []store.Fork
		want    string
	}{
		{"the longest log", []savedState{state("a", "m", 1, 8, 3), state("b", "m", 1, 9, 4)}, promoted, "b 0:3 0:4"},
		{"a shorter log has grown while it was saved", []savedState{state("a", "m", 1, 11, 3), state("b", "m", 1, 9, 4)}, promoted, "b 0:3 0:4"},
		{
			"the shorter log is of an absent service", []savedState{state("m.a.before-epoch-1.state.set-aside", "m", 2, 9, 3), state("b", "m", 1, 9, 4)},
			promoted, "b 0:3 0:4",
		},
		{"a deposed leader has the longest log", []savedState{state("a", "m", 1, 9, 5), state("b", "m", 2, 8, 3)}, promoted, "b 0:3"},
		{"nothing is lost", []savedState{state("a", "m", 1, 9, 2)}, promoted, ""},
		{"the store was created again", []savedState{state("a", "m", 1, 9, 2)}, nil, "a 0:1 0:2"},
		{"the store has moved in the old site", []savedState{state("a", "m", 7, 9, 3), state("b", "m/async", 1, 2, 4)}, promoted, "b 0:3 0:4"},
		{
			"the old site was formed again", []savedState{state("a", "m", 7, 9, 5), state("b", "m", 1, 2, id(8, 1), store.Fork{Last: 4, Epoch: 8})},
			promoted, "a 0:5 b 0:3 0:4 8:1",
		},
		{
			"two promotions", []savedState{state("a", "m", 1, 9, 3), state("b", "m", 2<<40, 9, id(256, 2), promoted...)},
			[]store.Fork{promoted[0], {Last: id(256, 1), Epoch: 384}}, "a 0:3 b 256:2",
		},
	} {
		var got []string
		for _, source := range chooseSources(tc.saved, map[string][]store.Fork{"s": tc.present}) {
			got = append(got, source.File)
			own := idHistory{source.Manifest.Stores[0].LastID, source.Manifest.Histories["s"].Forks}
			for _, epoch := range []uint16{0, 8, 256} {
				for n := uint64(1); n < 9; n++ {
					if own.has(id(epoch, n)) && source.lost("s", id(epoch, n)) {
						got = append(got, fmt.Sprint(epoch, ":", n))
					}
				}
			}
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestPassedOverStateWithLaterIDs(t *testing.T) {
	state := func(service string, term uint64, last message.ID) savedState {
		return savedState{SiteState: states.SiteState{File: "m." + service + ".before-epoch-1.state.set-aside", Manifest: &statefile.Manifest{
			Cluster: "m", Term: term, Summary: statefile.Summary{Stores: []statefile.StoreSummary{{Name: "s", LastID: last}}},
		}}}
	}
	saved := []savedState{state("chosen", 3, 4), state("shorter", 2, 3), state("longer", 2, 5)}
	for i, want := range []bool{false, false, true} {
		if got := saved[i].hasLaterIDs(mostAdvanced(saved)); got != want {
			t.Errorf("%s: %v", saved[i].File, got)
		}
	}
}
