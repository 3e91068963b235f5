package store

import (
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A durable with the rule discard: refuse never drops a message at its limits. The machine refuses the whole
// command instead, as it does for a full store. So every publisher, link and redrive already knows what to do.

// demand is what one command would add to such a durable.
type demand struct {
	d *durableState
	volume
}

// demands adds what a batch would give to durables that refuse. Its matches are in scratch.
func (m *Machine) demands(list []demand, s *storeState, how *posting, b *batch) []demand {
	if s.ext == nil { // no durable of the store has rules
		return list
	}
	add := func(d *durableState, n int) {
		if !d.rules.GetDiscardRefuse() || !limits(d.rules) {
			return
		}
		list = append(list, demand{d, volume{uint64(n), uint64(n) * d.weightOf(b)}})
	}
	for _, d := range how.whole(s) {
		add(d, int(b.count))
	}
	for _, d := range m.scratch.hits {
		add(d, d.scratch.count)
	}
	return list
}

// refusal returns the result for a command that would pass the limits of a durable, or one that is OK. A transaction
// may use the room that its settlements free.
func refusal(list []demand, settles []*statepb.SettleIn) Result {
	slices.SortFunc(list, func(a, b demand) int { return compareDurables(a.d, b.d) })
	for len(list) > 0 {
		d, more := list[0].d, volume{}
		for ; len(list) > 0 && list[0].d == d; list = list[1:] {
			more = more.plus(list[0].volume)
		}
		d.count()
		has, growth := d.quota.volume, more.minus(d.freed(settles))
		if d.weighing() && d.reprieve().last == 0 {
			has.messages = d.open().Len()
		}
		advice := "it refuses publishes until its subscribers have made room"
		if d.link != nil {
			advice = "its source refuses publishes until the destination has taken some"
		}
		if !growth.within(volume{d.rules.MessageLimit, d.rules.ByteLimit}) {
			advice = "they never fit at once; publish less at a time, or raise the limit"
		}
		if limit := d.rules.MessageLimit; growth.messages > 0 && limit > 0 && has.messages+growth.messages > limit {
			return durableFull(d, "holds %d messages; %d more pass its message_limit %d, and %s", has.messages, growth.messages, limit, advice)
		}
		if limit := d.rules.ByteLimit; growth.bytes > 0 && limit > 0 && has.bytes+growth.bytes > limit {
			return durableFull(d, "holds %d bytes; %d more pass its byte_limit %d, and %s", has.bytes, growth.bytes, limit, advice)
		}
	}
	return Result{}
}

// freed returns by how much settlements lower the quota of d.
func (d *durableState) freed(settles []*statepb.SettleIn) (v volume) {
	var settled durable.Set // a message may be named twice
	for _, s := range settles {
		if s.Durable != d.id {
			continue
		}
		for _, r := range rangesOf(s) {
			d.open().Runs(r.First, r.Last, func(first message.ID, n uint64) bool {
				settled.Add(first, first+message.ID(n-1))
				return true
			})
		}
	}
	settled.Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
		v = v.plus(d.counted(first, n))
		return true
	})
	if d.weighing() && d.reprieve().last == 0 {
		v.messages = settled.Len()
	}
	return v
}
