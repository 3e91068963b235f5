package lint

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testtier"
)

// TestLargeGenericsAreCompiledOnce keeps the first build short. Go compiles a generic type again in each package that can reach it.
func TestLargeGenericsAreCompiledOnce(t *testing.T) {
	testtier.Long(t) // it compiles the program
	out, err := goList("-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./cmd/perdure")
	if err != nil {
		t.Fatal(err)
	}
	owners := map[string][]string{ // by the beginning of a method's symbol
		"pebble/v2/internal/manifest.(*btree[":     {"cluster/raftlog"},
		"pebble/v2/internal/genericcache.(*Cache[": {"cluster/raftlog"},
		"cockroachdb/swiss.(*Map[":                 {"cluster/raftlog"},
		"tidwall/btree.(*Map[":                     {"client", "store"},
	}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		dir, ours := strings.CutPrefix(path, module)
		if !ours {
			continue
		}
		compiled, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for symbol, dirs := range owners {
			has, owns := bytes.Contains(compiled, []byte(symbol)), slices.Contains(dirs, dir)
			if has && !owns {
				t.Errorf("%s compiles %s...]); hide that type from the fields and methods of %v, as raftlog.journalOf does", dir, symbol, dirs)
			}
			if owns && !has {
				t.Errorf("%s has no symbol %s...]); correct the table", dir, symbol)
			}
		}
	}
}
