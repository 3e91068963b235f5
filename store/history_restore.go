package store

import "math"

// A backup ends at message 90, and the lost servers had reached 100. Programs remember the ids 91 to 100, as revisions for
// example, so the restored store must not assign them again.
//
// The invariant: a restored store assigns no id in an epoch of its file. The leader names a higher one in the LoadCommit, and the
// store of the example continues with 3:1. Nothing is left that knows of another restore of the same file, so only the lineage
// tells two of these apart. A random epoch would too, but from epoch 32 on, jq and JavaScript round an id to that of another message.

// restoreGap passes the epochs of two loads that the lost servers may have made after the backup. Their next fork is [EpochGap] away.
const restoreGap = 3

// RestoreFloor returns the floor for a store that was saved in an epoch, or 0 if no epoch is left.
func RestoreFloor(saved int) uint32 {
	if saved+restoreGap > math.MaxUint16 {
		return 0
	}
	return uint32(saved + restoreGap)
}

// RestoredFrom reports whether a load with a new lineage has ended an epoch of the store, and no fork has followed.
func (v Store) RestoredFrom(epoch uint16) bool {
	h := &v.s.history
	if h.lineage != 0 || len(h.forks) == 0 {
		return false
	}
	return h.forks[len(h.forks)-1].Last.Epoch() == epoch
}
