package access

import "github.com/hashicorp/golang-lru/v2/simplelru"

// recent is a map that forgets the entry that was not used for the longest time when it is full.
type recent[K comparable, V any] struct{ *simplelru.LRU[K, *V] }

func newRecent[K comparable, V any](most int) *recent[K, V] {
	entries, _ := simplelru.NewLRU[K, *V](most, nil) // it fails only for a size below 1
	return &recent[K, V]{entries}
}

// get returns the entry of a key, or nil.
func (r *recent[K, V]) get(key K) *V {
	v, _ := r.Get(key)
	return v
}

// put returns the entry of a key, which is new if there was none.
func (r *recent[K, V]) put(key K) *V {
	v := r.get(key)
	if v == nil {
		v = new(V)
		r.Add(key, v)
	}
	return v
}
