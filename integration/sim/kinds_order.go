package sim

import (
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// First deliveries ascend, across all leaders. A leader may break that order only for competing consumers, none of which
// asks for the order, and only after it has waited for the holders for bypassTime.

const bypassTime = clientTimeout / 20

// dispatching names a durable under one leader.
type dispatching struct{ durable, term uint64 }

// keepsOrder reports whether the subscribers of this run put order before pace.
func (w *world) keepsOrder() bool { return w.opts.Seed%3 == 2 }

// noteRivals records whether a subscriber that has attached may compete with another one.
func (k *kinds) noteRivals(s *shift, d store.Durable) {
	if k.contested == nil {
		k.contested = map[dispatching]bool{}
	}
	if !k.w.keepsOrder() && max(len(s.node.svc.Subscribers(d.ID())), len(d.Holders())) > 1 {
		k.contested[dispatching{d.ID(), s.term}] = true
	}
}

// mayBypass reports whether a leader may let messages pass those that it withholds.
func (k *kinds) mayBypass(durable, term uint64) bool {
	w := k.w
	return w.keeps && (w.takes || k.contested[dispatching{durable, term}]) && w.now >= w.reigns[term].at+bypassTime
}

// passable returns the id up to which a leader may leave free messages behind, or 0.
func (k *kinds) passable(n *node, durable, term uint64) message.ID {
	if !k.mayBypass(durable, term) {
		return 0
	}
	return n.svc.Withheld(durable)
}
