package cli

import (
	"slices"
	"strings"
	"testing"
)

func TestShorten(t *testing.T) {
	for _, c := range []struct {
		name  string
		width int
		want  string
	}{
		{"orders", 6, "orders"}, {"warehouse-north", 11, "ware...orth"}, {"倉庫倉庫倉庫北", 10, "倉...庫北"}, {"orders", 4, "o..."}, {"orders", 2, "or"},
	} {
		if got := Shorten(c.name, c.width); got != c.want {
			t.Errorf("%s in %d: %q, want %q", c.name, c.width, got, c.want)
		}
	}
}

// Wrap loses no text and respects the width, also of long words and wide characters.
func TestWrap(t *testing.T) {
	line := "  service 倉庫 on " + strings.Repeat("x", 50) + " does not run; start server s1"
	for width := 4; width < 120; width++ {
		lines := Wrap(line, width)
		if slices.ContainsFunc(lines, func(l string) bool { return TextWidth(l) > width }) ||
			strings.ReplaceAll(strings.Join(lines, ""), " ", "") != strings.ReplaceAll(line, " ", "") {
			t.Errorf("width %d: %q", width, lines)
		}
	}
	if got := Wrap("  one two three four", 16); !slices.Equal(got, []string{"  one two three", "    four"}) {
		t.Errorf("%q", got)
	}
}

func TestTableFits(t *testing.T) {
	table := Table{
		Columns: []Column{{Title: "name", Elastic: true}, {Title: "hash", Spare: 2}, {Title: "size", Spare: 1}, {Title: "count", Right: true}},
		Rows:    [][]string{{"a-name-that-is-longer-than-most-1", "0123456789abcdef", "1 KiB", "7"}, {"b\x1b"}},
	}
	for width, want := range map[int]string{
		0:  "a-name-that-is-longer-than-most-1  0123456789abcdef  1 KiB      7",
		56: "a-name-tha...than-most-1  0123456789abcdef  1 KiB      7",
		50: "a-name-that-is-longer-than-most-1  1 KiB      7",
		20: "a-nam...ost-1      7",
	} {
		if lines, _ := table.Lines(width); lines[1] != want || lines[2] != `b\x1b` {
			t.Errorf("width %d: %q, want %q", width, lines, want)
		}
	}
	if _, omitted := table.Lines(20); !slices.Equal(omitted, []string{"hash", "size"}) {
		t.Errorf("omitted %q", omitted)
	}
}

func TestPageFillsTheTerminal(t *testing.T) {
	g := Page{Head: strings.Fields("h1 h2 h3 h4 h5 h6"), Titles: "TITLES", Body: strings.Fields("1 2 3 4 5 6 7 8 9\x1b")}
	for height := 1; height < 30; height++ {
		if lines, _, _ := g.Lines(40, height, 0, true); len(lines) != height || height > 2 && !slices.Contains(lines, "TITLES") {
			t.Errorf("height %d: %q", height, lines)
		}
	}
	lines, first, _ := g.Lines(40, 11, 100, true)
	if want := []string{"TITLES", "7", "8", `9\x1b`, "7-9 of 9 lines (up, down)  q quit"}; first != 6 || !slices.Equal(lines[6:], want) {
		t.Errorf("from %d: %q", first, lines)
	}
}

func TestKeys(t *testing.T) {
	if got, want := keysOf("r\x1b[A\x1bOC\x1b[6~\x1b[1;5Zd\x03\x1b["), []string{"r", "up", "right", "page down", "d", "q"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
