package store

import "github.com/perdure/perdure/durable"

// partBytes says about how many bytes each part of a state takes.
type partBytes struct{ batch, run, publishKey, tableKey, durable uint64 }

var (
	liveBytes = partBytes{batch: 16, run: 10, publishKey: 100, tableKey: 114, durable: 1 << 10}
	// A checkpoint shares the pages of indexes and keys, and encodes the others.
	checkpointedBytes = partBytes{batch: 2, run: 8, publishKey: 4, tableKey: 4, durable: 256}
)

// Footprint estimates the memory of the store's state, without the content of its messages. It is good enough to tell
// large stores from small ones, and may be wrong by a factor of two or more. Its cost does not grow with the backlog.
func (v Store) Footprint() uint64 { return v.weigh(liveBytes) }

// LoadPeak estimates the further memory that the store takes at the end of its load. One checkpoint then has all its pages.
func (v Store) LoadPeak() uint64 { return v.weigh(checkpointedBytes) }

// StagedFootprint is [Store.Footprint] for all that the load under way has brought so far.
func (m *Machine) StagedFootprint() (bytes uint64) {
	if g := m.loads.staged; g != nil {
		for _, s := range g.state.stores {
			bytes += Store{s}.Footprint()
		}
	}
	return bytes
}

// StagedPeak is [Store.LoadPeak] for the load that is under way. It encodes the pages that the checkpoint will copy.
// lazy says that the log writes packed sheets one by one, and does not keep them in memory.
func (m *Machine) StagedPeak(lazy bool) (bytes uint64) {
	const listed = 280 // for each page, the checkpoint lists the new key, and the staged one
	g := m.loads.staged
	if g == nil {
		return 0
	}
	g.state.sources(func(_ byte, _ uint64, _ *durable.Tracker, s durable.Source) {
		p, ok := s.(paged)
		if !ok {
			return
		}
		_, shares := s.(durable.Sharer)
		calendar, _ := s.(durable.Packer)
		p.Pages(func(page uint64) {
			bytes += listed
			packed := lazy && calendar != nil && calendar.Packed(page)
			if !shares && !packed {
				m.buf, _ = s.AppendPage(m.buf[:0], page)
				bytes += uint64(len(m.buf))
			}
		})
	})
	return bytes
}

func (v Store) weigh(each partBytes) uint64 {
	s, x := v.s, v.s.extensions()
	batches := min(uint64(len(s.index.pages))*pageBatches, s.messages)
	runs := x.expiry.Len() + x.timed.Len() + x.delayed.Len()
	bytes := batches*each.batch + uint64(runs)*each.run + uint64(v.PublishKeys()+v.AutomaticKeys())*each.publishKey
	for _, d := range s.durables {
		bytes += each.durable + uint64(d.extensions().held.Len()+d.extensions().ripened.Len())*each.run
		if d.keyed() {
			bytes += d.pending.Len() * each.tableKey
		}
	}
	return bytes
}
