package memory

import "slices"

// Automatic publish keys fill the memory of stores that have no messages. A refusal would stop these stores for ten minutes.
// So all automatic keys on a server share one budget. If they pass it, the server demands that the stores with the most keys evict some.
//
// For example, the budget is 300,000 keys, and three stores have 20,000, 200,000 and 900,000. Each may then keep 140,000.

const (
	// keysFrom is the percentage of the limit from which the budget applies. It is low, so that keys alone cause no warning.
	keysFrom = 25
	// The budget in percent of the limit, before the stage Low and from it on. With the second, keys make no store large.
	keysShare, keysShareLow = 10, 2
	// keyBytes is the memory of one key.
	keyBytes = 100
)

// keysOfStore returns how many automatic keys each store may keep, or 0 if all fit.
func (l Limit) keysOfStore(stage Stage, stores []Store) uint64 {
	left := l.percent(keysShare) / keyBytes
	if stage >= Low {
		left = l.percent(keysShareLow) / keyBytes
	}
	counts := make([]uint64, len(stores))
	for i, s := range stores {
		counts[i] = s.Automatic
	}
	slices.Sort(counts)
	for i, n := range counts {
		if each := left / uint64(len(counts)-i); n > each {
			return max(1, each)
		}
		left -= n
	}
	return 0
}

// LimitsKeys reports whether stores must evict automatic keys.
func (s *Shortage) LimitsKeys() bool { return s != nil && s.Keys > 0 }
