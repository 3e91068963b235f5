package realm

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"pgregory.net/rapid"
)

// numbered repeats a text, with its number in place of %.
func numbered(text string, n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(text, "%", fmt.Sprint(i)))
	}
	return b.String()
}

const withSubscribers = `realm: r
clusters: [{name: c, services: [{name: s, server: s}], stores: [{name: a, durables: [{name: d, type: shared}]}]}]
endpoints:
  - name: e
    store: a
    subscribers:
`

// costly are documents of n parts, for which a simple reader needs quadratic time or memory.
var costly = map[string]func(n int) string{
	"unknown keys":        func(n int) string { return "realm: r\n" + numbered("k%: 1\n", n) },
	"subscribers":         func(n int) string { return withSubscribers + numbered("      s%: d\n", n) },
	"keys with lists":     func(n int) string { return numbered("k%: []\n", n) },
	"keys without values": func(n int) string { return numbered("k%:\n", n) },
	"keys in a list":      func(n int) string { return "a: [\n" + numbered("k%: 1\n", n) + "]" },
	"keys without colons": func(n int) string { return "{" + numbered("k%, ", n) + "}" },
	"empty items":         func(n int) string { return "clusters:\n" + numbered("-\n", n) },
	"levels in a column":  func(n int) string { return numbered("a:\n-\n", n) },
	"a long key":          func(n int) string { return numbered("key", n) + ": [" + numbered("1,", n) + "]" },
	"an open list":        func(n int) string { return "a: [" + numbered("1,", n) },
	"empty lines":         func(n int) string { return "a: |\n  b" + numbered("\n", n) },
	"documents":           func(n int) string { return numbered("---\na: 1\n", n) },
	"unknown durables": func(n int) string {
		return strings.Replace(withSubscribers, "durables: [", "durables: ["+numbered("{name: d%, type: shared},", n/4), 1) + numbered("      s%: x%\n", n/4)
	},
}

// The test counts allocated bytes, because they do not depend on the load of the machine.
func TestReadingCostsGrowLinearly(t *testing.T) {
	allocated := func(document string) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, _ = Read("", []byte(document)) // most are invalid
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	for name, document := range costly {
		if small, large := allocated(document(1500)), allocated(document(6000)); large > 8*small {
			t.Errorf("%s: four times the size takes %d bytes instead of %d", name, large, small)
		}
	}
}

func TestManySubscribers(t *testing.T) {
	r, _, err := Read("", []byte(withSubscribers+numbered("      s%: d # comment\n", 3*maxKeys)))
	if err != nil {
		t.Fatal(err)
	}
	if n := len(r.Endpoints[0].Subscribers); n != 3*maxKeys {
		t.Errorf("there are %d subscribers", n)
	}
}

// Earlier versions had no limit for the keys of a mapping, and stored such documents.
func TestStoredDefinitionsHaveNoLimitOfKeys(t *testing.T) {
	document := func(n int) []byte { return []byte(withSubscribers + numbered("      s%:\n        d\n", n)) }
	if _, _, err := Read("", document(maxKeys)); err != nil {
		t.Error(err)
	}
	if _, _, err := Read("", document(maxKeys+1)); err == nil || !strings.Contains(err.Error(), "more than 500 keys") {
		t.Errorf("Read: %v", err)
	}
	if r, err := Parse("", document(maxKeys+1)); err != nil || len(r.Endpoints[0].Subscribers) != maxKeys+1 {
		t.Errorf("Parse: %v", err)
	}
	// A restore, and a new endpoint, apply the stored document again.
	if r, _, err := Read("", Portable(document(maxKeys+1))); err != nil || len(r.Endpoints[0].Subscribers) != maxKeys+1 {
		t.Errorf("Read of the portable form: %v", err)
	}
}

func TestEmptyValuesAreFilledIn(t *testing.T) {
	count := func(text string) int {
		tokens := lexer.Tokenize(text)
		return len(stream(tokens).fillEmpty()) - len(tokens)
	}
	if n := count("a:\nb:\n  c:\nd:\n-\n-\n  -\n- {e: , f: }\n"); n != 6 {
		t.Errorf("%d values were filled in, want 6", n)
	}
}

func TestReadingEndsAfterManyErrors(t *testing.T) {
	_, _, err := Read("", []byte(costly["unknown keys"](2*maxErrors)))
	if err == nil || !strings.HasSuffix(err.Error(), "at least 900 more problems are not shown; mend these first") {
		t.Errorf("%v", err)
	}
}

// A document has the same nodes as if the library had parsed all of it at once, or both refuse it.
func TestPreparedTokensKeepTheMeaning(t *testing.T) {
	whole := func(text string) (root *node) {
		defer func() { _ = recover() }() // the library refuses some documents so
		file, err := parser.Parse(lexer.Tokenize(text), 0, parser.AllowDuplicateMapKey())
		if err != nil || len(file.Docs) != 1 || file.Docs[0].Body == nil {
			return nil
		}
		return lifted{}.convert(file.Docs[0].Body, newCollector(source{}))
	}
	lines := []string{"a:", "a:", "b: 1", "-", "- a:", "- b: 'x'", "- x", "x", "# c", "a: |", "a: {b: , c: }", "a: {", "b: ,", "}", "a: [", "]", `"a" :`, "run", "run"}
	rapid.Check(t, func(t *rapid.T) {
		var text strings.Builder
		for range rapid.IntRange(1, 6).Draw(t, "lines") {
			indent, line := strings.Repeat("  ", rapid.IntRange(0, 2).Draw(t, "indent")), rapid.SampledFrom(lines).Draw(t, "line")
			if line == "run" {
				text.WriteString(numbered(indent+"k%: v\n"+indent+"e%:\n", 40))
			} else {
				text.WriteString(indent + line + "\n")
			}
		}
		if got, want := parseTree(text.String(), newCollector(source{})), whole(text.String()); !reflect.DeepEqual(got, want) {
			t.Fatalf("%s\ngot %+v, want %+v", text.String(), got, want)
		}
	})
}

func TestCostlyDocumentsAreRefusedWithTheirLimit(t *testing.T) {
	for document, want := range map[string]string{
		costly["empty lines"](2 * maxEmptyLines): "more than 100 empty lines",
		`a: "` + numbered("a\t", maxRepeats+1):   "more than 500 tabs",
		"a: " + numbered("<", maxRepeats+1):      "more than 500 signs <",
		costly["keys with lists"](maxKeys + 1):   "more than 500 keys",
		costly["keys in a list"](maxStray):       "3:1: document: is not valid YAML or JSON: a comma",
		costly["keys without colons"](maxStray):  "1:2: document: is not valid YAML or JSON: a comma",
		costly["levels in a column"](maxAround):  "nests too deeply",
		costly["a long key"](maxAround):          "below too long a key",
		costly["documents"](maxMarkers + 1):      "second document",
	} {
		if _, _, err := Read("", []byte(document)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: %.200v, want %q", document, err, want)
		}
	}
}

func TestGrantsFindNamesInAnyOrder(t *testing.T) {
	r, _, err := Read("", []byte(`realm: r
clusters: [{name: c, services: [{name: s, server: s}], stores: [{name: a}]}]
endpoints: [{name: z, store: a}, {name: eu.b, store: a}, {name: eu, store: a}, {name: eu-a, store: a}, {name: us, store: a}]
security:
  users: [{name: u, allow: [{may: [write-realm]}, {may: [publish], endpoints: [z, 'eu.*', eu, '*', 'us.*', e, zz]}]}]
`))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, w := range r.Warnings() {
		got = append(got, strings.TrimPrefix(w.Message, "the realm has no endpoint "))
	}
	if want := `"us.*" "e" "zz"`; strings.Join(got, " ") != want {
		t.Errorf("warnings about %s, want %s", got, want)
	}
}

func TestTokensAreBounded(t *testing.T) {
	c, one := newCollector(source{}), stream(lexer.Tokenize("a"))
	if !slices.Repeat(one, maxTokens).checkShape(c) || slices.Repeat(one, maxTokens+1).checkShape(c) {
		t.Errorf("the limit is not %d: %v", maxTokens, c.list)
	}
}

// Four times the stores should take about four times as long.
func BenchmarkCompareDefinitions(b *testing.B) {
	for _, n := range []int{5_000, 20_000} {
		r, err := Parse("", []byte("realm: r\nclusters:\n- name: c\n  services: [{name: s, server: s}]\n  stores:\n"+numbered("  - name: s%\n", n)))
		if err != nil {
			b.Fatal(err)
		}
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				if len(CheckChange(r, r))+len(StoreMoves(r, r))+len(Deletions(r, r))+len(Diff(r, r)) > 0 {
					b.Fatal("a definition differs from itself")
				}
			}
		})
	}
}
