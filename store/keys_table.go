package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// keyTable has the keys of a last-value or map durable, each with its newest message. The zero
// value is empty.
//
// Its pages are the leaves of a tree over the hashes of the keys. A node is a leaf exactly if
// there are at most tableMost keys below it. So the pages depend only on the content.
//
// A leaf keeps its keys in the form of its page. So a checkpoint has nothing to encode or copy, and a
// key takes no object of its own.
type keyTable struct {
	root    *tableNode
	byKey   packedSet                // the present keys
	byID    idIndex                  // the same, by the ids of their messages
	deleted tree[message.ID, uint64] // the hashes of the deleted keys, by the id of the deletion
	floor   message.ID               // deletions up to this id may be forgotten
	top     durable.Mark             // of page 0, which has the floor
	track   durable.Tracker
	shifts  uint64    // counts the changes that have moved records or deleted keys
	next    []renewal // of the batch being applied
}

// entry is what the table knows of a key. A deleted key stays for some time, so that subscribers
// learn of it. The zero value stands for a key that is not there.
type entry struct {
	id      message.ID // of the newest message, or of the deletion
	updates uint64     // how often the key was set or deleted
	deleted bool
}

// present reports whether the key has a message.
func (e entry) present() bool { return e.id != 0 && !e.deleted }

const (
	// tableMost is how many keys a page has at most.
	tableMost = 64
	// tableDepth is the greatest depth of a node: the number of a page has room for so many
	// steps.
	tableDepth = 15
	// maxDeletions is how many deletions a durable remembers.
	maxDeletions = 10_000
	// maxUnhashed is how many changed pages may wait for their hash. Without it, a Checksum or a
	// checkpoint would read the whole table in one turn.
	maxUnhashed = 1024
)

// tableNode is a leaf, or has children.
type tableNode struct {
	kids   *[16]*tableNode
	page   []byte // of a leaf: a record for each key, in the order of hash and key
	count  int    // keys below it
	shared bool   // a checkpoint has page, so nobody may change its bytes
	mark   durable.Mark
}

func appendRecord(dst []byte, key string, e entry) []byte {
	return putInts(putText(dst, key), uint64(e.id), e.updates, flags(e.deleted))
}

// cutRecord returns the key of the first record of a sound page, and the length of the record.
func cutRecord(page []byte) (key []byte, n int) {
	key, rest := cutText(page)
	for ends := 0; ends < 2; n++ { // of the id and of the updates
		if rest[n] < 0x80 {
			ends++
		}
	}
	return key, len(page) - len(rest) + n + 1
}

// entryOf decodes a sound record.
func entryOf(record []byte) entry {
	_, rest := cutText(record)
	id, a := binary.Uvarint(rest)
	updates, b := binary.Uvarint(rest[a:])
	return entry{message.ID(id), updates, rest[a+b] == 1}
}

// replace replaces bytes of a leaf's page.
func (n *tableNode) replace(at, end int, with []byte) {
	if !n.shared && len(with) == end-at {
		copy(n.page[at:], with)
		return
	}
	n.page, n.shared = slices.Concat(n.page[:at], with, n.page[end:]), false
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

// get returns the entry of a key.
func (t *keyTable) get(key string) entry { return t.find(key).entry }

// place is where a key is in the tree. It is valid until the key changes, or records move.
type place struct {
	entry
	hash    uint64
	leaf    *tableNode
	depth   int
	at, end int    // of the record in the leaf's page
	shifts  uint64 // of the table
}

// find returns the place of a key. If there is no such key, the place has only the hash.
func (t *keyTable) find(key string) place {
	hash := xxhash.Sum64String(key)
	n, depth := t.leaf(hash)
	for at := 0; n != nil && at < len(n.page); {
		k, size := cutRecord(n.page[at:])
		if len(k) == len(key) && k[len(k)-1] == key[len(k)-1] && string(k) == key { // neighbours often differ only at the end
			return place{entryOf(n.page[at:]), hash, n, depth, at, at + size, t.shifts}
		}
		at += size
	}
	return place{hash: hash}
}

// follow returns the key that r leads to, and its place. r must be in the table.
func (t *keyTable) follow(r keyRef) (string, place) {
	n, depth := t.leaf(r.hash)
	for at := 0; ; {
		key, size := cutRecord(n.page[at:])
		if e := entryOf(n.page[at:]); e.id == r.id && xxhash.Sum64(key) == r.hash {
			return string(key), place{e, r.hash, n, depth, at, at + size, t.shifts}
		}
		at += size
	}
}

// write gives the key at a place another entry, or adds the key to the pages.
func (t *keyTable) write(p place, key string, e entry) {
	var room [96]byte
	record := appendRecord(room[:0], key, e)
	if len(record) != p.end-p.at {
		t.shifts++
	}
	if p.leaf != nil {
		t.track.Touch(&p.leaf.mark, tablePage(p.hash, p.depth))
		p.leaf.replace(p.at, p.end, record)
		return
	}
	link, depth := &t.root, 0
	for ; *link != nil && (*link).kids != nil; depth++ {
		(*link).count++
		link = &(*link).kids[step(p.hash, depth)]
	}
	if *link == nil {
		*link = new(tableNode)
	}
	n := *link
	t.track.Touch(&n.mark, tablePage(p.hash, depth))
	at := 0
	for at < len(n.page) {
		k, size := cutRecord(n.page[at:])
		if hash := xxhash.Sum64(k); hash > p.hash || hash == p.hash && string(k) > key {
			break
		}
		at += size
	}
	n.replace(at, at, record)
	n.count++
	t.split(n, tablePage(p.hash, depth), depth)
}

// split gives a leaf children if it has too many keys.
func (t *keyTable) split(n *tableNode, page uint64, depth int) {
	if n.count <= tableMost || depth == tableDepth {
		return
	}
	t.track.Drop(&n.mark, page)
	n.kids = new([16]*tableNode)
	for rest := n.page; len(rest) > 0; {
		key, size := cutRecord(rest)
		hash := xxhash.Sum64(key)
		kid := &n.kids[step(hash, depth)]
		if *kid == nil {
			*kid = new(tableNode)
			t.track.Touch(&(*kid).mark, tablePage(hash, depth+1))
		}
		(*kid).page = append((*kid).page, rest[:size]...)
		(*kid).count++
		rest = rest[size:]
	}
	n.page, n.shared = nil, false
	for i, kid := range n.kids {
		if kid != nil {
			t.split(kid, page<<4|uint64(i), depth+1)
		}
	}
}

// remove removes the key at a place from the pages.
func (t *keyTable) remove(p place) {
	t.shifts++
	link, depth := &t.root, 0
	var join *tableNode // the highest node that becomes a leaf
	var joined uint64   // its page
	for ; (*link).kids != nil; depth++ {
		if (*link).count--; (*link).count <= tableMost && join == nil {
			join, joined = *link, tablePage(p.hash, depth)
		}
		link = &(*link).kids[step(p.hash, depth)]
	}
	n := p.leaf
	n.replace(p.at, p.end, nil)
	if n.count--; n.count == 0 {
		t.track.Drop(&n.mark, tablePage(p.hash, depth))
		*link = nil
	} else {
		t.track.Touch(&n.mark, tablePage(p.hash, depth))
	}
	if join != nil {
		var all []byte
		join.leaves(joined, func(n *tableNode, page uint64) {
			t.track.Drop(&n.mark, page)
			all = append(all, n.page...)
		})
		join.page, join.kids = all, nil
		t.track.Touch(&join.mark, joined)
	}
}

// set makes a message the newest one of a key. It returns the id of the message before, or 0.
func (t *keyTable) set(c renewal) (old message.ID) {
	p := c.old
	if p.leaf != nil && p.shifts != t.shifts {
		p = t.find(c.key)
	}
	if p.present() {
		old = p.id
		t.byID.remove(old)
	} else {
		treeOf(&t.deleted).Delete(p.id)
		t.byKey.add(c.key)
	}
	t.write(p, c.key, entry{id: c.id, updates: p.updates + c.updates})
	t.byID.add(keyRef{c.id, p.hash})
	return old
}

// markDeleted marks a present key as deleted. id is that of the deletion.
func (t *keyTable) markDeleted(r keyRef, id message.ID) {
	key, p := t.follow(r)
	t.byID.remove(r.id)
	t.byKey.remove(key)
	t.bury(p, key, id)
}

// bury records the deletion of a key that has no message.
func (t *keyTable) bury(p place, key string, id message.ID) {
	t.write(p, key, entry{id, p.updates + 1, true})
	t.shifts++
	treeOf(&t.deleted).Set(id, p.hash)
	for treeOf(&t.deleted).Len() > maxDeletions {
		old, hash, _ := treeOf(&t.deleted).PopMin()
		_, p := t.follow(keyRef{old, hash})
		t.remove(p)
		t.track.Touch(&t.top, 0)
		t.floor = old
	}
}

// hashKeys hashes the changed pages of d's table, if there are many. They are still in the
// processor's cache then.
func (m *Machine) hashKeys(d *durableState) {
	if t := &d.ext.table; t.track.Unhashed() > maxUnhashed {
		_, m.buf = t.track.Hash(pageTable, d.id, t, m.buf)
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
	return append(dst, n.page...), &n.mark
}

// SharePage implements [durable.Sharer].
func (t *keyTable) SharePage(page uint64) ([]byte, *durable.Mark) {
	if page == 0 {
		return t.AppendPage(nil, 0)
	}
	n := t.node(page)
	if n == nil || n.kids != nil {
		return nil, nil
	}
	n.shared = true
	return n.page, &n.mark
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
	if page == 0 {
		d := decoder{b: value}
		if t.floor != 0 {
			return errTable
		}
		t.floor = message.ID(d.uint64())
		t.track.Loaded(&t.top, 0)
		d.failed = d.failed || t.floor == 0
		return d.end()
	}
	n := &tableNode{page: bytes.Clone(value)}
	err := decodeLeaf(page, value, func(key string, r keyRef, deleted bool) {
		n.count++
		if deleted {
			treeOf(&t.deleted).Set(r.id, r.hash)
		} else {
			t.byID.add(r)
			t.byKey.add(key)
		}
	})
	if err != nil {
		return err
	}
	hash, depth := pageHash(page)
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
	if *at != nil {
		return errTable
	}
	*at = n
	t.track.Loaded(&n.mark, page)
	return nil
}

// decodeLeaf checks the page of a leaf, and yields its keys.
func decodeLeaf(page uint64, value []byte, yield func(key string, r keyRef, deleted bool)) error {
	hash, depth := pageHash(page)
	if depth > tableDepth || tablePage(hash, depth) != page || len(value) == 0 {
		return errTable
	}
	d := decoder{b: value}
	for last, lastHash := "", uint64(0); len(d.b) > 0; {
		key, e := d.text(), entry{message.ID(d.uint64()), d.uint64(), d.int(1) == 1}
		r := keyRef{e.id, xxhash.Sum64String(key)}
		if d.failed || key == "" || e.id == 0 || tablePage(r.hash, depth) != page || cmp.Or(cmp.Compare(lastHash, r.hash), cmp.Compare(last, key)) >= 0 {
			return errTable
		}
		last, lastHash = key, r.hash
		yield(key, r, e.deleted)
	}
	return nil
}

// agreesOnKeys reports whether the table of d is sound, and has the messages that are pending.
func (d *durableState) agreesOnKeys() bool {
	if !d.keyed() {
		return d.ext == nil || d.ext.table.root == nil && d.ext.table.floor == 0
	}
	t := Durable{d}.table()
	if uint64(t.byID.len) != d.pending.Len() || t.byKey.len != t.byID.len || t.root != nil && t.root.count != t.byID.len+treeOf(&t.deleted).Len() {
		return false
	}
	last, sound := message.ID(0), true
	t.byID.ascend(0, func(r keyRef) bool {
		last, sound = r.id, r.id > last && d.pending.Contains(r.id)
		return sound
	})
	deleted, _, _ := treeOf(&t.deleted).Max()
	return sound && max(last, deleted, t.floor) <= d.store.last() && t.root.canonical(0)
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
	t.root.leaves(1, func(_ *tableNode, page uint64) { yield(page) })
}

// leaves yields the leaves below a node that has a page, in the order of hashes.
func (n *tableNode) leaves(page uint64, yield func(n *tableNode, page uint64)) {
	switch {
	case n == nil:
	case n.kids == nil:
		yield(n, page)
	default:
		for i, kid := range n.kids {
			kid.leaves(page<<4|uint64(i), yield)
		}
	}
}

// Move implements [extension].
func (t *keyTable) Move() {
	t.track = durable.Tracker{}
	if t.top = (durable.Mark{}); t.floor != 0 {
		t.track.Touch(&t.top, 0)
	}
	t.root.leaves(1, func(n *tableNode, page uint64) {
		n.mark = durable.Mark{}
		t.track.Touch(&n.mark, page)
	})
}

// after yields the keys whose ids are above an id, ascending, until yield returns false. It leaves
// out the deletions up to without.
func (t *keyTable) after(id, without message.ID, yield func(keyRef) bool) {
	if id == math.MaxUint64 {
		return
	}
	gone := treeOf(&t.deleted).Iter()
	more, deletions := true, gone.Seek(max(id, without)+1)
	upTo := func(id message.ID) {
		for ; more && deletions && gone.Key() <= id; deletions = gone.Next() {
			more = yield(keyRef{gone.Key(), gone.Value()})
		}
	}
	t.byID.ascend(id+1, func(r keyRef) bool {
		upTo(r.id)
		more = more && yield(r)
		return more
	})
	upTo(math.MaxUint64)
}
