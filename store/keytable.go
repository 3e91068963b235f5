package store

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/btree"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// keyTable has the keys of a last-value or map durable, each with its newest message. The zero
// value is empty.
//
// Its pages are the leaves of a tree over the hashes of the keys. A node is a leaf exactly if
// there are at most tableMost keys below it. So the pages depend only on the content.
type keyTable struct {
	root    *tableNode
	byKey   btree.Map[string, *entry]     // the present ones
	byID    btree.Map[message.ID, *entry] // the present ones
	deleted btree.Map[message.ID, *entry] // the deleted ones, by the id of the deletion
	floor   message.ID                    // deletions up to this id may be forgotten
	top     durable.Mark                  // of page 0, which has the floor
	track   durable.Tracker
	state   uint64    // counts the keys that were added or removed
	next    []renewal // of the batch being applied
}

// entry is a key. A deleted one stays for some time, so that subscribers learn of it.
type entry struct {
	key     string
	id      message.ID // of the newest message, or of the deletion
	updates uint64     // how often the key was set or deleted
	deleted bool
}

const (
	// tableMost is how many keys a page has at most.
	tableMost = 64
	// tableDepth is the greatest depth of a node: the number of a page has room for so many
	// steps.
	tableDepth = 15
	// maxDeletions is how many deletions a durable remembers.
	maxDeletions = 10_000
)

// tableNode is a leaf, or has children.
type tableNode struct {
	kids  *[16]*tableNode
	count int    // keys below it
	list  []slot // of a leaf, in order
	mark  durable.Mark
}

type slot struct {
	hash uint64
	*entry
}

func (s slot) compare(o slot) int {
	return cmp.Or(cmp.Compare(s.hash, o.hash), cmp.Compare(s.key, o.key))
}

// tablePage returns the number of the page of the node that a hash leads to at a depth. The
// root has page 1.
func tablePage(hash uint64, depth int) uint64 {
	if depth == 0 {
		return 1
	}
	return 1<<(4*depth) | hash>>(64-4*depth)
}

func step(hash uint64, depth int) int { return int(hash >> (60 - 4*depth) & 15) }

// leaf returns the leaf that a hash leads to, or nil.
func (t *keyTable) leaf(hash uint64) (n *tableNode, depth int) {
	for n = t.root; n != nil && n.kids != nil; depth++ {
		n = n.kids[step(hash, depth)]
	}
	return n, depth
}

// get returns the entry of a key, or nil.
func (t *keyTable) get(key []byte) *entry { return t.find(xxhash.Sum64(key), key).entry }

// place is where a key is in the tree. It is valid until a key is added or removed.
type place struct {
	*entry
	leaf  *tableNode
	page  uint64
	state uint64 // of the tree
}

// find returns the place of a key. Its entry is nil if there is no such key.
func (t *keyTable) find(hash uint64, key []byte) place {
	n, depth := t.leaf(hash)
	if n == nil {
		return place{}
	}
	i, _ := slices.BinarySearchFunc(n.list, hash, func(s slot, hash uint64) int { return cmp.Compare(s.hash, hash) })
	for ; i < len(n.list) && n.list[i].hash == hash; i++ {
		if n.list[i].key == string(key) {
			return place{n.list[i].entry, n, tablePage(hash, depth), t.state}
		}
	}
	return place{}
}

// insert adds the entry of a new key to the pages.
func (t *keyTable) insert(e *entry) {
	t.state++
	s := slot{xxhash.Sum64String(e.key), e}
	at, depth := &t.root, 0
	for ; *at != nil && (*at).kids != nil; depth++ {
		(*at).count++
		at = &(*at).kids[step(s.hash, depth)]
	}
	if *at == nil {
		*at = new(tableNode)
	}
	n := *at
	t.track.Touch(&n.mark, tablePage(s.hash, depth))
	i, _ := slices.BinarySearchFunc(n.list, s, slot.compare)
	n.list = slices.Insert(n.list, i, s)
	n.count++
	t.split(n, depth)
}

// split gives a leaf children if it has too many keys.
func (t *keyTable) split(n *tableNode, depth int) {
	if n.count <= tableMost || depth == tableDepth {
		return
	}
	t.track.Drop(&n.mark, tablePage(n.list[0].hash, depth))
	n.kids = new([16]*tableNode)
	for _, s := range n.list {
		kid := &n.kids[step(s.hash, depth)]
		if *kid == nil {
			*kid = new(tableNode)
			t.track.Touch(&(*kid).mark, tablePage(s.hash, depth+1))
		}
		(*kid).list = append((*kid).list, s)
		(*kid).count++
	}
	n.list = nil
	for _, kid := range n.kids {
		if kid != nil {
			t.split(kid, depth+1)
		}
	}
}

// remove removes the entry of a key from the pages.
func (t *keyTable) remove(e *entry) {
	t.state++
	s := slot{xxhash.Sum64String(e.key), e}
	at, depth := &t.root, 0
	var join *tableNode // the highest node that becomes a leaf
	joined := 0
	for ; (*at).kids != nil; depth++ {
		if (*at).count--; (*at).count <= tableMost && join == nil {
			join, joined = *at, depth
		}
		at = &(*at).kids[step(s.hash, depth)]
	}
	n := *at
	i, _ := slices.BinarySearchFunc(n.list, s, slot.compare)
	n.list = slices.Delete(n.list, i, i+1)
	if n.count--; n.count == 0 {
		t.track.Drop(&n.mark, tablePage(s.hash, depth))
		*at = nil
	} else {
		t.track.Touch(&n.mark, tablePage(s.hash, depth))
	}
	if join != nil {
		join.list = t.gather(join, joined, make([]slot, 0, tableMost))
		join.kids = nil
		t.track.Touch(&join.mark, tablePage(s.hash, joined))
	}
}

// gather appends the keys below a node, and drops the pages there.
func (t *keyTable) gather(n *tableNode, depth int, list []slot) []slot {
	if n.kids == nil {
		t.track.Drop(&n.mark, tablePage(n.list[0].hash, depth))
		return append(list, n.list...)
	}
	for _, kid := range n.kids {
		if kid != nil {
			list = t.gather(kid, depth+1, list)
		}
	}
	return list
}

// set makes a message the newest one of a key. It returns the id of the message before, or 0.
func (t *keyTable) set(c renewal) (old message.ID) {
	e := c.at.entry
	if e != nil {
		if c.at.state != t.state {
			c.at = t.find(xxhash.Sum64String(c.key), []byte(c.key))
		}
		t.track.Touch(&c.at.leaf.mark, c.at.page)
	}
	switch {
	case e == nil:
		e = &entry{key: c.key}
		t.insert(e)
		t.byKey.Set(c.key, e)
	case e.deleted:
		t.deleted.Delete(e.id)
		t.byKey.Set(c.key, e)
	default:
		old = e.id
		t.byID.Delete(old)
	}
	e.id, e.deleted = c.id, false
	e.updates += c.updates
	t.byID.Set(c.id, e)
	return old
}

// markDeleted marks a present key as deleted. id is that of the deletion.
func (t *keyTable) markDeleted(e *entry, id message.ID) {
	hash := xxhash.Sum64String(e.key)
	n, depth := t.leaf(hash)
	t.track.Touch(&n.mark, tablePage(hash, depth))
	t.byID.Delete(e.id)
	t.byKey.Delete(e.key)
	e.id, e.deleted = id, true
	e.updates++
	t.deleted.Set(id, e)
	for t.deleted.Len() > maxDeletions {
		_, old, _ := t.deleted.PopMin()
		t.remove(old)
		t.track.Touch(&t.top, 0)
		t.floor = old.id
	}
}

// AppendPage implements [extension].
func (t *keyTable) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	if page == 0 {
		if t.floor == 0 {
			return dst, nil
		}
		return putInts(dst, uint64(t.floor)), &t.top
	}
	n := t.node(page)
	if n == nil || n.kids != nil {
		return dst, nil
	}
	for _, s := range n.list {
		dst = putInts(putText(dst, s.key), uint64(s.id), s.updates, flags(s.deleted))
	}
	return dst, &n.mark
}

// node returns the node of a page, or nil.
func (t *keyTable) node(page uint64) *tableNode {
	hash, depth := pageHash(page)
	n := t.root
	for k := 0; k < depth && n != nil; k++ {
		if n.kids == nil {
			return nil
		}
		n = n.kids[step(hash, k)]
	}
	return n
}

// pageHash reverses tablePage. The bits of the hash below the depth are 0.
func pageHash(page uint64) (hash uint64, depth int) {
	for page>>(4*depth) > 1 {
		depth++
	}
	if depth == 0 {
		return 0, 0
	}
	return page << (64 - 4*depth), depth
}

var errTable = errors.New("the keys of a page do not belong there")

// LoadPage implements [extension].
func (t *keyTable) LoadPage(page uint64, value []byte) error {
	d := decoder{b: value}
	if page == 0 {
		if t.floor != 0 {
			return errTable
		}
		t.floor = message.ID(d.uint64())
		t.track.Loaded(&t.top, 0)
		d.failed = d.failed || t.floor == 0
		return d.end()
	}
	hash, depth := pageHash(page)
	if depth > tableDepth || tablePage(hash, depth) != page {
		return errTable
	}
	n := new(tableNode)
	for len(d.b) > 0 {
		e := &entry{key: d.text(), id: message.ID(d.uint64()), updates: d.uint64(), deleted: d.int(1) == 1}
		s := slot{xxhash.Sum64String(e.key), e}
		if d.failed || e.key == "" || tablePage(s.hash, depth) != page || len(n.list) > 0 && n.list[len(n.list)-1].compare(s) >= 0 {
			return errTable
		}
		n.list = append(n.list, s)
		if e.deleted {
			t.deleted.Set(e.id, e)
		} else {
			t.byID.Set(e.id, e)
			t.byKey.Set(e.key, e)
		}
	}
	n.count = len(n.list)
	at := &t.root
	for k := range depth {
		if *at == nil {
			*at = new(tableNode)
		}
		if (*at).kids == nil {
			if (*at).count > 0 {
				return errTable
			}
			(*at).kids = new([16]*tableNode)
		}
		(*at).count += n.count
		at = &(*at).kids[step(hash, k)]
	}
	if *at != nil || n.count == 0 {
		return errTable
	}
	*at = n
	t.track.Loaded(&n.mark, page)
	return d.end()
}

// agreesOnKeys reports whether the table of d is sound, and has the messages that are pending.
func (d *durableState) agreesOnKeys() bool {
	if !d.keyed() {
		return d.ext == nil || d.ext.table.root == nil && d.ext.table.floor == 0
	}
	t := Durable{d}.table()
	if uint64(t.byID.Len()) != d.pending.Len() || t.byKey.Len() != t.byID.Len() || t.root != nil && t.root.count != t.byID.Len()+t.deleted.Len() {
		return false
	}
	last, _, _ := t.byID.Max()
	deleted, _, _ := t.deleted.Max()
	if max(last, deleted, t.floor) > d.store.last() || !t.root.canonical(0) {
		return false
	}
	for id := range t.byID.Scan {
		if !d.pending.Contains(id) {
			return false
		}
	}
	return true
}

// canonical reports whether each node is a leaf exactly if it has few enough keys.
func (n *tableNode) canonical(depth int) bool {
	if n == nil {
		return true
	}
	if leaf := n.count <= tableMost || depth == tableDepth; leaf != (n.kids == nil) {
		return false
	}
	return n.kids == nil || !slices.ContainsFunc(n.kids[:], func(kid *tableNode) bool { return !kid.canonical(depth + 1) })
}

// Tracker implements [extension].
func (t *keyTable) Tracker() *durable.Tracker { return &t.track }

// Pages implements [extension].
func (t *keyTable) Pages(yield func(page uint64)) {
	if t.floor != 0 {
		yield(0)
	}
	t.leaves(func(_ *tableNode, page uint64) { yield(page) })
}

func (t *keyTable) leaves(yield func(n *tableNode, page uint64)) {
	var visit func(n *tableNode, depth int, prefix uint64)
	visit = func(n *tableNode, depth int, prefix uint64) {
		if n == nil {
			return
		}
		if n.kids == nil {
			yield(n, 1<<(4*depth)|prefix)
			return
		}
		for i, kid := range n.kids {
			visit(kid, depth+1, prefix<<4|uint64(i))
		}
	}
	visit(t.root, 0, 0)
}

// Move implements [extension].
func (t *keyTable) Move() {
	t.track = durable.Tracker{}
	if t.top = (durable.Mark{}); t.floor != 0 {
		t.track.Touch(&t.top, 0)
	}
	t.leaves(func(n *tableNode, page uint64) {
		n.mark = durable.Mark{}
		t.track.Touch(&n.mark, page)
	})
}

// after calls yield with the entries whose ids are above an id, ascending, until yield returns
// false. It leaves out the deletions up to without.
func (t *keyTable) after(id, without message.ID, yield func(*entry) bool) {
	if id == math.MaxUint64 {
		return
	}
	live, gone := t.byID.Iter(), t.deleted.Iter()
	more, deletions := live.Seek(id+1), gone.Seek(max(id, without)+1)
	for more || deletions {
		if deletions && (!more || gone.Key() < live.Key()) {
			if !yield(gone.Value()) {
				return
			}
			deletions = gone.Next()
			continue
		}
		if !yield(live.Value()) {
			return
		}
		more = live.Next()
	}
}
