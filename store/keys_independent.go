package store

import (
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store/statefile"
)

// A put is a publish, so all keyed durables of a store get it, and its queues too. A program that opens two maps does not expect that.
//
// So a store can make its maps independent. The invariant: a put into such a map reaches only that map, and nothing else reaches it but a
// recovery that names it. The leader names the map of each put, and the machine decides by its own rules whether that counts.
//
// For example, a program sets tin to 7 in the map stock, and to 3300 in the map price. Each map keeps its value, and no worker gets either.

// refile files d anew if the rules have made it independent, or have ended that. It keeps its values.
func (m *Machine) refile(d *durableState) {
	independent := d.options.Kind == durable.KindMap && m.rules.independent[d.store.id]
	if independent != d.independent {
		d.store.unfile(d)
		d.independent = independent
		d.store.file(d)
	}
}

// onlyFor returns the one durable that gets the messages of a post, or nil if all get them that want them.
func (m *Machine) onlyFor(p *statepb.Post) *durableState {
	if d := m.byID[p.Map]; d != nil && d.independent && d.store.id == p.Store {
		return d
	}
	return m.byID[p.Durable]
}

// keyedFor returns the keyed durables that may get a batch. The result is valid until the next call.
func (m *Machine) keyedFor(s *storeState, how *posting) []*durableState {
	switch {
	case how.only != nil && how.only.independent:
		m.scratch.one[0] = how.only
		return m.scratch.one[:]
	case how.only != nil:
		return nil
	case how.recovery != nil:
		return s.keyed
	}
	return s.sharing
}

// sharers returns the keyed durables among which a deletion from d looks for the same keys.
func (d *durableState) sharers() []*durableState {
	if d.independent {
		return []*durableState{d}
	}
	return d.store.sharing
}

// independentMaps returns [statefile.Manifest.IndependentMaps].
func (m *Machine) independentMaps(stores []statefile.StoreSummary) (names map[string][]string) {
	for _, saved := range stores {
		v, _ := m.StoreByName(saved.Name)
		for _, d := range v.s.keyed {
			if !d.independent {
				continue
			}
			if names == nil {
				names = map[string][]string{}
			}
			names[saved.Name] = append(names[saved.Name], d.name)
		}
		slices.Sort(names[saved.Name])
	}
	return names
}

// HasIndependentMaps reports whether some ids of the store may belong to puts that reached only their maps.
func (v Store) HasIndependentMaps() bool { return len(v.s.keyed) > len(v.s.sharing) }

// Independent reports whether the durable is a map that only its own puts reach.
func (v Durable) Independent() bool { return v.d.independent }
