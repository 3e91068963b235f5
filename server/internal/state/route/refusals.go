package route

import (
	"context"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// Refuses returns why the cluster accepts no messages at the moment, or nil if it does.
func (t *Target) Refuses() *fault.Fault {
	if f := t.RefusesWorkers(); f != nil {
		return f
	}
	return t.ShortOfMemory()
}

// RefusesWorkers is Refuses for messages that take the place of others, and so need no further memory.
func (t *Target) RefusesWorkers() *fault.Fault {
	// The state machine would refuse the batch too, but only after every replica has
	// written it.
	if f := t.Suspended(); f != nil {
		return f
	}
	if f := t.ReadOnly(); f != nil {
		return f
	}
	return t.Full()
}

// Suspended returns the error for a client whose request must wait until the operator
// resumes the cluster. It returns nil if the cluster is not suspended, as far as this
// server knows.
func (t *Target) Suspended() *fault.Fault {
	if !t.Service.Suspended.Load() {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "%s", fault.SuspendedText(t.Cluster.Name))
}

// ReadOnly returns the error for a client whose request needs a store that is not read-only. It
// returns nil if the store is not, as far as this server knows.
func (t *Target) ReadOnly() *fault.Fault {
	if r := t.Service.FindReadOnly(t.Store.ID); r != nil {
		return fault.OfResult(r.Refuses("nothing is published"))
	}
	return nil
}

// Held returns the error for clients of a cluster whose leader is here and lacks its standby site, or nil.
// Clients retry it, as they do while a cluster has lost its majority.
func (t *Target) Held() *fault.Fault {
	if why := t.finder.Services.WhyHeld(t.Cluster); why != "" {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s", why)
	}
	return nil
}

// Arriving returns the error for clients of a store whose data has not arrived yet, or nil.
func (t *Target) Arriving(ctx context.Context) *fault.Fault {
	if t.finder.Services.Arrived(ctx, t.Service, t.Store) {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "store %s has moved, and is being copied to %s", t.Store.Name, t.Cluster.Name)
}

// ArrivingOther is Arriving for a store of the target's cluster, into which the server itself puts messages.
func (t *Target) ArrivingOther(ctx context.Context, store uint64) *fault.Fault {
	other := *t
	if other.Store = t.Cluster.Store(store); other.Store == nil {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s does not know store %d of cluster %s; try again", t.finder.Process.Name, store, t.Cluster.Name)
	}
	return other.Arriving(ctx)
}

// Full returns the error for a publisher whose messages have no room on disk, or nil if there
// is room.
func (t *Target) Full() *fault.Fault {
	if t.Service.Log.Space() == cluster.SpaceEnough && !t.finder.Peers.Shortages.Any.Load() {
		return nil
	}
	if why, refuses := t.finder.Room(t.Cluster, t.finder.Process.Name); refuses {
		return fault.Newf(perdurepb.Reason_REASON_STORE_FULL, "%s", why)
	}
	return nil
}

// Room describes the disks of a cluster that are nearly full, and reports whether its
// leader refuses new messages for that reason. why is "" if all have room.
func (fd *Finder) Room(c *catalog.ClusterView, leader string) (why string, refuses bool) {
	return judgeRoom(c, leader, fd.WithoutRoom(c), fd.Peers.Down())
}

// WithoutRoom returns the servers of a cluster whose disks have no room, as far as this
// server knows.
func (fd *Finder) WithoutRoom(c *catalog.ClusterView) (names []string) {
	for _, svc := range c.Services {
		short := false
		for _, on := range c.All() { // while the durability changes, a server has two logs of the cluster
			switch {
			case on.ServerID != svc.ServerID:
			case on.ServerName == fd.Process.Name:
				short = short || fd.Engines.Space(on.Durability) != cluster.SpaceEnough
			default:
				short = short || fd.Peers.Shortages.Of(on.ServerID, on.Durability)
			}
		}
		if short {
			names = append(names, svc.ServerName)
		}
	}
	return names
}

// judgeRoom is full, given the servers without room and the servers that are down.
func judgeRoom(c *catalog.ClusterView, leader string, short []string, down map[uint64]bool) (why string, refuses bool) {
	if len(short) == 0 {
		return "", false
	}
	why = "the disk of server " + strings.Join(short, ", ") + " is nearly full"
	var away []string
	for _, svc := range c.Services {
		if down[svc.ServerID] && !slices.Contains(short, svc.ServerName) {
			away = append(away, svc.ServerName)
		}
	}
	advice := "acknowledge messages, or make room"
	switch n := len(c.Services); {
	case slices.Contains(short, leader) || 2*(n-len(short)) <= n:
	case 2*(n-len(short)-len(away)) <= n:
		why += ", and server " + strings.Join(away, ", ") + " is down"
		advice = "acknowledge messages, make room, or start server " + strings.Join(away, ", ")
	default:
		return why + ": make room, or its service of cluster " + c.Name + " falls behind", false
	}
	return "cluster " + c.Name + " takes no messages now: " + why + "; " + advice, true
}

// RequireDurables returns an error if a member of the cluster does not know the extended state.
func (fd *Finder) RequireDurables(ctx context.Context, c *catalog.ClusterView) error {
	if why := fd.Peers.Lacking(ctx, peers.FeatureDurables, c.Servers(), peers.AskAlways).Until(); why != "" {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "nothing was changed; cluster %s can do this when %s", c.Name, why)
	}
	return nil
}

// KnowsDurables reports whether the servers of a cluster have announced that they know the extended
// state of package store. It does not ask them, and does not block.
func (fd *Finder) KnowsDurables(cluster uint64) bool {
	c := fd.Realm.View().ClusterByID(cluster)
	return c != nil && len(fd.Peers.Lacking(context.Background(), peers.FeatureDurables, c.Servers(), peers.AskNever)) == 0
}
