package realm_test

import (
	"testing"

	"github.com/perdure/perdure/realm"
)

// A move is refused together with a deletion in its part, and a user's file does not list the built-in stores.
func TestTheLastStoreLeavesItsPart(t *testing.T) {
	const main = "realm: shop\nclusters:\n  - {name: main, services: [{name: main-1, server: s1}]"
	const other = "}\n  - {name: other, services: [{name: other-1, server: s1}], stores: [{name: c}"
	for name, tc := range map[string]struct{ first, next, left string }{
		"to the cluster's class": {", stores: [{name: a}, {name: b, durability: memory}]", ", stores: [{name: a}, {name: b}]", "main/memory"},
		"to a class of its own":  {", stores: [{name: b}]", ", stores: [{name: b, durability: memory}]", "main"},
		"to another cluster":     {", stores: [{name: b}]" + other + "]", other + ", {name: b}]", "main"},
		"an empty list remains":  {", stores: [{name: b}]" + other + "]", ", stores: []" + other + ", {name: b}]", "main"},
	} {
		t.Run(name, func(t *testing.T) {
			first, stored := applied(t, "", main+tc.first+"}\n")
			next, stored := applied(t, stored, main+tc.next+"}\n")
			if deletions := realm.Deletions(first.Split(), next.Split()); len(deletions) > 0 {
				t.Errorf("the move deletes %+v", deletions)
			}
			again, _ := applied(t, stored, main+tc.next+"}\n")
			if deletions := realm.Deletions(next.Split(), again.Split()); len(deletions) != 1 || deletions[0].Store != realm.BuiltinLetters(tc.left) {
				t.Errorf("the revision after the move deletes %+v", deletions)
			}
		})
	}
}

// The cluster is suspended for the second move too, so the part that the first one has emptied cannot be deleted.
func TestOneMoveFollowsAnother(t *testing.T) {
	var before *realm.Realm
	stored := ""
	for _, class := range []string{"async", "memory", "sync"} {
		var next *realm.Realm
		next, stored = applied(t, stored,
			"realm: shop\nclusters: [{name: main, services: [{name: main-1, server: s1}], stores: [{name: a}, {name: b, durability: "+class+"}]}]\n")
		if deletions := realm.Deletions(before, next.Split()); len(deletions) > 0 {
			t.Errorf("the move to %s deletes %+v", class, deletions)
		}
		before = next.Split()
	}
}
