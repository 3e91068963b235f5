package realmnode

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// machine is the catalog as a group's machine.
type machine struct {
	*catalog.Machine
	epoch   uint16 // of the replica
	changed func(*catalog.View)
	last    *catalog.View
	onLead  func()
}

func (m *machine) Apply(e cluster.Entry, out []catalog.Result) ([]catalog.Result, error) {
	out, err := m.Machine.Apply(e.Index, e.Term, e.Stamp, e.Commands, out)
	m.notify(e.Index)
	return out, err
}

func (m *machine) notify(applied uint64) {
	if v := m.View(); v != m.last {
		m.last = v
		m.changed(v.WithPosition(catalog.Position{Epoch: m.epoch, Index: applied}))
	}
}

func (m *machine) Loaded(applied uint64) error {
	err := m.Machine.Loaded(applied)
	if err == nil {
		m.notify(applied)
	}
	return err
}

func (m *machine) Dead(func(uint64)) { /* no bodies in the realm's log */ }

func (m *machine) Live(cluster.Range, func(uint64)) { /* nor any that live on */ }

func (m *machine) Lead(uint64, cluster.Now) { m.onLead() }

func (m *machine) Unlead() {}

func (m *machine) Deadline() int64 { return 0 }

func (m *machine) Settled(bool, cluster.Now) {}

func (m *machine) Commands(dst [][]byte, _ bool, _ cluster.Now) [][]byte {
	return dst
}
