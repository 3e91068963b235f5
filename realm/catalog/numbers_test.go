package catalog_test

import (
	"testing"

	"github.com/perdure/perdure/realm/catalog"
)

// A publisher's session names its store by id, and must continue after a backup is restored into a new realm.
func TestBuiltinStoresDoNotShiftOtherIDs(t *testing.T) {
	g := newGroup(t)
	g.must(catalog.Raise{To: catalog.LevelClose}.Encode())
	g.must(apply(t, `realm: r
clusters:
  - name: a
    services: [{name: a-1, server: s1}]
    stores: [{name: first}, {name: perdure.dead-letters.a, byte_limit: 1GiB}]
  - name: b
    services: [{name: b-1, server: s1}]
    stores: [{name: second}, {name: perdure.dead-letters.b, byte_limit: 1GiB}]
`, 0, false))
	view := g.reload().View()
	for i, name := range []string{"first", "second", "perdure.dead-letters.a", "perdure.dead-letters.b"} {
		if _, s := view.StoreNamed(name); s.ID != uint64(i+1) {
			t.Errorf("store %s has id %d, want %d", name, s.ID, i+1)
		}
	}
}
