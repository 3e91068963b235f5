package realmcmd

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestMerge(t *testing.T) {
	const base = "a\nb\nc\nd\ne\nf\ng\nh\n"
	for name, tt := range map[string]struct {
		mine, theirs, want string
		conflicts          int
	}{
		"other places":                {"a\nB\nc\nd\ne\nf\ng\nh\n", "a\nb\nc\nd\ne\nf\nG\nh\ni\n", "a\nB\nc\nd\ne\nf\nG\nh\ni\n", 0},
		"the same change":             {"a\nB\nc\nd\ne\nf\ng\nh\n", "a\nB\nc\nd\ne\nf\ng\n", "a\nB\nc\nd\ne\nf\ng\n", 0},
		"one line in two ways":        {"a\nB\nc\nd\ne\nf\ng\nh\n", "a\nx\nc\nd\ne\nf\ng\nh\n", "a\n<<<<<<< yours\nB\n=======\nx\n>>>>>>> revision 2\nc\nd\ne\nf\ng\nh\n", 1},
		"a line with marks of a diff": {"--- a\n+++ b\n" + base, base + "-- x\n", "--- a\n+++ b\n" + base + "-- x\n", 0},
		"all is gone":                 {"", base, "", 0},
	} {
		got, conflicts := merge([]byte(base), []byte(tt.mine), []byte(tt.theirs), "revision 2")
		if string(got) != tt.want || conflicts != tt.conflicts {
			t.Errorf("%s: %d conflicts\n%s", name, conflicts, got)
		}
	}
}

// A merge with a text that did not change gives the other text.
func TestMergeWithoutAnotherChange(t *testing.T) {
	text := rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a\n", "b\n", "-- c\n", "++ d\n", "\n", "@@ -1,1 +1,1 @@\n", " e\n"}), 0, 30).Draw(t, "lines"), "")
	})
	rapid.Check(t, func(t *rapid.T) {
		base, next := text.Draw(t, "base"), text.Draw(t, "next")
		for _, sides := range [][2]string{{base, next}, {next, base}, {next, next}} {
			if got, conflicts := merge([]byte(base), []byte(sides[0]), []byte(sides[1]), "x"); string(got) != next || conflicts != 0 {
				t.Fatalf("%q and %q give %q", sides[0], sides[1], got)
			}
		}
	})
}
