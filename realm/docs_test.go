package realm

import (
	"flag"
	"regexp"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/docpage"
)

// partEnds divides pages and archives into parts, some of which are definitions.
var partEnds = regexp.MustCompile("(?m)^```[a-z]*$|^-- .* --$")

var yamlBlocks = regexp.MustCompile("(?s)```yaml\n(.*?)```")

// Every definition that the documentation shows is valid.
func TestDocumentedDefinitionsAreValid(t *testing.T) {
	pages, err := docpage.Pages("..")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for file, text := range pages {
		for _, m := range yamlBlocks.FindAllStringSubmatch(text, -1) {
			document := m[1]
			switch key, _, _ := strings.Cut(document, ":"); {
			case key == "issuers" || key == "users": // parts of the section security
				document = "users:\n  - {name: admin, allow: {may: write-realm}}\n" + strings.TrimPrefix(document, "users:\n")
				document = "realm: shop\nsecurity:\n  " + strings.ReplaceAll(document, "\n", "\n  ")
			case !strings.Contains("\n"+document, "\nrealm:"):
				continue // a file of another kind
			}
			found++
			if _, _, err := ReadOffline(file, []byte(document)); err != nil {
				t.Errorf("%s shows a definition that is not valid:\n%v", file, err)
			}
		}
	}
	if found < 20 {
		t.Errorf("found %d definitions; the pattern is wrong", found)
	}
}

// Each key that the parser knows has help, and each row of the help has a key.
func TestEveryKeyHasHelp(t *testing.T) {
	known, err := describe()
	if err != nil {
		t.Fatal(err)
	}
	known.addHelp()
	used := map[helpRow]bool{}
	known.eachKey("", func(parent string, p property) {
		row, _ := findHelp(parent, p.key)
		used[row] = true
		if p.value.Description == "" || strings.Contains(p.value.Description, "](") {
			t.Errorf("%s below %q has the description %q; correct keyHelp", p.key, parent, p.value.Description)
		}
	})
	for _, table := range keyHelp {
		for _, row := range table.rows {
			if !used[row] {
				t.Errorf("the table %s explains %s, which the parser does not know there", table.name, row.key)
			}
		}
	}
}

func TestManualIsCurrent(t *testing.T) {
	update := flag.Lookup("update").Value.String() == "true" // parse_test.go defines it
	for _, table := range keyHelp {
		rows := [][]string{{"key", "values", "default", "meaning"}}
		for _, r := range table.rows {
			rows = append(rows, []string{"`" + r.key + "`", r.values, r.byDefault, r.meaning})
		}
		if err := docpage.Check("../docs/reference/definition.md", table.name, docpage.Table(rows...), update); err != nil {
			t.Error(err)
		}
	}
}
