package catalog_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

func TestRotationKeepsOnePassword(t *testing.T) {
	g := newGroup(t)
	rotate := func(at time.Duration, hash string, want catalog.Code) {
		t.Helper()
		if r := g.at(at, catalog.PutUser{Name: "shop", Hash: hash, KeepOld: int64(time.Hour)}.Encode()); r.Code != want {
			t.Fatalf("%s at %v: got %v", hash, at, r)
		}
	}
	has := func(hash string, old catalog.OldPassword) {
		t.Helper()
		for _, v := range []*catalog.View{g.View(), g.reload().View()} {
			if v.Users["shop"] != hash || v.OldPasswords["shop"] != old {
				t.Fatalf("got %v and %v", v.Users, v.OldPasswords)
			}
		}
	}
	g.must(catalog.PutUser{Name: "shop", Hash: "one"}.Encode())
	rotate(0, "two", catalog.Refused) // below the level
	g.must(catalog.Raise{To: catalog.LevelPasswords}.Encode())
	rotate(time.Hour, "two", catalog.OK)
	rotate(time.Hour+time.Second, "two", catalog.OK) // a repeat
	rotate(time.Hour+time.Second, "three", catalog.Refused)
	has("two", catalog.OldPassword{Hash: "one", Until: int64(2 * time.Hour)})
	rotate(2*time.Hour, "three", catalog.OK)
	has("three", catalog.OldPassword{Hash: "two", Until: int64(3 * time.Hour)})
	g.must(catalog.PutUser{Name: "shop", Hash: "four"}.Encode())
	has("four", catalog.OldPassword{})
	rotate(2*time.Hour, "five", catalog.OK)
	g.must(catalog.RemoveUser{Name: "shop"}.Encode())
	has("", catalog.OldPassword{})
	rotate(3*time.Hour, "six", catalog.Refused)
}

func TestRemovedUserLosesItsPassword(t *testing.T) {
	const document = "realm: r\nsecurity:\n  users:\n    - {name: root, allow: [{may: [write-realm]}]}\n"
	for level, want := range map[catalog.Level][]string{4: {"bob", "later", "root"}, catalog.LevelPasswords: {"later", "root"}} {
		g := newGroup(t)
		g.must(catalog.Raise{To: level}.Encode())
		g.must(apply(t, document+"    - {name: bob}\n", 0, false))
		for _, name := range []string{"root", "bob", "later"} {
			g.must(catalog.PutUser{Name: name, Hash: "hash"}.Encode())
		}
		g.must(apply(t, document, 0, false))
		if got := slices.Sorted(maps.Keys(g.reload().View().Users)); !slices.Equal(got, want) {
			t.Errorf("at level %d, %v have a password", level, got)
		}
	}
}
