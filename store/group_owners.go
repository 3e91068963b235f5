package store

import (
	"cmp"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Unfinished messages of a shared durable can belong to the group that got them. The leader
// replicates that in an Assign before it delivers them, so every later leader knows it.

// owners has the pending messages of a durable that belong to groups. Each group with messages has a
// page: its name, then for each run the gap before it and its length.
type owners struct {
	groups []*owner // ascending by page
	track  durable.Tracker
}

type owner struct {
	page uint64
	name string
	ids  durable.Set
	mark durable.Mark
}

// assign gives ids to a group. They belong to no other one.
func (o *owners) assign(name string, first message.ID, n uint64) {
	at := slices.IndexFunc(o.groups, func(g *owner) bool { return g.name == name })
	if at < 0 {
		at = 0
		for at < len(o.groups) && o.groups[at].page == uint64(at) {
			at++
		}
		o.groups = slices.Insert(o.groups, at, &owner{page: uint64(at), name: name})
	}
	g := o.groups[at]
	o.track.Touch(&g.mark, g.page)
	g.ids.Add(first, first+message.ID(n-1))
}

// remove takes ids from their groups.
func (o *owners) remove(first, last message.ID) {
	o.groups = slices.DeleteFunc(o.groups, func(g *owner) bool {
		if !g.ids.Overlaps(first, last) {
			return false
		}
		o.track.Touch(&g.mark, g.page)
		g.ids.Delete(first, last)
		if g.ids.Len() == 0 {
			o.track.Drop(&g.mark, g.page)
		}
		return g.ids.Len() == 0
	})
}

func (o *owners) find(page uint64) (int, bool) {
	return slices.BinarySearchFunc(o.groups, page, func(g *owner, page uint64) int { return cmp.Compare(g.page, page) })
}

// AppendPage implements [extension].
func (o *owners) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	at, ok := o.find(page)
	if !ok {
		return dst, nil
	}
	g, next := o.groups[at], message.ID(0)
	dst = putText(dst, g.name)
	g.ids.Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
		dst, next = putInts(dst, uint64(first-next), n), first+message.ID(n)
		return true
	})
	return dst, &g.mark
}

// maxOwnedRun bounds the length of a run in a page, far above the credit of all subscribers.
const maxOwnedRun = 1 << 32

// LoadPage implements [extension].
func (o *owners) LoadPage(page uint64, value []byte) error {
	d := decoder{b: value}
	g := &owner{page: page, name: d.text()}
	for next := uint64(0); len(d.b) > 0; {
		first, n := next+d.uint64(), d.int(maxOwnedRun)
		if first == 0 || first < next || first+n <= first || g.ids.Len() > maxOwnedRun {
			return errDecode
		}
		g.ids.Add(message.ID(first), message.ID(first+n-1))
		next = first + n
	}
	at, twice := o.find(page)
	if twice || g.name == "" || g.ids.Len() == 0 {
		return errDecode
	}
	o.groups = slices.Insert(o.groups, at, g)
	o.track.Loaded(&g.mark, page)
	return d.end()
}

// Tracker implements [extension].
func (o *owners) Tracker() *durable.Tracker { return &o.track }

// Pages implements [extension].
func (o *owners) Pages(yield func(page uint64)) {
	for _, g := range o.groups {
		yield(g.page)
	}
}

// Move implements [extension].
func (o *owners) Move() {
	o.track = durable.Tracker{}
	for _, g := range o.groups {
		g.mark = durable.Mark{}
		o.track.Touch(&g.mark, g.page)
	}
}

// AppendAssign appends an Assign: the pending messages in ranges belong to a group from now on, or to
// no group if the name is empty.
func AppendAssign(dst []byte, durable uint64, group string, ranges []Range) []byte {
	c := &statepb.Assign{Durable: durable, Group: group}
	for _, r := range ranges {
		c.Ranges = append(c.Ranges, uint64(r.First), uint64(r.Last))
	}
	return appendProto(dst, kindAssign, c)
}

// assign applies an Assign.
func (m *Machine) assign(c *statepb.Assign) Result {
	d := m.byID[c.Durable]
	if d == nil {
		return noDurable(c.Durable)
	}
	for r := range slices.Chunk(c.Ranges, 2) {
		if len(r) < 2 || r[0] == 0 || r[0] > r[1] {
			return invalid(fmt.Sprintf("an assignment has the range %v", r))
		}
	}
	o := &d.extend().owners
	for r := range slices.Chunk(c.Ranges, 2) {
		first, last := message.ID(r[0]), message.ID(r[1])
		if o.remove(first, last); c.Group == "" {
			continue
		}
		d.pending.Runs(first, last, func(id message.ID, n uint64) bool {
			o.assign(c.Group, id, n)
			return true
		})
	}
	return Result{Durable: d.id}
}

// Owners yields the groups that have unfinished messages, with these messages. It yields nothing
// unless the rules of the durable keep messages for groups.
func (v Durable) Owners(yield func(group string, ids *durable.Pending) bool) {
	if !v.d.rules.GetByGroup() {
		return
	}
	for _, g := range v.d.extensions().owners.groups {
		if !yield(g.name, &g.ids.Pending) {
			return
		}
	}
}
