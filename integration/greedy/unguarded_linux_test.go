//go:build integration

package greedy

import (
	"cmp"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

var unguarded = flag.Bool("unguarded", false, "build a server without the guard of each kind, and demand that the kind then fails")

// edit replaces the rest of the line that follows a pattern.
type edit struct{ file, after, with string }

func constant(file, name, value string) edit { return edit{file, `\b` + name + ` += `, value} }

const (
	meterLimits = "server/meter/limits.go"
	endless     = "1 << 40"
)

// withoutGuard has the changes of the source that switch off the guard of each kind. The program itself has no such switch.
var withoutGuard = map[string][]edit{
	"slow readers":   {constant(meterLimits, "DeliveryBytes", endless), constant(meterLimits, "MostBytes", endless), constant("server/meter/meter.go", "Limit", endless)},
	"closed windows": {constant(meterLimits, "DeliveryBytes", endless), constant(meterLimits, "MostBytes", endless), constant("server/meter/meter.go", "Limit", endless)},
	"slow senders":   {constant(meterLimits, "MostBytes", endless), constant("server/meter/meter.go", "Limit", endless)},
	"bodies that decode large": {
		{"gateway/httpjson/body.go", `func \(g Given\) Weigh\(\) \(.*\) {`, " return 0, nil"},
	},
	"a full store": {
		constant("gateway/dataapi/publish.go", "roomWaiters", "1 << 30"), {"server/meter/room.go", `func withinShare\(.*\) bool `, "{ return true }"},
	},
	"many watches": { // they share 1,000 places with receives, and give none back
		{meterLimits, `waiting, bytes, reserve := `, `with(&room{}, MostWatching, "requests that wait"), memory(MostBytes), memory(ReservedBytes)`},
		{meterLimits, `Settles: `, "waiting,"}, {meterLimits, `Watches: with`, "(waiting, MostWatching, \"watches\"),"},
		{"server/meter/room.go", `func withinShare\(.*\) bool `, "{ return true }"},
	},
}

// TestEachKindNeedsItsGuard shows that TestGuards can fail. Without -unguarded, it only checks that the edits still fit the source.
func TestEachKindNeedsItsGuard(t *testing.T) {
	testtier.Long(t)
	var routes []*route
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			file := overlay(t, withoutGuard[k.name])
			if !*unguarded {
				return
			}
			s := newScene(t, lenient{t}, harness.Program(t, "-overlay", file), 1)
			if routes == nil {
				routes = findRoutes(t, s.at)
			}
			if err := s.endure(t, k, routes); err != nil {
				t.Logf("it fails as it should: %v", err)
			} else {
				t.Error("the server endures this kind without the guard; send more copies, or switch off what else stops it")
			}
		})
	}
}

// lenient lets a server end without failing the test.
type lenient struct{ *testing.T }

func (l lenient) Errorf(format string, args ...any) { l.Logf(format, args...) }

// overlay returns a file for go build -overlay.
func overlay(t *testing.T, edits []edit) string {
	t.Helper()
	if len(edits) == 0 {
		t.Fatal("add the guard of this kind to withoutGuard")
	}
	dir, replace := t.TempDir(), map[string]string{}
	write := func(name string, content []byte) string {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	for i, e := range edits {
		source, pattern := must(filepath.Abs("../../"+e.file)), regexp.MustCompile("("+e.after+").*")
		text, err := os.ReadFile(cmp.Or(replace[source], source))
		at := pattern.FindSubmatchIndex(text)
		if at == nil {
			t.Fatalf("%s does not have %s any more (%v); correct withoutGuard", e.file, e.after, err)
		}
		replace[source] = write(strconv.Itoa(i), slices.Concat(text[:at[3]], []byte(e.with), text[at[1]:]))
	}
	return write("overlay.json", must(json.Marshal(map[string]any{"Replace": replace})))
}
