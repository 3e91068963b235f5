//go:build versions

package versions

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// TestJSONKeys compares what both versions print with -o json. Scripts depend on every key
// of the last release.
func TestJSONKeys(t *testing.T) {
	both(t)
	f := prepare(t, *newProgram)
	startUpgraded(f)
	definition := harness.Definition(harness.Cluster{Name: "main"})
	f.Apply(definition)
	run(t, *newProgram, f, "pub", "main", "one", "two", "three", "four")
	file := write(t, "realm.yaml", strings.ReplaceAll(definition, harness.Worker, "other"))
	wrong := write(t, "wrong.yaml", strings.ReplaceAll(definition, "standard", "standart"))
	dir := t.TempDir()
	for i, args := range [][]string{
		{"status"},
		{"realm", "validate", file}, {"realm", "validate", wrong}, {"realm", "plan", file}, {"realm", "get"},
		{"pub", "main", "five"}, {"pub", "nowhere", "five"}, {"sub", "main", "--ack", "--count", "1"},
		{"store", "export", "main", "main"},
		{"cluster", "backup", "main", "--output", dir + "/main.state"},
		{"state", "inspect", dir + "/main.state"}, {"state", "verify", dir + "/main.state"}, {"state", "export", dir + "/main.state"},
		{"cluster", "suspend", "main"}, {"cluster", "save", "main"},
		{"cluster", "load", "main", dir + "/main.state", "--replace"}, {"cluster", "resume", "main"},
		{"version"},
	} {
		args = append(args, "-o", "json")
		old, now := try(t, *oldProgram, f, args...), try(t, *newProgram, f, args...)
		if old.code != now.code {
			t.Errorf("%d: %q ends with %d, and ended with %d\n%s", i, args, now.code, old.code, now.errors)
		}
		has := keys(t, now.output)
		for key := range keys(t, old.output) {
			if !has[key] {
				t.Errorf("%q has no %s any more:\n%s", args, key, now.output)
			}
		}
	}
}

// keys returns the paths of all keys in a sequence of JSON values.
func keys(t *testing.T, text string) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for key, value := range v {
				found[path+"."+key] = true
				walk(path+"."+key, value)
			}
		case []any:
			for _, value := range v {
				walk(path+"[]", value)
			}
		}
	}
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var v any
		if err := d.Decode(&v); err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		walk("", v)
	}
	return found
}
