package catalog

import (
	"os"
	"testing"

	"github.com/perdure/perdure/realm"
)

// A key that definition.go forgets would lose its value at the next restart. The document has every key.
func TestEveryKeyOfTheDefinitionIsStored(t *testing.T) {
	text, err := os.ReadFile("../testdata/full.yaml")
	if err != nil {
		t.Fatal(err)
	}
	full, err := realm.Parse("full.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range realm.Diff(full, definition(definitionPage(full))) {
		t.Errorf("the page of the definition loses %s: %s", change.Path, change.Detail)
	}
}
