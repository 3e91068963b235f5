package store

// PickCost is about how many bytes of a batch a server can read in the time that it needs to read one
// message alone.
const PickCost = 8 << 10

// Thin is a batch of which a durable wants so few messages that a server should read them alone.
type Thin struct{ Offset, Bytes uint32 } // in the data of its entry

// thinBatches are the thin batches of one entry.
type thinBatches struct {
	entry uint64
	list  []Thin
}

// noteThin notes a new batch if it is thin. scratch.hits has the durables that want some of it.
func (m *Machine) noteThin(entry uint64, at Thin) {
	for _, d := range m.scratch.hits {
		if d.scratch.count*PickCost >= int(at.Bytes) {
			continue
		}
		t := &m.events.thin
		if t.entry != entry {
			t.entry, t.list = entry, t.list[:0]
		}
		t.list = append(t.list, at)
		return
	}
}

// Thin returns the thin batches of the last entry, ascending by offset. The slice is valid until the
// next Apply.
func (m *Machine) Thin() []Thin {
	if m.events.thin.entry != m.applied {
		return nil
	}
	return m.events.thin.list
}
