package store

import "math"

// A backup ends at message 90, and the lost servers had reached 100. Programs remember the ids 91 to 100, as revisions for
// example, so the restored store must not assign them again. Nothing is left that knows which epochs the lost servers have used, nor
// which ones another restore of the same backup has used.
//
// So the leader draws an epoch far above those of the file, and names it in the LoadCommit. The invariant: a restored store assigns
// no id in an epoch of its file. For example, it continues with 417:1. About one draw in a thousand meets an epoch
// that was in use elsewhere. Lineages, and so versions, tell such ids apart too.

// LevelRestore gives LoadCommit.Floor its effect.
const LevelRestore Level = 5

const (
	// lastDrawn is the epoch that draws approach. Those above it are left for forks.
	lastDrawn = 60_000
	// drawnShare is the share of the epochs up to lastDrawn from which a restore draws. So a state can be restored and saved again a thousand times.
	drawnShare = 64
)

// RestoreFloor draws the floor for a load that would otherwise reach the epoch highest. The result is 0 if no epoch is left.
// A load that is resumed draws the same one.
func RestoreFloor(at Place, load uint64, highest int) uint32 {
	choices := max(1, (lastDrawn-highest)/drawnShare)
	draw := lineageOf("perdure restore %x %d %016x", at.Realm, at.Cluster, load) % uint64(choices)
	floor := highest + EpochGap + int(draw)
	if floor > math.MaxUint16 {
		return 0
	}
	return uint32(floor)
}

// FarAbove reports whether the store has left an epoch as far behind as a draw would take it. A load from that epoch then needs
// no floor. So a store that takes the same file every day does not run out of epochs.
func (v Store) FarAbove(epoch uint16) bool { return int(v.s.epoch) > int(epoch)+8*EpochGap }

// RestoredFrom reports whether a load with a new lineage has ended an epoch of the store, and no fork has followed.
func (v Store) RestoredFrom(epoch uint16) bool {
	h := &v.s.history
	if h.lineage != 0 || len(h.forks) == 0 {
		return false
	}
	return h.forks[len(h.forks)-1].Last.Epoch() == epoch
}
