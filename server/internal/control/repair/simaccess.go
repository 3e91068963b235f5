package repair

import (
	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm/catalog"
)

// The search in server/internal/sitemodel asks here what becomes of a cluster. These functions ask no server, and change nothing.

// WeighForce returns the refusal of ForceQuorum for these members, or nil.
func WeighForce(c *catalog.ClusterView, members map[uint64]lostquorum.Member, missing []string) error {
	_, err := weighForce(c, members, missing)
	return err
}

// Assess is [lostquorum.Assess] for a cluster of the realm.
func Assess(c *catalog.ClusterView, members map[uint64]lostquorum.Member) lostquorum.Outlook {
	return lostquorum.Assess(seatsOf(c), members)
}
