package route

import (
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// diskRefusal returns the error for messages that have no room on disk, or nil.
func (t *Target) diskRefusal() *fault.Fault {
	if t.Service.Log.Space() == cluster.SpaceEnough && !t.finder.Peers.Shortages.Any.Load() {
		return nil
	}
	if why, refuses := t.finder.Room(t.Cluster, t.finder.Process.Name); refuses {
		return fault.Newf(perdurepb.Reason_REASON_STORE_FULL, "%s", why).Because(cause.Disk)
	}
	return nil
}

// HasFullDisks reports whether a disk of the cluster of an endpoint is nearly full. Any server can tell.
func (fd *Finder) HasFullDisks(endpoint string) bool {
	v := fd.Realm.View()
	e, ok := v.Endpoints[endpoint]
	if !ok {
		return false
	}
	c, _ := v.Store(e.StoreID)
	return c != nil && len(fd.WithoutRoom(c)) > 0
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

// judgeRoom is Room, given the servers without room and the servers that are down.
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
