package store

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/message"
)

// A publisher can ask for a wait that the store cannot honour. The message may expire before it is due. Or a last-value
// durable or a map may take it, and these show each message at once.
//
// Invariant: a store confirms no such message to a publisher. It refuses the whole command instead.
// For example, it refuses a message that lives for 3 s and is due in 4 s.
//
// Only commands of a session are refused. Links, recoveries and dead letters bring messages that were confirmed before, and a refusal
// would stop all later ones. A publisher without a session would lose the rest of its batch in silence.

// undeliverable returns why s refuses the batch whose matches are in scratch, or "". A refusal clears scratch.
func (m *Machine) undeliverable(s *storeState, b message.Batch, how *posting) string {
	published := how.from != 0 && how.recovery == nil && !how.belated
	if !b.HasControl() || !published || m.level < LevelDeliverable {
		return ""
	}
	sorted := false
	for i := range b.Count() {
		ttl, wait, _ := b.Control(i)
		if wait == 0 {
			continue
		}
		if !sorted { // batches with keys alone need not pay for it
			slices.Sort(m.scratch.replaced)
			sorted = true
		}
		if m.scratch.delays.has(how.before + i) {
			wait = m.scratch.delays.until(wait)
		} else {
			wait = max(wait, m.time) - m.time
		}
		why := m.whyNotWait(s.last()+1+message.ID(i), time.Duration(ttl), time.Duration(wait))
		if why == "" {
			continue
		}
		m.forgetMatches()
		if b.Count() > 1 {
			return fmt.Sprintf("store %q has stored nothing of a batch, because of message %d: %s", s.spec.name, i+1, why)
		}
		return fmt.Sprintf("store %q refuses the message: %s", s.spec.name, why)
	}
	return ""
}

// whyNotWait returns why the message that would get an id cannot wait so long, or "".
func (m *Machine) whyNotWait(id message.ID, ttl, wait time.Duration) string {
	if wait == 0 {
		return ""
	}
	err := message.CheckWait(ttl, wait)
	if err != nil {
		return err.Error()
	}
	const advice = " would show it before its delivery time; publish it without a key, or when it is due"
	for _, d := range m.scratch.keyed {
		_, takes := slices.BinarySearchFunc(d.ext.table.next, id, renewal.compareID)
		if takes {
			return fmt.Sprintf("the %v durable %q", d.options.Kind, d.name) + advice
		}
	}
	_, replaced := slices.BinarySearch(m.scratch.replaced, id)
	if replaced { // by a later message of the batch
		return "a last-value durable or a map" + advice
	}
	return ""
}

func (r renewal) compareID(id message.ID) int { return cmp.Compare(r.id, id) }
