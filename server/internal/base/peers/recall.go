package peers

import (
	"context"
	"slices"
)

// A server that replaces a dead one has never heard the features of that one. The core servers have,
// so the new server takes over what they remember.

// recallCall asks for the last answers of some servers. The result omits those that have never answered.
const recallCall = Call[[]uint64, map[uint64][]Feature](CallRecall)

// recall asks the core servers about those servers that have never answered this one. alive says for
// each server in question whether it has answered just now.
func (ps *Peers) recall(ctx context.Context, alive map[uint64]bool) {
	var unheard, witnesses []uint64
	for id := range alive {
		if id != 0 && len(ps.Announced.answers(id)) == 0 {
			unheard = append(unheard, id)
		}
	}
	v := ps.View()
	if len(unheard) == 0 || v == nil {
		return
	}
	down := ps.Down()
	for _, c := range v.Core {
		if answers, asked := alive[c.Server]; answers || !asked && !down[c.Server] {
			witnesses = append(witnesses, c.Server)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	agreed := map[uint64][]Feature{}
	for _, remembered := range Gather(slices.Values(witnesses), func(id uint64) (map[uint64][]Feature, error) {
		return recallCall.Ask(ctx, ps, id, unheard)
	}) {
		for id, list := range remembered {
			if other, ok := agreed[id]; ok { // the server may have gone back to release 0.6
				list = slices.DeleteFunc(list, func(f Feature) bool { return !slices.Contains(other, f) })
			}
			agreed[id] = list
		}
	}
	ps.Announced.adopt(agreed)
}

// answers returns the last answers of those of some servers that have one.
func (a *Announced) answers(servers ...uint64) map[uint64][]Feature {
	a.mu.Lock()
	defer a.mu.Unlock()
	found := map[uint64][]Feature{}
	for _, id := range servers {
		if list, ok := a.known[id]; ok {
			found[id] = list
		}
	}
	return found
}

// adopt records what other servers remember. A server's own answer comes first.
func (a *Announced) adopt(remembered map[uint64][]Feature) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, list := range remembered {
		if _, answered := a.known[id]; !answered {
			a.record(id, list)
		}
	}
}
