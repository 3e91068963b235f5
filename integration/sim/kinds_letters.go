package sim

import (
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// giveUp applies a transaction in which a durable gives up messages. Each must have failed, or be condemned and unheld.
// Each has one letter if the rules demand that, and no other letter is stored.
func (k *kinds) giveUp(settles []*statepb.SettleIn, stored []*item) {
	j := k.w.judge
	for _, s := range settles {
		a, why := k.durables[s.Durable], store.Why(s.Why-1)
		for _, id := range settledBy(s) {
			rules := []*statepb.Rules{a.rules}
			switch v, most := a.condemned[id], a.rules.MaxDeliveries; {
			case why == store.Failed:
				if !k.w.again && !a.rejected[id] && (most == 0 || a.pending[id] < most) {
					j.Failf("durable %d gives up message %v after %d of %d failed deliveries", s.Durable, id, a.pending[id], most)
				}
			case v == nil || v.why != why:
				j.Failf("durable %d gives up message %v as %v; its verdict is %+v", s.Durable, id, why, v)
			default:
				k.checkUnheld(a, id, "gives up")
				rules = a.revisions[v.revision:] // the leader has decided by one of them
			}
			at := slices.IndexFunc(stored, func(l *item) bool { origin, _ := l.Header(message.HeaderID); return origin == id.String() })
			if !slices.ContainsFunc(rules, func(r *statepb.Rules) bool { return letters(r, why) == (at >= 0) }) {
				j.Failf("durable %d gives up message %v as %v against its rules {%v}; it has a dead letter: %v", s.Durable, id, why, a.rules, at >= 0)
			}
			if at >= 0 {
				k.checkLetter(stored[at], k.messages[place{a.store, id}], why)
				stored = slices.Delete(stored, at, at+1)
			}
			k.remove(a, id)
		}
	}
	if len(stored) > 0 {
		j.Failf("no message leaves its durable for the dead letter %+v", stored[0])
	}
}

// checkLetter compares a letter with its message, and with the reason for which that has left.
func (k *kinds) checkLetter(l, m *item, why store.Why) {
	k.w.seen.hit(LetterStored)
	reasons := []string{message.ReasonDeliveries, message.ReasonRejected, "poison"}
	switch why {
	case store.Expired:
		k.w.seen.hit(ExpiredLetter)
		reasons = []string{message.ReasonExpired}
	case store.Discarded:
		k.w.seen.hit(DiscardedLetter)
		reasons = []string{message.ReasonDiscarded}
	default:
	}
	if reason, _ := l.Header(message.HeaderReason); !slices.Contains(reasons, reason) || numberOf(&l.Message) != numberOf(&m.Message) || l.Key != m.Key {
		k.w.judge.Failf("the dead letter of the %v message %+v is %+v", why, m, l)
	}
}
