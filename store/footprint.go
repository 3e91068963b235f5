package store

// About how many bytes of memory each part of a state takes.
const (
	batchFootprint      = 16
	runFootprint        = 10 // in a calendar
	publishKeyFootprint = 100
	tableKeyFootprint   = 114
	durableFootprint    = 1 << 10
)

// Footprint estimates the memory of the store's state, without the content of its messages. It is good enough to tell
// large stores from small ones, and may be wrong by a factor of two or more. Its cost does not grow with the backlog.
func (v Store) Footprint() uint64 {
	s, x := v.s, v.s.extensions()
	batches := min(uint64(len(s.index.pages))*pageBatches, s.messages)
	runs := x.expiry.Len() + x.timed.Len() + x.delayed.Len()
	bytes := batches*batchFootprint + uint64(runs)*runFootprint + uint64(v.PublishKeys()+v.AutomaticKeys())*publishKeyFootprint
	for _, d := range s.durables {
		bytes += durableFootprint + uint64(d.extensions().held.Len())*runFootprint
		if d.keyed() {
			bytes += d.pending.Len() * tableKeyFootprint
		}
	}
	return bytes
}
