package repairplan

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// A server keeps copies that no service has any more: of an earlier epoch, of a forsaken site, or of a service that has left.
//
// Invariant: a copy goes only if the view is new enough to know that no service has it, and the cluster cannot need it again. The
// shell first sets its messages aside if the cluster or the realm may have lost them.
//
// For example, a cluster is formed again. Its old copies stay until the realm has recorded that the new epoch has loaded its state.

// Copy is what a server knows of one copy of a cluster.
type Copy struct {
	Number     uint64 // the low 16 bits of the id of its replica
	Term, Last uint64 // of its last entry
}

// Fate is what becomes of a copy now.
type Fate string

// The fates.
const (
	Keep     Fate = "keep"
	Mark     Fate = "mark"     // it stays for now, and the server records it if the epoch began without it
	Retire   Fate = "retire"   // it is of an earlier epoch: mark it, set it aside if necessary, and delete it
	Forsaken Fate = "forsaken" // it is of an earlier era: set it aside, and delete it
)

// Copies is what a server knows of its copies of one cluster.
type Copies struct {
	Cluster *catalog.ClusterView
	// Taken has the replica of each seat that a later replica has taken over. The shell reads it after it has listed the copies,
	// because a server takes a seat before it makes the copy.
	Taken   map[uint64]uint64
	Running bool // a service of the cluster runs here
	Late    bool // one was absent when the epoch began
}

// numberOf returns the number of a replica's copy.
func numberOf(replica uint64) uint64 { return replica & 0xffff }

// Next returns the fate of a copy. A forsaken one waits for no new replica or leader, because in memory it would not survive a restart.
func (k *Copies) Next(of Copy) Fate {
	c := k.Cluster
	switch {
	case !k.Outdated(of.Number):
		return Keep
	case OfEarlierEra(c, of):
		return Forsaken
	case c.Epoch == 0:
		return Keep
	case c.StateHash == "" && k.Running:
		return Retire
	case k.Late:
		return Mark
	}
	return Keep
}

// OfEarlierEra reports whether a copy has entries, and ends in an earlier era than that of its cluster.
func OfEarlierEra(c *catalog.ClusterView, of Copy) bool {
	return of.Last > 0 && cluster.EraOf(of.Term) < c.Era
}

// Outdated reports whether no service has a copy any more. A server that has just started may know only an earlier view of the realm,
// so it keeps the copies of later services. The realm assigns ascending ids.
func (k *Copies) Outdated(number uint64) bool {
	newest := slices.Max(append(catalog.Seats(k.Cluster.All()), 0))
	present := func(seat uint64) bool { return seat > newest || k.Cluster.Service(seat) != nil }
	for seat, replica := range k.Taken { // the order does not matter
		if present(seat) && number == numberOf(replica) {
			return false
		}
	}
	first := k.Taken[number] == 0 && !cluster.AssignedByGroup(number) // it is of the first replica in a seat
	return !first || !present(number)
}

// SeatOf returns the seat to which a copy belongs.
func (k *Copies) SeatOf(number uint64) uint64 {
	for seat, replica := range k.Taken { // at most one matches
		if numberOf(replica) == number {
			return seat
		}
	}
	return number
}

// HasLeft reports whether the service of a copy that no service here uses has certainly left the realm. The realm has assigned the id
// of the cluster, and Cluster is nil if the view lacks it. Next decides on the copies of a cluster that was formed again.
// Without inEngine, only the list of the directory has the copy.
func (k *Copies) HasLeft(v *catalog.View, number uint64, inEngine bool) bool {
	c := k.Cluster
	if c == nil {
		return true
	}
	if inEngine && k.Outdated(number) {
		return c.Epoch == 0 && c.Resizing == 0
	}
	// If the realm has passed a seat that is later than all of the cluster, it has lost the seat.
	seat := k.SeatOf(number)
	return c.Service(seat) == nil && v.PassedReplica(c.ID, seat)
}
