package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
)

// A core server that has lost its data returns to the realm group as a service returns to
// its cluster: with a new replica, which the group's leader admits. A new core server gets its
// first replica in the same way.

// rejoinEvery is how often a core server asks for a new replica.
const rejoinEvery = time.Second

// rejoin returns nil when there may be a new replica to start, or an error if an operator must
// act. Meanwhile, and as long as this is an auxiliary server, it follows the realm.
func (n *realmNode) rejoin(ctx context.Context, why error) error {
	n.stop()
	if !errors.Is(why, errNoReplica) {
		n.note(why)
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
		v, changed := n.watch()
		wait := rejoinEvery
		switch {
		case v == nil || !v.Founded: // a core server that answers tells more
			if len(n.listed) == 1 && n.formation.self.ID != 0 {
				return why
			}
		case n.self() == nil:
			n.note(nil)
			if n.hasLeft(ctx) {
				if err := n.drop(); err != nil {
					return err
				}
			}
			if _, replica, err := n.held(); replica == 0 && err == nil {
				wait = time.Hour // until the view changes
			}
		case len(n.others()) == 0:
			return why
		default:
			if !logged {
				logged = true
				n.fail(why)
			} else if n.failure() == nil {
				n.note(why)
			}
			err := n.getReplica(ctx)
			if err == nil {
				n.note(nil)
				return nil
			}
			n.logger.Debug("no new replica of the realm group yet", "err", err)
			n.note(n.cannotReturn(ctx, why))
		}
		select {
		case <-ctx.Done():
			return why
		case <-n.reborn:
			n.note(nil)
			return nil
		case <-changed:
		case <-time.After(wait):
		}
	}
}

// getReplica gets this core server a new replica of the realm group.
func (n *realmNode) getReplica(ctx context.Context) error {
	got, err := n.askForReplica(ctx)
	if err == nil {
		err = n.replace(got)
	}
	if err == nil {
		n.logger.Info("this core server has a new replica of the realm group", "replica", got.Replica)
		n.server.events.Add(eventlog.ServiceJoined, "", "%s has a new replica of the realm group", n.server.config.Name)
	}
	return err
}

// cannotReturn returns why this core server has no replica, and what an operator must do if
// the group cannot give it one.
func (n *realmNode) cannotReturn(ctx context.Context, why error) error {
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
	return fmt.Errorf("cannot return: a majority of the core servers has lost its data; run perdure realm force-quorum: %w", why)
}

// askForReplica asks the other core servers, one of which leads the realm group.
func (n *realmNode) askForReplica(ctx context.Context) (readmitted, error) {
	self := n.self()
	if self == nil || n.server.serverID() == 0 {
		return readmitted{}, errors.New("this server does not know its id yet")
	}
	ctx, cancel := context.WithTimeout(ctx, readmitPatience)
	defer cancel()

	var errs []error
	for _, c := range n.others() {
		got, err := readmitCall.askAt(ctx, n.server, c.Addr, readmission{catalog.RealmGroup, self.Seat})
		if err == nil && got.Replica != 0 {
			return got, nil
		}
		errs = append(errs, err)
	}
	return readmitted{}, errors.Join(errs...)
}

// replace makes the copy of a new replica in place of the present one, and records that this
// directory belongs to the realm.
func (n *realmNode) replace(got readmitted) error {
	n.epochs.Lock()
	defer n.epochs.Unlock()
	self, id := n.self(), got.Replica
	if self == nil {
		return errors.New("this server is no core server any more")
	}
	if err := n.server.engines.free(syncEngine, n.copy(id)); err != nil {
		return err
	}
	seat, old, _ := n.held() // whatever became of it, it is replaced
	// A server that restarts must not take itself for an auxiliary one, and delete the copy.
	if err := n.saveView(); err != nil {
		return err
	}
	// And it must know its realm: without it, it says that it has lost its data.
	if err := n.formation.belong(n.view().RealmID); err != nil {
		return err
	}
	if seat != self.Seat {
		if err := n.server.seats.take(catalog.RealmGroup, seat, 0); err != nil {
			return err
		}
	}
	if err := n.server.seats.take(catalog.RealmGroup, self.Seat, id); err != nil {
		return err
	}
	founders := got.Founders
	if len(founders) == 0 { // an earlier version answered, so the core servers have never changed
		for _, m := range n.members(epochOfReplica(id)) {
			founders = append(founders, m.Replica)
		}
	}
	if err := n.server.engines.create(syncEngine, newCopy{n.copy(id), id, founders}); err != nil {
		return err
	}
	if err := n.server.engines.remove(syncEngine, n.copy(old)); err != nil {
		n.logger.Warn("the copy of a replaced replica was not removed", "err", err)
	}
	return nil
}

// belong records that this server belongs to a realm that is founded.
func (f *formation) belong(realm realmID) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.change(func(id *identity) { id.Realm, id.Founded = realm, true })
}

// onRejoin answers a core server that asks for a new replica of the realm group.
func (n *realmNode) onRejoin(ctx context.Context, server uint64) (readmitted, error) {
	g := n.group()
	if g == nil || !g.Leads() {
		return readmitted{}, fmt.Errorf("server %s does not lead the realm group", n.server.config.Name)
	}
	core := n.core()
	i := slices.IndexFunc(core, func(c CoreServer) bool { return c.ID == server })
	if i < 0 || server == 0 {
		return readmitted{}, fmt.Errorf("server %d is no core server", server)
	}
	if h, err := n.formation.ask(ctx, core[i]); err == nil && !h.Lost {
		return readmitted{}, fmt.Errorf("core server %s at %s has its data; is another server started under its name?", h.Name, core[i].Addr)
	}
	if names := n.server.lacking(ctx, featureReadmit, n.needed(core[i].Name), askAlways); len(names) > 0 {
		return readmitted{}, fmt.Errorf("a new replica needs all core servers; these do not answer, or must be upgraded first: %s", strings.Join(names, ", "))
	}
	n.adapt(ctx, n.view())
	id, err := g.Readmit(ctx, core[i].Seat)
	if err != nil {
		return readmitted{}, err
	}
	log, err := n.server.engines.log(syncEngine, n.copy(n.replica()))
	if err != nil {
		return readmitted{}, err
	}
	n.logger.Info("new replica admitted", "server", core[i].Name, "replica", id)
	return readmitted{id, log.Copy().Voters}, nil
}
