package catalog

import (
	"fmt"
	"math"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// ReserveEpochs raises the base from which the stores of a cluster get the epochs of their ids when the
// cluster is formed again. A server proposes it before a load takes a store to an epoch that the realm
// would give later. Repeating it is harmless.
type ReserveEpochs struct {
	Cluster uint64
	Epoch   uint16 // of the cluster: a later one has its floors already
	Base    uint16
}

// Encode returns the command for the log.
func (c ReserveEpochs) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_ReserveEpochs{ReserveEpochs: &statepb.CatalogReserveEpochs{
		Cluster: c.Cluster, Epoch: uint32(c.Epoch), Base: uint32(c.Base),
	}}})
}

func (m *Machine) reserveEpochs(c *statepb.CatalogReserveEpochs) Result {
	page := m.clusterByID(c.GetCluster())
	switch {
	case m.level() < LevelReserveEpochs:
		return m.result(Refused, fmt.Sprintf("reserving epochs needs level %d, and the realm has level %d", LevelReserveEpochs, m.level()))
	case page == nil:
		return m.result(Refused, fmt.Sprintf("there is no cluster %d; it was deleted, or is not yet known here", c.GetCluster()))
	case page.GetEpoch() != c.GetEpoch():
		return m.result(Conflict, fmt.Sprintf("cluster %q is in epoch %d, not %d", page.GetName(), page.GetEpoch(), c.GetEpoch()))
	}
	if base := min(c.GetBase(), math.MaxUint16); base > page.GetEpochBase() {
		page.EpochBase = base
		m.put(clusterKey(page.GetId()), page)
		m.extend()
	}
	return m.result(OK, "")
}
