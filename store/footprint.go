package store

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

// StagedPeak is [Store.LoadPeak] for the load that is under way.
func (m *Machine) StagedPeak() (bytes uint64) {
	if g := m.loads.staged; g != nil {
		for _, s := range g.state.stores {
			bytes += Store{s}.LoadPeak()
		}
	}
	return bytes
}

func (v Store) weigh(each partBytes) uint64 {
	s, x := v.s, v.s.extensions()
	batches := min(uint64(len(s.index.pages))*pageBatches, s.messages)
	runs := x.expiry.Len() + x.timed.Len() + x.delayed.Len()
	bytes := batches*each.batch + uint64(runs)*each.run + uint64(v.PublishKeys()+v.AutomaticKeys())*each.publishKey
	for _, d := range s.durables {
		bytes += each.durable + uint64(d.extensions().held.Len())*each.run
		if d.keyed() {
			bytes += d.pending.Len() * each.tableKey
		}
	}
	return bytes
}
