package deadletter

import (
	"strings"
	"testing"
)

// Stores have these names, so they never change.
func TestNames(t *testing.T) {
	for name, want := range map[string]Buffer{
		"letters:jobs:parked:k-2:k-1:k-9":   {ID: "k-9", FromID: "k-2", ToID: "k-1", From: "jobs", To: "parked"},
		"letters:a%3Ab+%23::k-2::k-9:kept":  {ID: "k-9", FromID: "k-2", From: "a:b #", Kept: true},
		"letters:jobs:parked:k-2:k-1:x#k-9": {},
		"letters:jobs:parked:k-2:k-1:k-9:x": {},
		"letters:%:parked:k-2:k-1:k-9":      {},
		"letters:jobs":                      {},
		"letters":                           {},
	} {
		if got, ok := Parse(name); got != want || ok != (want != Buffer{}) {
			t.Errorf("%s gives %+v, %v", name, got, ok)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("jobs")
	f.Add(strings.Repeat("ä", 127))
	f.Add(strings.Repeat("x", 255))
	f.Add("\xff:#")
	f.Fuzz(func(t *testing.T, queue string) {
		Parse(Prefix + queue)
		id := strings.Repeat("z", 25) // the longest one
		name := Buffer{ID: id, FromID: id, ToID: id, From: queue, To: queue, Kept: true}.Name()
		got, ok := Parse(name)
		if !ok || len(name) > 255 || got.To != queue && !strings.HasSuffix(got.To, "...") {
			t.Errorf("%s gives %+v, %v", name, got, ok)
		}
	})
}
