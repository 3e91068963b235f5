package server

import (
	"context"
	"errors"
	"math"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// The stores of a cluster that was formed again continue in a higher epoch: see store.AppendFork. Only the
// realm knows which epochs the lost entries may have used. So each store has a floor there, which rises by
// store.EpochGap whenever its cluster is formed again. A store stays below its next floor: a load that
// would take it further first raises the floors in the realm.

// tokenLead is how far the tokens after a fork are ahead of the clock. Tokens follow the time of the cluster,
// and the lost entries may have had a later one than the clocks that are left. A longer lead would let tokens
// fall if an operator restores a backup in another realm soon afterwards.
const tokenLead = time.Minute

// epochsOf returns how far the floor of a store is above the base of its cluster.
func epochsOf(c *catalog.ClusterView, st *catalog.StoreView) int {
	return (int(c.Epoch) + int(st.Epochs)) * store.EpochGap
}

// proposeDefinition proposes a definition. The first one of a cluster that was formed again is its fork.
func (s *Server) proposeDefinition(ctx context.Context, c *catalog.ClusterView, h *hosted, command []byte, first bool) (_ store.Result, err error) {
	if first && c.Epoch > 0 {
		if command, err = s.withFork(ctx, c, h, command); err != nil {
			return store.Result{}, err
		}
	}
	return propose(ctx, h.group, command)
}

// withFork puts a definition into a fork, if the cluster can have one. After an error the leader tries again.
func (s *Server) withFork(ctx context.Context, c *catalog.ClusterView, h *hosted, definition []byte) ([]byte, error) {
	logger := s.logger.With("cluster", c.Name, "epoch", c.Epoch)
	fork := &statepb.Fork{Definition: definition}
	for i := range c.Stores {
		st := &c.Stores[i]
		floor := int(c.EpochBase) + epochsOf(c, st)
		if floor > math.MaxUint16 {
			logger.Error("a store has no epochs left, so it uses ids again; define a cluster with another name in its place", "store", st.Name)
			return definition, nil
		}
		if floor > 0 { // 0: the store has moved here since the cluster was formed again
			fork.Floors = append(fork.Floors, &statepb.EpochFloor{Store: st.ID, Epoch: uint32(floor)})
		}
	}
	t := s.targetOf(c, h)
	var level store.Level
	if err := h.group.Do(ctx, func(now cluster.Now) {
		level, fork.TokenFloor = h.service.Level(), uint64(time.Unix(0, now.Wall).Add(tokenLead).UnixMicro())
	}); err != nil {
		return nil, err
	}
	if level < store.LevelFork {
		old, err := s.cannotFork(ctx, c)
		if err != nil {
			return nil, err
		}
		if len(old) > 0 {
			logger.Warn("the stores use the ids of lost messages again, because servers run an earlier release", "servers", strings.Join(old, ", "))
			return definition, nil
		}
		if _, err := t.propose(ctx, store.AppendRaise(nil, store.LevelFork)); err != nil {
			return nil, err
		}
		s.noteRaised(c.Name, uint32(store.LevelFork), "new ids after a loss")
	}
	return store.AppendFork(nil, fork), nil
}

// cannotFork returns the servers of a cluster that are known to run a release without forks. A server that
// is down and has never answered does not count: it may be gone for good, and if it returns with such a
// release, only its own replica waits for the upgrade. If such a server is up, the error asks for patience.
func (s *Server) cannotFork(ctx context.Context, c *catalog.ClusterView) (old []string, err error) {
	return s.knownOlder(ctx, featureLevel(uint32(store.LevelFork)), serversOf(c))
}

// lastPlace returns the place of a cluster whose epoch ends, if its stores can keep their lineages in the
// next one. Otherwise it returns nil: an earlier release could not read a state with lineages.
func (s *Server) lastPlace(ctx context.Context, c *catalog.ClusterView) (*store.Place, error) {
	if old, err := s.cannotFork(ctx, c); err != nil || len(old) > 0 {
		return nil, err
	}
	return &store.Place{Realm: s.realm.realmID(), Cluster: c.ID, Epoch: c.Epoch}, nil
}

// reserveEpochs makes sure that the next floors of a cluster are above the epochs to which a load takes its
// stores. targets are in the order of the file's stores.
func (s *Server) reserveEpochs(ctx context.Context, t *target, file *statefile.Manifest, targets []*statepb.LoadTarget) error {
	c, base := t.cluster, 0
	if err := t.do(ctx, func(svc *service.Service) {
		for i, to := range targets {
			st, ok := svc.Store(to.GetStore())
			if defined := c.Store(to.GetStore()); ok && defined != nil {
				base = max(base, st.EpochAfterLoad(file.Stores[i].Epoch)-epochsOf(c, defined))
			}
		}
	}); err != nil || base < int(c.EpochBase)+store.EpochGap {
		return err
	}
	err := s.reachRealmLevel(ctx, catalog.LevelReserveEpochs, "recording the epochs of a saved state")
	if f := (*fault.Fault)(nil); errors.As(err, &f) && f.Reason == perdurepb.Reason_REASON_INVALID_ARGUMENT {
		s.logger.Warn("the stores may use ids again if the cluster loses this load", "cluster", c.Name, "err", err)
		return nil
	}
	var r catalog.Result
	if err == nil {
		r, err = s.realm.submit(ctx, catalog.ReserveEpochs{Cluster: c.ID, Epoch: c.Epoch, Base: uint16(min(base, math.MaxUint16))}.Encode(), true)
	}
	if err == nil && r.Code != catalog.OK {
		err = errors.New(r.Detail)
	}
	if err != nil {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "the realm has not recorded the epochs of the state for cluster %s: %v; try again", c.Name, err)
	}
	return nil
}

// forksProto returns the forks of a store for clients.
func forksProto(st store.Store) (forks []*perdurepb.Fork) {
	for _, f := range st.Forks() {
		forks = append(forks, &perdurepb.Fork{LastId: uint64(f.Last), Epoch: uint32(f.Epoch)})
	}
	return forks
}

// crossing is what has become of a publisher's session from an earlier epoch.
type crossing struct {
	refused *fault.Fault // why the publisher cannot continue here
	lost    bool         // the store has nothing of the session
}

// cross decides whether a session from another epoch continues. It runs in a turn of the group.
func (p *publishStream) cross(svc *service.Service, st store.Store, open *perdurepb.PublishOpen, opened *perdurepb.PublishOpened) crossing {
	t, epoch, same := p.target, uint16(open.GetEpoch()), open.GetLineage() == opened.Lineage
	fork, forked := st.ForkAfter(epoch)
	empty := fork.Last == 0 && fork.LastSession == 0 // so the lineage does not matter
	switch {
	case !open.GetCrossesForks() || !forked || !same && !empty:
		return crossing{refused: fault.Newf(perdurepb.Reason_REASON_EPOCH_CHANGED, "session %d belongs to epoch %d, but store %s is in epoch %d: it is not known whether unconfirmed messages are stored; open a new session",
			open.GetSession(), open.GetEpoch(), t.store.Name, opened.Epoch)}
	case empty && svc.Suspended(): // the store may still get its saved state
		return crossing{refused: fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "%s", suspendedText(t.cluster.Name))}
	}
	_, known := svc.Session(open.GetSession())
	return crossing{lost: !known && open.GetSession() > fork.LastSession}
}
