package catalog

import (
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// MaxReplica is the highest replica id that this package assigns. A group itself assigns
// higher ones to replicas that take over a seat.
const MaxReplica = 1<<14 - 1

// FormAgain begins the next epoch of a cluster that can never have a majority again,
// because too many of its replicas have forgotten something. All its services get new
// replica ids, and form a new group as those of a new cluster do. Repeating the command
// is harmless.
type FormAgain struct {
	Cluster uint64
	Epoch   uint16 // that begins: one more than the present one
	// StateHash says with which saved state the group begins. If it is empty, the group
	// begins without messages.
	StateHash string
	// Missing are the replicas whose servers are missing. The group begins without them.
	// When such a server returns, its service gets a new replica.
	Missing []uint64
	// Replicas are the present ones of all services. If a definition has changed them
	// meanwhile, the command has no effect, because it was decided for other services.
	Replicas []uint64
	// Suspended keeps the cluster suspended when it has its saved state.
	Suspended bool
	// Lossless says that the state has all that the cluster has confirmed. It needs [LevelLossless].
	Lossless bool
}

// Encode returns the command for the log.
func (c FormAgain) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_FormAgain{FormAgain: &statepb.CatalogFormAgain{
		Cluster: c.Cluster, Epoch: uint32(c.Epoch), StateHash: c.StateHash, Missing: c.Missing, Replicas: c.Replicas, Suspended: c.Suspended,
		Lossless: c.Lossless,
	}}})
}

// Begun says that a cluster has loaded the saved state with which its epoch begins, or has carried out
// its [Beginning].
type Begun struct {
	Cluster uint64
	Epoch   uint16
}

// Encode returns the command for the log.
func (c Begun) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Begun{Begun: &statepb.CatalogBegun{Cluster: c.Cluster, Epoch: uint32(c.Epoch)}}})
}

func (m *Machine) begun(c *statepb.CatalogBegun) Result {
	page := m.clusterByID(c.GetCluster())
	if page == nil || page.GetEpoch() != c.GetEpoch() {
		return m.result(OK, "") // a later epoch has begun
	}
	page.StateHash, page.Suspended = "", false
	if b := page.GetBeginning(); b != nil && !b.GetBegun() {
		b.Begun = true
		m.extend() // the count of changes orders the views
	}
	m.put(clusterKey(page.GetId()), page)
	return m.result(OK, "")
}

// nobody is the tag of a claim that belongs to no data directory. No directory draws it.
const nobody = math.MaxUint64

func (m *Machine) formAgain(c *statepb.CatalogFormAgain) Result {
	page := m.clusterByID(c.GetCluster())
	switch {
	case page == nil:
		return m.result(Refused, fmt.Sprintf("there is no cluster %d; it was deleted, or is not yet known here", c.GetCluster()))
	case page.GetEpoch() == c.GetEpoch():
		return m.result(OK, "") // the answer to the first attempt was lost
	case page.GetEpoch()+1 != c.GetEpoch() || c.GetEpoch() > math.MaxUint16:
		return m.result(Conflict, fmt.Sprintf("cluster %q is in epoch %d, so epoch %d cannot begin", page.GetName(), page.GetEpoch(), c.GetEpoch()))
	case !slices.EqualFunc(c.GetReplicas(), page.GetReplicas(), func(id uint64, r *statepb.CatalogReplica) bool { return id == r.GetId() }):
		return m.result(Conflict, fmt.Sprintf("a definition has changed the services of cluster %q meanwhile; try again", page.GetName()))
	case page.GetLastReplica()+uint64(len(page.GetReplicas())) > MaxReplica:
		return m.result(Refused, fmt.Sprintf("cluster %q has no replica ids left; define a cluster with another name in its place", page.GetName()))
	}
	page.Epoch, page.StateHash, page.Suspended, page.Claims = c.GetEpoch(), c.GetStateHash(), c.GetSuspended(), nil
	page.Resizing, page.Leaving, page.Switching, page.Beginning = 0, nil, false, nil
	if page.LosslessSeats = nil; c.GetLossless() && m.level() >= LevelLossless {
		page.LosslessSeats = c.GetReplicas()
	}
	defined := m.current.Cluster(page.GetName())
	page.BornSync = defined.Standby == realm.StandbySync
	for _, r := range page.GetReplicas() {
		r.Id = newSeat(page, slices.Contains(c.GetMissing(), r.GetId()) || !m.votes(page, service(defined, r.GetService())))
	}
	m.put(clusterKey(page.GetId()), page)
	m.followCore()
	return m.result(OK, "")
}
