package memory

import "math"

// Some work copies a state, and cannot stop halfway: the move of a store, and a backup under a definition that its cluster has not adopted.
// Such work begins only if its estimate fits below the stage Spent. For example, a server at 45 % can copy 25 % of its limit.

// leastRoom is the percentage of the limit that copies may always take. So a full server can copy a small store.
const leastRoom = 2

// Room returns how many bytes copies may take now.
func (g *Guard) Room() uint64 { return g.roomBelow(begins[Spent]) }

// RoomForPeak is Room for memory whose size is known, and which is free again after one write to the disk.
func (g *Guard) RoomForPeak() uint64 {
	const ceiling = 80 // percent
	return g.roomBelow(ceiling)
}

func (g *Guard) roomBelow(percent uint64) uint64 {
	if !g.Limit.Enforced {
		return math.MaxUint64
	}
	ceiling := g.Limit.percent(percent)
	return max(ceiling-min(ceiling, g.Heap.Measure().Live), g.Limit.percent(leastRoom))
}

// Reserve reports whether a copy fits beside the others that are being made. If so, call release when it is complete.
func (g *Guard) Reserve(bytes uint64) (release func(), fits bool) {
	release = func() { g.copies.Add(-bytes) }
	if g.copies.Add(bytes) > g.Room() {
		release()
		return nil, false
	}
	return release, true
}
