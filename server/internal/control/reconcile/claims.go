package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// claimTimeout bounds the claims of one pass.
const claimTimeout = 5 * time.Second

// findCopies divides services into those whose copy is in this directory, which it records,
// and those without a copy, which need a claim. A service whose check fails counts as
// found, with the error in its err.
func (r *Reconciler) findCopies(fresh []*hosted.Member) (found, missing []*hosted.Member) {
	var copies []uint64
	for _, h := range fresh {
		there, err := r.Engines.Exists(h.Durability, h.Copy)
		if err == nil && !there && h.Late {
			err = repair.ErrLate
		}
		if err == nil && !there && h.Replica == h.Seat {
			missing = append(missing, h)
			continue
		}
		if err == nil && !there {
			err = fmt.Errorf("%w: the copy of replica %d is not in this directory", cluster.ErrMayHaveForgotten, h.Replica)
		}
		h.Err = err
		found = append(found, h)
		if there {
			copies = append(copies, h.Copy)
		}
	}
	if err := r.Engines.Record(true, copies...); err != nil {
		for _, h := range fresh {
			h.Err = err
		}
		return fresh, nil
	}
	return found, missing
}

// claim makes sure that this directory is the only one that holds a copy of each
// replica. If a service cannot start yet, or ever, it records the reason in the
// service. New services are claimed together: a separate claim for each would cost a
// call, an entry, a sync and a new view of the realm on every server.
func (r *Reconciler) claim(ctx context.Context, v *catalog.View, missing []*hosted.Member) {
	ctx, cancel := context.WithTimeout(ctx, r.claimTimeout)
	defer cancel()
	for some := range slices.Chunk(missing, realmnode.CommandsAtOnce) {
		r.claimMissing(ctx, v, some)
	}
}

// claimMissing registers copies with the realm, and makes them.
func (r *Reconciler) claimMissing(ctx context.Context, v *catalog.View, missing []*hosted.Member) {
	commands := make([][]byte, len(missing))
	for i, h := range missing {
		commands[i] = catalog.Claim{
			Cluster: h.Cluster, Replica: h.Seat, Server: r.Process.ServerID(), Tag: r.Identity.Install,
		}.Encode()
	}
	results, err := r.Realm.SubmitAll(ctx, commands, true)
	if err != nil {
		why := strings.TrimSuffix(err.Error(), ": "+context.DeadlineExceeded.Error())
		if r.Realm.Failure() != nil {
			why = "this server takes no part in keeping the realm definition; see perdure status"
		}
		for _, h := range missing {
			h.Waiting = fmt.Sprintf("waiting for the realm's leader to register service %s: %s", h.Name, why)
		}
		return
	}
	copies := map[*hosted.Member]datadir.NewCopy{}
	for i, h := range missing {
		if results[i].Code != catalog.OK {
			h.Err = fmt.Errorf("%w: %s", cluster.ErrMayHaveForgotten, results[i].Detail)
			continue
		}
		c := datadir.NewCopy{ID: h.Copy, Replica: h.Seat}
		if of := v.ClusterByID(h.Cluster); !of.InPlace { // otherwise the log names the voters
			c.Voters = catalog.Seats(of.Services)
		}
		copies[h] = c
	}
	r.makeCopies(missing, copies)
}

// makeCopies makes the copies of each durability mode together, in the order of list.
func (r *Reconciler) makeCopies(list []*hosted.Member, copies map[*hosted.Member]datadir.NewCopy) {
	for d := range datadir.Modes {
		var mine []*hosted.Member
		var wanted []datadir.NewCopy
		for _, h := range list {
			if c, ok := copies[h]; ok && h.Durability == d {
				mine, wanted = append(mine, h), append(wanted, c)
			}
		}
		if len(wanted) == 0 {
			continue
		}
		if err := r.Engines.Create(d, wanted...); err != nil {
			for _, h := range mine {
				h.Err = err
			}
		}
	}
}
