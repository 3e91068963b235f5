package dispatch

import (
	"slices"

	"github.com/perdure/perdure/message"
)

// A message that is handed to a subscriber of a group belongs to that group until it is gone or
// disowned. If it comes back, Next reserves it, and hands it only to subscribers of the same group,
// before any new message. Meanwhile the other messages pass it.
//
// The caller replicates the owner of each delivery before it sends the delivery.

// group is a group with subscribers or messages. A group without both is vacant, and may get another
// name.
type group struct {
	name     string
	subs     []int32 // slots
	owned    uint64
	reserved uint64
	low      message.ID // no id below it is reserved
}

// The states of spans in Dispatcher.owners.
const (
	firstDelivery = held     // the present delivery made the group the owner
	laterDelivery = returned // the group may have begun with the message before
)

// groupOf returns the number of a group, and adds the group if it is new.
func (d *Dispatcher) groupOf(name string) int32 {
	at := slices.IndexFunc(d.groups, func(g group) bool { return g.name == name })
	if at < 0 {
		at = slices.IndexFunc(d.groups, func(g group) bool { return g.owned == 0 && g.reserved == 0 && len(g.subs) == 0 })
	}
	if at < 0 {
		at, d.groups = len(d.groups), append(d.groups, group{})
	}
	d.groups[at].name = name
	return int32(at)
}

// Enrol puts a subscriber into a group. Call it right after Attach.
func (d *Dispatcher) Enrol(sub uint64, name string) {
	slot, at := d.slots[sub], d.groupOf(name)
	d.subs[slot].group = at
	d.groups[at].subs = append(d.groups[at].subs, slot)
}

// Own tells a new Dispatcher that pending ids belong to a group.
func (d *Dispatcher) Own(name string, first, last message.ID) {
	d.forgetOwners(first, last)
	d.addOwner(span{first: first, last: last, slot: d.groupOf(name), state: laterDelivery})
}

func (d *Dispatcher) addOwner(o span) {
	d.groups[o.slot].owned += o.size()
	d.owners.add(o)
}

// forgetOwners takes ids from their groups, and reports whether any of them had one.
func (d *Dispatcher) forgetOwners(first, last message.ID) (had bool) {
	for {
		o, ok := d.owners.take(first, last)
		if !ok {
			return had
		}
		d.groups[o.slot].owned -= o.size()
		had = true
	}
}

// own records that ids were handed to a subscriber of a group.
func (d *Dispatcher) own(c span, group int32) {
	o := span{first: c.first, last: c.last, slot: group, state: firstDelivery}
	if d.forgetOwners(c.first, c.last) {
		o.state = laterDelivery
	}
	d.addOwner(o)
}

// disown takes ids from their groups. which selects them among those from first to last.
func (d *Dispatcher) disown(first, last message.ID, which func(span) bool) {
	d.owners.each(first, last, func(o span) {
		if which(o) {
			d.forgetOwners(o.first, o.last)
			d.disowned = appendRun(d.disowned, 0, o.first, o.last)
		}
	})
}

// Disown lets every subscriber have the messages of a group. It returns their number.
func (d *Dispatcher) Disown(name string) uint64 {
	at := d.groupOf(name)
	n := d.groups[at].owned
	d.disown(0, lastID, func(o span) bool { return o.slot == at })
	for d.groups[at].reserved > 0 {
		c := d.nextReserved(at)
		d.takeClaim(c.first, c.last)
		d.setFree(c)
	}
	return n
}

// Disowned returns the ids that have lost their owner since the last call, and are still pending.
// The caller replicates that.
func (d *Dispatcher) Disowned() []Range {
	ids := d.disowned
	d.disowned = nil
	return ids
}

// Deserted yields the groups that have messages and no subscriber.
func (d *Dispatcher) Deserted(yield func(name string) bool) {
	for i := range d.groups {
		if g := &d.groups[i]; g.owned > 0 && len(g.subs) == 0 && !yield(g.name) {
			return
		}
	}
}

// reserveHead reserves the first ids of the head if they have an owner, and reports whether it did.
// Otherwise it ends the head before the first id that has one.
func (d *Dispatcher) reserveHead() bool {
	head := &d.pass.head
	o, ok := d.owners.find(head.first)
	if !ok {
		return false
	}
	if o.first > head.first {
		head.last = min(head.last, o.first-1)
		return false
	}
	c := span{first: head.first, last: min(head.last, o.last), slot: o.slot, ended: head.ended, state: reserved}
	d.takeHead(c.last)
	d.addClaim(c)
	return true
}

// nextReserved returns the first reserved span of a group, which must have one.
func (d *Dispatcher) nextReserved(at int32) span {
	for g := &d.groups[at]; ; {
		c, ok := d.claims.findIn(reserved, g.low, lastID)
		if !ok {
			panic("dispatch: the reserved ids of group " + g.name + " are missing")
		}
		if c.slot == at {
			return c
		}
		g.low = c.last + 1
	}
}

// serveGroups hands reserved ids to the subscribers of their groups. It leaves the head empty.
func (d *Dispatcher) serveGroups(dst []Delivery) []Delivery {
	d.closeDelivery(dst)
	for at := range d.groups {
		for _, slot := range d.groups[at].subs {
			dst = d.serve(dst, int32(at), slot)
		}
	}
	d.pass.head = span{first: 1, last: 0}
	return dst
}

// serve hands reserved ids to one subscriber, as far as its credit allows.
func (d *Dispatcher) serve(dst []Delivery, group, slot int32) []Delivery {
	p := &d.pass
	for d.groups[group].reserved > 0 {
		if p.head = d.nextReserved(group); !d.spareCondemned() {
			continue
		}
		d.enterBatch(dst)
		s := &d.subs[slot]
		room := s.fits(p.size)
		if s.open() && s.lacksRoom() || room == 0 {
			break
		}
		if d.barred(d.subs[slot].client) {
			d.bench(slot)
			break
		}
		if patience := d.accused(); patience > 0 {
			d.closeDelivery(dst)
			dst, _ = d.try(dst, patience, []int32{slot})
			break
		}
		if !p.open {
			dst = d.openFor(dst, slot)
		}
		d.handOut(&dst[len(dst)-1], min(p.head.last, p.batch.Last(), p.head.first+message.ID(room)-1))
	}
	d.closeDelivery(dst)
	return dst
}
