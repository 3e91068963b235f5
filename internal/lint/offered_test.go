package lint

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// notOffered is the sentence in the comment of each importable package that docs/reference/promises.md does not list.
const notOffered = "This package is not offered to users, and may change in any version."

// exposed has the packages that release 0.3.0 let users import without offering them. The list never grows.
var exposed = strings.Fields(`
	cluster cluster/clustertest cluster/journal cluster/peer cluster/promotion cluster/raftlog durable durable/dispatch gateway/dataapi
	gateway/httpjson gateway/openapi gateway/openapi/openapitest integration/faulty integration/greedy integration/harness integration/model
	integration/sim realm/catalog server/access server/audit server/fault server/history server/inproc
	server/meter server/metrics server/service server/states store store/forward`)

// offered returns the packages in the table of docs/reference/promises.md. The section api of .ci/run reads the same cells.
func offered(t *testing.T) (dirs []string) {
	text, err := os.ReadFile(root + "/docs/reference/promises.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, cell := range regexp.MustCompile("(?m)^\\| (`[^|]*)\\|").FindAllStringSubmatch(string(text), -1) {
		dirs = append(dirs, strings.Fields(strings.NewReplacer("`", "", ",", "").Replace(cell[1]))...)
	}
	return dirs
}

// offerProblem judges a package that has code. comment is its package comment. shared says that another top folder imports it.
func offerProblem(dir, name, comment string, shared bool, offered []string) string {
	says := strings.Contains(strings.Join(strings.Fields(comment), " "), notOffered)
	switch {
	case name == "main" || slices.Contains(strings.Split(dir, "/"), "internal"):
	case slices.Contains(offered, dir):
		if says {
			return dir + ": docs/reference/promises.md offers it, and its comment says the opposite"
		}
	case !shared && !slices.Contains(exposed, dir):
		return dir + ": no other top folder needs it; move it below a folder internal in its own, or offer it for good in docs/reference/promises.md"
	case !says:
		return dir + ": add to its package comment: " + notOffered
	}
	return ""
}

func topFolder(dir string) string {
	top, _, _ := strings.Cut(dir, "/")
	return top
}

func TestPackagesAreOfferedOrSaySo(t *testing.T) {
	comments, hasCode := map[string]string{}, map[string]bool{}
	shared := map[string]bool{}
	for _, s := range mustSources(t) {
		for _, spec := range s.file.Imports {
			dir, own := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if own && topFolder(dir) != topFolder(s.dir()) {
				shared[dir] = true
			}
		}
		if !s.test() {
			comments[s.dir()] += s.file.Doc.Text()
			hasCode[s.dir()] = hasCode[s.dir()] || len(s.file.Decls) > 0
		}
	}
	all, listed := mustPackages(t), offered(t)
	for _, p := range all {
		if problem := offerProblem(p.dir(), p.Name, comments[p.dir()], shared[p.dir()], listed); problem != "" && hasCode[p.dir()] {
			t.Error(problem)
		}
	}
	for _, dir := range missing(all, slices.Concat(listed, exposed)) {
		t.Errorf("docs/reference/promises.md or the list exposed names %s, which is not a package", dir)
	}
}

func TestOffersSeePlantedPackages(t *testing.T) {
	for _, tc := range []struct {
		dir, name, comment string
		problem            bool
	}{
		{"client", "client", "", false},
		{"client", "client", notOffered, true},
		{"store", "store", notOffered, false},
		{"store", "store", "", true},
		{"store/fresh", "fresh", notOffered, true},
		{"store/needed", "needed", notOffered, false},
		{"store/needed", "needed", "", true},
		{"store/internal/fresh", "fresh", "", false},
		{"examples/fresh", "main", "", false},
		{"message", "message", notOffered, true}, // the page has dropped it
	} {
		if got := offerProblem(tc.dir, tc.name, tc.comment, tc.name == "needed", []string{"client"}); (got != "") != tc.problem {
			t.Errorf("%s with the comment %q: %q", tc.dir, tc.comment, got)
		}
	}
}
