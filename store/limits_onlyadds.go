package store

import (
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// An operator's command stores old messages under new ids. A limit that discards the oldest would take them for the newest,
// and delete younger ones in their place. A look for room would not do, because a publish may come between that and the entry.
//
// So a transaction can demand that no durable and no outlet passes a limit, whatever its rule for discarding is. If a durable
// with a limit of 3 has 2 messages, such a transaction with 2 more fails with StoreFull.
// If it recovers messages, the same holds for retention, and the store gives up no retained message for them.

// additions has what the batches of a transaction add to each durable with limits. It is for look-ups only.
type additions map[*durableState]volume

// additionsOf returns nil unless t only adds.
func (m *Machine) additionsOf(t *transaction) additions {
	if !t.OnlyAdds || m.level < LevelOnlyAdds {
		return nil
	}
	return additions{}
}

// mayAdd adds a batch whose matches are in scratch. It returns why a durable has no room for it, or a result that is OK.
func (m *Machine) mayAdd(sums additions, s *storeState, how *posting, b *batch) (r Result) {
	if sums == nil {
		return r
	}
	add := func(d *durableState, n int) {
		if !limits(d.rules) || d.retains() && how.recovery == nil {
			return
		}
		more := sums[d].plus(volume{uint64(n - d.replacements()), uint64(n) * d.weightOf(b)})
		sums[d] = more
		full := !Durable{d}.Room().Fits(more.messages, more.bytes)
		if full && (r.Code == OK || d.id < r.Durable) { // the order of scratch.hits must not matter
			r = durableFull(d, "has no room for %d more messages with %d bytes", more.messages, more.bytes)
		}
	}
	for _, d := range how.whole(s) {
		add(d, int(b.count))
	}
	for _, d := range m.scratch.hits {
		add(d, d.scratch.count)
	}
	if r.Code != OK {
		m.forgetMatches()
	}
	return r
}

// replacements returns how many messages of the batch in scratch take the place of a key's value.
func (d *durableState) replacements() (n int) {
	if !d.keyed() {
		return 0
	}
	for _, c := range d.ext.table.next {
		if c.old.present() {
			n++
		}
	}
	return n
}

// keepsRetained refuses a recovery for which a store would give up retained messages, now or in a chore.
func (t *transaction) keepsRetained() Result {
	if !slices.ContainsFunc(t.Posts, func(p *statepb.Post) bool { return p.Recovery != nil }) {
		return Result{}
	}
	for _, p := range t.plans {
		if len(p.giveUp) > 0 || p.shrinks {
			return storeFull(OfStore, fmt.Sprintf("store %q would have to give up retained messages", p.s.spec.name))
		}
	}
	return Result{}
}

// RoomOf returns the room that the limits of a store leave now. givesUp says that the store gives up retained messages beyond it.
func (m *Machine) RoomOf(v Store) (room Room, givesUp bool) {
	limits := v.s.limits()
	room = Room(limits.minus(v.s.held().plus(volume{bytes: m.lettersOnTheirWay(v.s)})))
	if limits.messages == 0 {
		room.messages = math.MaxUint64
	}
	if limits.bytes == 0 {
		room.bytes = math.MaxUint64
	}
	return room, limits != volume{} && m.mayGiveUp(v.s)
}

// Discarding returns the durables, the outlets and the retention that discard messages at a limit.
func (v Store) Discarding() (list []Durable) {
	for _, d := range v.s.durables {
		if limits(d.rules) && !d.rules.DiscardRefuse {
			list = append(list, Durable{d})
		}
	}
	return list
}

// Refusing returns the durables that refuse messages at a limit.
func (v Store) Refusing() (list []Durable) {
	for _, d := range v.s.durables {
		if limits(d.rules) && d.rules.DiscardRefuse {
			list = append(list, Durable{d})
		}
	}
	return list
}

// Fits reports whether the room has so many messages and accounted bytes.
func (r Room) Fits(messages, bytes uint64) bool { return messages <= r.messages && bytes <= r.bytes }
