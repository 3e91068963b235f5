package store

import (
	"fmt"

	"github.com/perdure/perdure/message"
)

// A store whose retention gives way is always nearly full, and makes room by dropping its oldest retained messages.
// It cannot drop those that a replay has made pending again. So one reader of the whole history would stop all publishers.
//
// The invariant: a replay leaves a ninth of each limit to the publishers. For example, a store with message_limit 900
// retains 900 messages, and a durable may replay the newest 800.

// roomForReplay returns why s refuses a replay from an id on, or a result that is OK. The machine has no bodies, so it
// counts every message, whatever the matcher says.
func (m *Machine) roomForReplay(s *storeState, from message.ID) Result {
	if m.level < LevelSafe || !m.mayGiveUp(s) {
		return Result{}
	}
	for _, d := range s.durables {
		if d.replaying() {
			from = min(from, d.ext.record.replay.next)
		}
	}
	replayed := m.retained(s).pending.Count(from, ^message.ID(0))
	n := replayed
	for _, d := range s.durables {
		if !d.retains() {
			n = max(n, replayed+d.pending.Count(0, from-1))
		}
	}
	wanted := volume{n, n * share(s.bytes, max(1, s.messages))}
	if n <= s.longestBacklog() || wanted.withReserve().within(s.limits()) {
		return Result{}
	}
	return invalid(fmt.Sprintf("store %q refuses the replay: its durables would want up to %d messages with %d bytes, which leaves its publishers no room; "+
		"begin later, browse the messages instead, or raise the store's limit above that of its retention", s.spec.name, wanted.messages, wanted.bytes))
}
