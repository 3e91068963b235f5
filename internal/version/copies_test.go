package version

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write Next into the files that have a copy of it")

// TestCopiesFollowNext covers the files whose formats cannot derive the version.
func TestCopiesFollowNext(t *testing.T) {
	release := strings.TrimSuffix(Next, "-dev")
	const npm = `("name": "perdure",\s+"version": ")[^"]+`
	for _, c := range []struct{ file, pattern, version string }{ // the version follows the group of the pattern
		{"clients/python/pyproject.toml", `(?m)^(version = ")[^"]+`, strings.Replace(Next, "-dev", ".dev0", 1)},
		{"clients/python/src/perdure/__init__.py", `(?m)^(__version__ = ")[^"]+`, strings.Replace(Next, "-dev", ".dev0", 1)},
		{"clients/typescript/package.json", npm, Next},
		{"clients/typescript/package-lock.json", npm, Next},
		{"deploy/kubernetes/kustomization.yaml", `(newTag: )\S+`, release},
		{"deploy/kubernetes/statefulset.yaml", `(image: perdure:)\S+`, release},
		{"deploy/helm/perdure/Chart.yaml", `(?m)^(version: |appVersion: )\S+`, release},
		{"docs/start/install.md", `(-xf perdure-)[0-9.]+(?:-rc\.[0-9]+)?`, release},
		{"CONTRIBUTING.md", `(make release VERSION=)[0-9.]+(?:-rc\.[0-9]+)?`, release},
	} {
		path, pattern := "../../"+c.file, regexp.MustCompile(c.pattern)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		switch want := pattern.ReplaceAllString(string(text), "${1}"+c.version); {
		case !pattern.Match(text):
			t.Errorf("%s has no version any more; correct its pattern", c.file)
		case want == string(text):
		case !*update:
			t.Errorf("%s does not have the version %s; run go test ./internal/version -update", c.file, c.version)
		default:
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Error(err)
			}
		}
	}
}
