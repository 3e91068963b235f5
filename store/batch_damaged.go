package store

import (
	"errors"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Contents are the messages of one store that durables want from some entries of the log.
type Contents struct {
	Store    uint64
	Name     string // of the store
	Messages uint64
	// Ranges ascend, and have no id of a message in another entry. They may have ids that no durable wants.
	Ranges []Range
}

// errFoundAll ends a walk over batches early.
var errFoundAll = errors.New("store: all batches are found")

// InEntries returns the wanted messages in some entries, for each store that has any. It reads no entry, so it can
// tell which messages are lost with a damaged one. It looks at the batches in order, until it has found all.
// If an outline cannot read a page, the result is nil, and Save and Shed return that error.
func (m *Machine) InEntries(entries ...uint64) (list []Contents) {
	entries = slices.Compact(slices.Sorted(slices.Values(entries)))
	left, counted := uint32(0), len(m.entries.chunks) > 0 // batches; an outline lacks the counts
	for _, index := range entries {
		left += m.entries.use(index).live
	}
	for _, s := range m.stores {
		c := Contents{Store: s.id, Name: s.spec.name}
		var wants []*durable.Pending
		adjacent := false // the batch before this one is in the entries too
		err := m.eachBatch(s, func(b *batch) error {
			if counted && left == 0 {
				return errFoundAll
			}
			_, in := slices.BinarySearch(entries, b.entry)
			if in {
				if wants == nil {
					wants = m.wanting(s)
				}
				c.add(m.wanted(s, b, wants), adjacent)
				left--
			}
			adjacent = in
			return nil
		})
		if err != nil && !errors.Is(err, errFoundAll) {
			m.outline.err = err
			return nil
		}
		if c.Messages > 0 {
			list = append(list, c)
		}
	}
	return list
}

// EntriesOf returns the entries that have the messages of these stores, ascending; without names, of all stores.
func (m *Machine) EntriesOf(names ...string) (entries []uint64, err error) {
	stores, _, err := m.chosen(names)
	for _, s := range stores {
		err := m.eachBatch(s, func(b *batch) error {
			if n := len(entries); n == 0 || entries[n-1] != b.entry {
				entries = append(entries, b.entry)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(entries)
	return slices.Compact(entries), err
}

// add adds the runs of a batch. join says that they continue the last range.
func (c *Contents) add(runs []Range, join bool) {
	for _, r := range runs {
		c.Messages += uint64(r.Last-r.First) + 1
	}
	first, last := runs[0].First, runs[len(runs)-1].Last
	if n := len(c.Ranges); join && first-c.Ranges[n-1].Last <= message.MaxBatchMessages {
		c.Ranges[n-1].Last = last
	} else {
		c.Ranges = append(c.Ranges, Range{first, last})
	}
}

// Shed deletes messages from all durables, outside the log, also from a sealed store. As with [Machine.Assume], call it
// only on a machine of [LoadOutline], which then takes the memory of the whole state.
func (m *Machine) Shed(list []Contents) error {
	if err := m.loadRest(); err != nil {
		return err
	}
	for _, c := range list {
		for _, d := range m.durablesIn(c.Store) {
			for _, r := range c.Ranges {
				if _, err := m.drop(d, r.First, r.Last, Purged); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
