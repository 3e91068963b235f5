package catalog

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestDelta(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := bytes.Repeat(rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(t, "base"), rapid.IntRange(1, 9).Draw(t, "times"))
		page := slices.Clone(base)
		for range rapid.IntRange(0, 4).Draw(t, "edits") {
			from := rapid.IntRange(0, len(page)).Draw(t, "from")
			page = slices.Replace(page, from, rapid.IntRange(from, len(page)).Draw(t, "to"), rapid.SliceOf(rapid.Byte()).Draw(t, "new")...)
		}
		delta := deltaOf(base, page)
		if got := applyDelta(base, delta); got == nil || !bytes.Equal(got, page) {
			t.Fatalf("got %x, want %x", got, page)
		}
		delta[rapid.IntRange(0, len(delta)-1).Draw(t, "damage")] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
		applyDelta(base, delta) // must not panic
	})
}

// Replicas of different versions must make equal pages.
func TestDeltaKeepsItsBytes(t *testing.T) {
	const base = "the first line is long enough for a block\nthe second one is there in both pages, and is longer than two blocks together\n"
	page := "new\n" + base[:42] + "between\n" + base[42:] + "end"
	if got, want := string(deltaOf([]byte(base), []byte(page))), "\x87\x01\x04new\n\x00\x2a\x07between\x29\x4f\x03end\x00\x00"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
