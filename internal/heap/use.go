package heap

import (
	"math"
	"runtime/debug"
	"runtime/metrics"
)

// Limit returns the most memory that this process may have, or GOMEMLIMIT if that is lower. It returns 0 if it knows neither.
func Limit() uint64 {
	limit := processLimit()
	if given := givenLimit(); given != math.MaxInt64 && (limit == 0 || uint64(given) < limit) {
		return uint64(given)
	}
	return limit
}

// Confine follows [Prepare], and tunes the collector for a limit below that of the process. A limit of 0 changes nothing.
func Confine(limit uint64) {
	own := int64(limit / 4 * 3)
	if ballast != nil && own > 0 && (ownLimit == 0 || own < ownLimit) {
		ownLimit = own
		debug.SetMemoryLimit(own)
	}
}

// Use is the memory of the heap and the stacks, in bytes. The data that the process needs now usually lies between its two figures.
type Use struct {
	Live        uint64 // at the last collection
	WithGarbage uint64 // now
}

// Measure returns the use of this process. It takes a few microseconds, and stops no other goroutine.
func Measure() Use {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"},
	}
	Process.mu.Lock() // the runtime counts new room as data until enlarge returns
	metrics.Read(samples)
	Process.mu.Unlock()
	untouched, stacks := ballasted.Load(), samples[2].Value.Uint64()
	live := max(samples[0].Value.Uint64(), untouched) - untouched
	all := max(samples[1].Value.Uint64(), untouched) - untouched
	kept := uint64(max(Process.Kept(), 0)) // a log in memory can double between two collections
	return Use{Live: max(live, kept) + stacks, WithGarbage: all + stacks}
}
