package docpage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckFindsAStaleBlock(t *testing.T) {
	const end = "<!-- end of generated -->\n"
	file := filepath.Join(t.TempDir(), "page.md")
	err := os.WriteFile(file, []byte("<!-- generated: open -->\n<!-- generated: a -->\n"+end+"<!-- generated: b -->\nkept\n"+end), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	table := Table([]string{"key", "values"}, []string{Names("a! b"), "x|y"}, []string{"c", ""})
	for i, step := range []struct {
		name, text string
		update     bool
		want       string
	}{
		{"a", table, false, "make reference"},
		{"a", table, true, ""},
		{"a", table, false, ""},
		{"a", "other\n", false, "make reference"},
		{"missing", table, true, "must have"},
		{"open", table, true, "must have"},
	} {
		err := Check(file, step.name, step.text, step.update)
		if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("step %d: got %v, want %q", i+1, err, step.want)
		}
	}
	const want = "a -->\n\n| key | values |\n|---|---|\n| **`a`**, `b` | x\\|y |\n| c | |\n\n" + end + "<!-- generated: b -->\nkept\n" + end
	page, err := read(file)
	if err != nil || !strings.HasSuffix(page, want) {
		t.Errorf("the page is\n%s\n%v", page, err)
	}
}
