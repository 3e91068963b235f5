package lint

import (
	"slices"
	"strings"
	"testing"
)

// Users copy an example with its tests into a module of their own, where Go refuses the import of an internal package.
func TestExamplesImportNothingInternal(t *testing.T) {
	examples := 0
	for _, p := range mustPackages(t) {
		if !matches(p.dir(), []string{"examples/..."}) {
			continue
		}
		examples++
		for _, imp := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
			if slices.Contains(strings.Split(imp, "/"), "internal") {
				t.Errorf("%s imports %s, so it does not build outside this module; use only offered packages", p.dir(), imp)
			}
		}
	}
	if examples == 0 {
		t.Error("no example was found")
	}
}
