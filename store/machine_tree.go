package store

import (
	"cmp"

	"github.com/tidwall/btree"
)

// tree is a field that holds a btree.Map. It hides that type, because Go compiles all methods of a generic type again
// in each package that sees it. That costs two seconds for each package that uses a Machine. The zero value is empty.
type tree[K cmp.Ordered, V any] struct{ hidden any }

// treeOf returns the map of a tree. As a method, it would show the type again.
func treeOf[K cmp.Ordered, V any](t *tree[K, V]) *btree.Map[K, V] {
	if t.hidden == nil {
		t.hidden = new(btree.Map[K, V])
	}
	return t.hidden.(*btree.Map[K, V])
}
