package reasons

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/docpage"
)

var update = flag.Bool("update", false, "write docs/reference/errors.md")

func TestManualIsCurrent(t *testing.T) {
	if err := docpage.CheckPage("../../../../docs/reference/errors.md", Page(), *update); err != nil {
		t.Error(err)
	}
}

// Other tests compare the page with the reasons of servers.
func TestReasonsOfClientAndCommandsAreExplained(t *testing.T) {
	for file, pattern := range map[string]string{
		"../../../../client/errors.go":                   `Sentinel\("([A-Z_]+)"`,
		"../../../../client/internal/clienterr/error.go": `Sentinel\("([A-Z_]+)"`,
		"../cli/failure.go":                              `[rR]eason\w* += "([A-Z_]+[A-Z])"`,
	} {
		text, err := os.ReadFile(file)
		found := regexp.MustCompile(pattern).FindAllSubmatch(text, -1)
		if len(found) < 10 {
			t.Fatalf("%s has %d reasons (%v); the pattern is wrong", file, len(found), err)
		}
		for _, m := range found {
			if r, ok := Find(string(m[1])); !ok || r.Name != string(m[1]) || r.Means == "" || r.Do == "" {
				t.Errorf("%s of %s is not explained", m[1], file)
			}
		}
	}
}

func TestFind(t *testing.T) {
	for _, name := range []string{"STORE_FULL", "store-full", "store full", "(STORE_FULL)", "reason_store_full", "client.ErrStoreFull", "\ufeffSTORE_FULL\r"} {
		if r, _ := Find(name); r.Name != "STORE_FULL" {
			t.Errorf("%q is %q", name, r.Name)
		}
	}
	for name, want := range map[string][]string{"STOER_FULL": {"STORE_FULL"}, "leader": {"NOT_LEADER", "NO_LEADER"}, "zebra": nil, "": nil} {
		if _, found := Find(name); found || !slices.Equal(Similar(name), want) {
			t.Errorf("%q: found %v, similar %v, want %v", name, found, Similar(name), want)
		}
	}
}

func TestFindKnowsCauses(t *testing.T) {
	for _, c := range causes {
		if r, ok := Find(c.name); !ok || r.Name != c.reason || r.Means != c.means {
			t.Errorf("the cause %s leads to %+v", c.name, r)
		}
	}
	if r, _ := Find("publish-keys"); strings.Contains(r.Do, "purge") {
		t.Errorf("a purge frees no publish key, but the remedy is %q", r.Do)
	}
}
