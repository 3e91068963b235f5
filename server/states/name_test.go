package states

import (
	"os"
	"strings"
	"testing"
)

// These are names as the releases have written them.
func TestParseName(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]Name{
		"main.main-1.state":        {},
		"main.main-1.state.loaded": {},
		"my-copy.set-aside":        {SetAside: true},

		"main.main-1.epoch-1.1799542049122135.state":          {Kind: Beginning, Number: 1, ID: "1799542049122135"},
		"main.main-1.epoch-1.1799542049122135.state.loaded":   {Kind: Beginning, Number: 1, ID: "1799542049122135", Loaded: true},
		"main.main-1.epoch-1.1799542049122135.state.loaded.2": {Kind: Beginning, Number: 1, ID: "1799542049122135", Loaded: true},

		"main.main-3.before-epoch-1.state.set-aside":                   {Kind: Absent, Number: 1},
		"main.main-3.0a1b2c3d.before-epoch-1.state.set-aside":          {Kind: Absent, Number: 1},
		"main.main-3.lossless.before-epoch-1.state.set-aside":          {Kind: Absent, Number: 1, Recovered: true},
		"main.main-3.lossless.0a1b2c3d.before-epoch-1.state.set-aside": {Kind: Absent, Number: 1, Recovered: true},
		"main.main-3.0a1b2c3d.lossless.before-epoch-1.state.set-aside": {Kind: Absent, Number: 1, Recovered: true},
		"main.main-3.astray-8.state.set-aside":                         {Kind: Astray, Number: 8},
		"main.main-2.site-1-ee496de5.state.set-aside":                  {Kind: OldSite, Number: 1, ID: "ee496de5"},
		"office.office-1.lossless.site-2-2d7bdd44.state.set-aside":     {Kind: OldSite, Number: 2, ID: "2d7bdd44", Recovered: true},
		"side.side-1.lost-5a8f7316.state.set-aside":                    {Kind: Lost, ID: "5a8f7316"},
		"main.main-1.surplus-47b07f0e.state.set-aside":                 {Kind: Surplus, ID: "47b07f0e"},
		"main.main-1.behind-16384-97.state.set-aside":                  {Kind: Behind, Number: 97, ID: "16384"},

		// The mark is no part of the names of the cluster and the service, and follows a checksum too.
		"main.lossless.before-epoch-1.state.set-aside":                    {Kind: Absent, Number: 1},
		"_a.b.lossless.-0123456789ab.lost-5a8f7316.state.set-aside":       {Kind: Lost, ID: "5a8f7316"},
		"_longlonglo-0123456789ab.lossless.lost-5a8f7316.state.set-aside": {Kind: Lost, ID: "5a8f7316", Recovered: true},
	} {
		want.SetAside = want.SetAside || want.Kind > Beginning
		got := ParseName(file)
		got.formAt = 0
		if got != want {
			t.Errorf("%s: %+v, want %+v", file, got, want)
		}
	}
}

func TestNamesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"main", "lossless", "a.b.lossless", "ä", strings.Repeat("long", 16)} {
		for kind := range kinds {
			file := Name{Kind: kind, Number: 7, ID: "12345678"}.File(name, name)
			got := ParseName(file)
			if got.Kind != kind || got.Recovered || checkName(file) != nil {
				t.Errorf("%s: %+v", file, got)
			}
			if !got.Comparable() {
				continue
			}
			marked := withMark(file, recoveredMark)
			if got := ParseName(marked); got.Kind != kind || !got.Recovered || checkName(marked) != nil {
				t.Errorf("%s: %+v", marked, got)
			}
		}
	}
}

func TestManualHasTheWayBackOfEachKind(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/operate/recovery.md")
	if err != nil {
		t.Fatal(err)
	}
	ways := map[Way]string{Import: "export and import", Recover: "`perdure cluster recover`", Load: "load the file"}
	for kind, row := range kinds {
		if kind == Beginning {
			continue
		}
		_, rest, _ := strings.Cut(string(page), "\n| `"+row.form+".state.set-aside` |")
		if line, _, _ := strings.Cut(rest, "\n"); !strings.Contains(line, ways[row.way]) {
			t.Errorf("the row of %s does not say %q: %s", row.form, ways[row.way], line)
		}
	}
}
