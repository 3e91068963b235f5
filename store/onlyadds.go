package store

import "fmt"

// An operator's command stores old messages under new ids. A limit that discards the oldest would take them for the newest,
// and delete younger ones in their place. The leader looks for room first, but a publish may come between its look and its entry.
//
// So a transaction can demand that no durable and no outlet passes a limit, whatever its rule for discarding is. If a durable
// with a limit of 3 has 2 messages, such a transaction with 2 more fails with StoreFull. Retention still gives up its oldest messages.

// LevelOnlyAdds gives Transact.OnlyAdds its effect.
const LevelOnlyAdds Level = 3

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
func (m *Machine) mayAdd(sums additions, s *storeState, how *posting, count, bytes int) (r Result) {
	if sums == nil {
		return r
	}
	add := func(d *durableState, n int) {
		if !limits(d.rules) || d.retains() {
			return
		}
		more := sums[d].plus(volume{uint64(n), uint64(n) * share(uint64(bytes), uint64(count))})
		sums[d] = more
		full := !Durable{d}.Room().Fits(more.messages, more.bytes)
		if full && (r.Code == OK || d.id < r.Durable) { // the order of scratch.hits must not matter
			r = Result{Code: StoreFull, Durable: d.id, Detail: fmt.Sprintf("durable %q of store %q has no room for %d more messages with %d bytes",
				d.name, s.spec.name, more.messages, more.bytes)}
		}
	}
	for _, d := range how.whole(s) {
		add(d, count)
	}
	for _, d := range m.scratch.hits {
		add(d, d.scratch.count)
	}
	if r.Code != OK {
		m.forgetMatches()
	}
	return r
}

// Fits reports whether the room has so many messages and accounted bytes.
func (r Room) Fits(messages, bytes uint64) bool { return messages <= r.messages && bytes <= r.bytes }
