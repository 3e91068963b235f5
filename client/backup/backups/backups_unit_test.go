package backups

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A letter stands for a backup: good, with gaps (h), with gaps but with a further cluster (c) or a more advanced one (a),
// unfinished, or damaged. Capitals are of another realm.
func TestSurplus(t *testing.T) {
	states := map[string]State{"g": Good, "h": Gaps, "c": Gaps, "a": Gaps, "u": Unfinished, "d": Damaged}
	for _, tc := range []struct {
		keep         int
		before, want string
	}{
		{1, "ggg", "g--"}, {2, "gugug", "g-g--"}, {0, "gughd", "g-ghd"}, {2, "ghdghdg", "ghdg---"},
		{2, "gGgGUg", "gGgG--"},
		{1, "hgugh", "hgug-"}, {2, "hHhhd", "hHh-d"}, {1, "dgguh", "dgguh"},
		{1, "hhchc", "h-c--"}, {1, "gc", "g-"}, {1, "hhaa", "h-a-"},
	} {
		var list []*Entry
		for i, letter := range strings.Split(tc.before, "") {
			kind := strings.ToLower(letter)
			e := &Entry{Name: fmt.Sprintf("%06d-20001122T130000Z-%s-00000000", 99-i, realmTag(fmt.Sprint(kind == letter))), State: states[kind]}
			if e.applied = map[string]uint64{"main": 5}; kind == "c" {
				e.applied["other"] = 5
			} else if kind == "a" {
				e.applied["main"] = 9
			}
			list = append(list, e)
		}
		got := []byte(tc.before)
		for _, e := range surplus(list, "true", tc.keep) {
			got[slices.Index(list, e)] = '-'
		}
		if string(got) != tc.want {
			t.Errorf("keeping %d of %s leaves %s, want %s", tc.keep, tc.before, got, tc.want)
		}
	}
}

func TestNumbersOrderTheNames(t *testing.T) {
	want := []string{"nightly", "000009-20991122T130000Z-00000000-00000000", "999999-20261122T130000Z-00000000-00000000", "1000000-20001122T130000Z-00000000-00000000"}
	if !slices.IsSortedFunc(want, compareNames) {
		t.Errorf("%q is not in order", want)
	}
}

// A word of a realm is a cluster: in capitals if it is loaded, and in memory if it is m. A word of the backups has the clusters of one.
func TestRestored(t *testing.T) {
	for _, tc := range []struct {
		realm, backups string
		want           bool
	}{
		{"A B", "ab", true}, {"a b", "ab", false}, {"A b", "ab", false}, {"", "ab", false},
		{"A b", "a ab", true}, {"A B", "a b ab", true}, {"A c", "a", true},
		{"A m", "am", true}, {"a M", "am", false}, {"C", "a", false},
	} {
		var clusters []client.ClusterStatus
		for _, word := range strings.Fields(tc.realm) {
			name := strings.ToLower(word)
			durability := map[bool]string{true: "memory", false: "sync"}[name == "m"]
			clusters = append(clusters, client.ClusterStatus{Name: name, Loaded: name != word, Durability: durability, Stores: make([]client.StoreStatus, 1)})
		}
		var list []*Entry
		for _, word := range strings.Fields(tc.backups) {
			e := &Entry{applied: map[string]uint64{}}
			for _, name := range strings.Split(word, "") {
				e.applied[name] = 1
			}
			list = append(list, e)
		}
		if got := restored(clusters, list); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
