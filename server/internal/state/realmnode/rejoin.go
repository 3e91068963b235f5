package realmnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
)

// A core server that has lost its data returns to the realm group as a service returns to
// its cluster: with a new replica, which the group's leader admits. A new core server gets its
// first replica in the same way.

// rejoinEvery is how often a core server asks for a new replica.
const rejoinEvery = time.Second

// rejoin returns nil when there may be a new replica to start, or an error if an operator must
// act. Meanwhile, and as long as this is an auxiliary server, it follows the realm.
func (n *Node) rejoin(ctx context.Context, why error) error {
	n.stop()
	if !errors.Is(why, errNoReplica) {
		n.noteFailure(why)
	}
	logged := errors.Is(why, errNoReplica)
	following, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { n.follow(following) })
	defer func() {
		stop()
		wg.Wait()
	}()
	for {
		v, changed := n.Watch()
		wait := rejoinEvery
		switch {
		case len(n.reborn) > 0: // a promotion brings the replica before the view that needs it
		case v == nil || !v.Founded: // a core server that answers tells more
			if len(n.Listed) == 1 && n.formation.self.ID != 0 && !n.formation.realm().Zero() { // otherwise a realm has invited it
				return why
			}
		case n.self() == nil:
			n.noteFailure(nil)
			if n.hasLeft(ctx) {
				if err := n.drop(); err != nil {
					return err
				}
			}
			if _, replica, err := n.heldReplica(); replica == 0 && err == nil {
				wait = time.Hour // until the view changes
			}
		case len(n.others()) == 0 && (errors.Is(why, cluster.ErrMayHaveForgotten) || n.Engines.Astray(datadir.RealmMode, n.copyNumber(n.replica()))):
			return n.cannotReturn(ctx, why)
		case len(n.others()) == 0:
			return why
		default:
			if !logged {
				logged = true
				n.logger.Warn("this core server needs a new replica of the realm group, and asks the others for one", "why", why)
				n.noteRealmFailure(why)
				n.noteFailure(why)
			} else if n.Failure() == nil {
				n.noteFailure(why)
			}
			err := n.getReplica(ctx)
			if err == nil {
				n.noteFailure(nil)
				return nil
			}
			n.logger.Debug("no new replica of the realm group yet", "err", err)
			n.noteFailure(n.cannotReturn(ctx, why))
		}
		select {
		case <-ctx.Done():
			return why
		case <-n.reborn:
			n.noteFailure(nil)
			return nil
		case <-changed:
		case <-time.After(wait):
		}
	}
}

// getReplica gets this core server a new replica of the realm group.
func (n *Node) getReplica(ctx context.Context) error {
	got, err := n.askForReplica(ctx)
	if err == nil {
		err = n.replace(got)
	}
	if err == nil {
		n.logger.Info("this core server has a new replica of the realm group", "replica", got.Replica)
		n.Process.Events.Add(eventlog.ServiceJoined, "", "%s has a new replica of the realm group", n.Process.Name)
	}
	return err
}

// cannotReturn returns why this core server has no replica, and what an operator must do if
// the group cannot give it one.
func (n *Node) cannotReturn(ctx context.Context, why error) error {
	lost := 1
	for _, h := range n.askOthers(ctx) {
		if h.Leader {
			return why
		}
		if h.Lost {
			lost++
		}
	}
	if 2*lost < len(n.known().core) {
		return why
	}
	return fmt.Errorf(findings.NoReturn+"a majority of the core servers has lost its data; "+
		"if all disks are mounted, run perdure realm force-quorum with the realm's name%s: %w", n.OrPromote(), why)
}

// askForReplica asks the other core servers, one of which leads the realm group.
func (n *Node) askForReplica(ctx context.Context) (Readmitted, error) {
	self := n.self()
	if self == nil || n.Process.ServerID() == 0 {
		return Readmitted{}, errors.New("this server does not know its id yet")
	}
	ctx, cancel := context.WithTimeout(ctx, ReadmitTimeout)
	defer cancel()

	var errs []error
	for _, c := range n.others() {
		got, err := ReadmitCall.AskAt(ctx, n.Peers, c.Addr, Readmission{catalog.RealmGroup, self.Seat})
		if err == nil && got.Replica != 0 {
			return got, nil
		}
		errs = append(errs, err)
	}
	return Readmitted{}, errors.Join(errs...)
}

// replace makes the copy of a new replica in place of the present one, and records that this
// directory belongs to the realm.
func (n *Node) replace(got Readmitted) error {
	n.epochs.Lock()
	defer n.epochs.Unlock()
	n.hearing.Lock()
	defer n.hearing.Unlock()
	if got.Promotions != n.Heard() || n.halted() {
		return errors.New("a site was promoted meanwhile")
	}
	self, id := n.self(), got.Replica
	if self == nil {
		return errors.New("this server is no core server any more")
	}
	if err := n.Engines.Free(datadir.RealmMode, n.copyNumber(id)); err != nil {
		return err
	}
	seat, old, _ := n.heldReplica() // whatever became of it, it is replaced
	// A server that restarts must not take itself for an auxiliary one, and delete the copy.
	if err := n.SaveView(); err != nil {
		return err
	}
	// And it must know its realm: without it, it says that it has lost its data.
	if err := n.formation.belong(n.View().RealmID); err != nil {
		return err
	}
	if seat != self.Seat {
		if err := n.Seats.Take(catalog.RealmGroup, seat, 0); err != nil {
			return err
		}
	}
	if err := n.Seats.Take(catalog.RealmGroup, self.Seat, id); err != nil {
		return err
	}
	if err := n.Engines.Create(datadir.RealmMode, datadir.NewCopy{ID: n.copyNumber(id), Replica: id, Voters: got.Founders}); err != nil {
		return err
	}
	if err := n.Engines.Remove(datadir.RealmMode, n.copyNumber(old)); err != nil {
		n.logger.Warn("the copy of a replaced replica was not removed", "err", err)
	}
	return n.ownGroup()
}

// Readmit answers a core server that asks for a new replica of the realm group.
func (n *Node) Readmit(ctx context.Context, server uint64) (Readmitted, error) {
	promotions, g := n.Heard(), n.Group()
	if g == nil || !g.Leads() {
		return Readmitted{}, fmt.Errorf("server %s does not lead the realm group", n.Process.Name)
	}
	core := n.Core()
	i := slices.IndexFunc(core, func(c CoreServer) bool { return c.ID == server })
	if i < 0 || server == 0 {
		return Readmitted{}, fmt.Errorf("server %d is no core server", server)
	}
	if h, err := n.formation.ask(ctx, core[i]); err == nil && !h.Lost {
		return Readmitted{}, fmt.Errorf("core server %s at %s has its data; is another server started under its name?", h.Name, core[i].Addr)
	}
	n.applyCoreChange(ctx, n.View())
	id, err := g.Readmit(ctx, core[i].Seat)
	if err != nil {
		return Readmitted{}, err
	}
	log, err := n.Engines.Log(datadir.RealmMode, n.copyNumber(n.replica()))
	if err != nil {
		return Readmitted{}, err
	}
	n.logger.Info("new replica admitted", "server", core[i].Name, "replica", id)
	return Readmitted{id, log.Copy().Voters, promotions}, nil
}
