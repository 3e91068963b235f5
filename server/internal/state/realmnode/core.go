package realmnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
)

// CoreServer is one of the servers that keep the realm.
type CoreServer struct {
	// ID is the server's id. Before the realm is founded, it is the position in the list
	// sorted by name, from 1.
	ID   uint64
	Seat uint64 // first replica of the realm group; when the realm is founded, equal to ID
	Name string
	Addr string // of its peer listener
}

// Until the realm is founded, its core servers are those of --core. From then on the realm
// itself knows them, and --core only says where to look for them.

// coreServers are the core servers according to a view of the realm.
type coreServers struct {
	of      *catalog.View
	moved   *map[string]string
	core    []CoreServer
	leaving []CoreServer // the realm group may need them until it has those of core
}

// coreServersOf returns the core servers of a view. Without one, they are those of --core.
// moved has the addresses of those that were found elsewhere.
func coreServersOf(v *catalog.View, listed []CoreServer, moved *map[string]string) *coreServers {
	if v == nil || !v.Founded {
		return &coreServers{of: v, moved: moved, core: listed}
	}
	known := func(list []catalog.CoreServer) (out []CoreServer) {
		for _, c := range list {
			at := addressesOf(v, c, listed)[0]
			if moved != nil {
				at = cmp.Or((*moved)[c.Name], at)
			}
			out = append(out, CoreServer{ID: c.Server, Seat: c.Seat, Name: c.Name, Addr: at})
		}
		return out
	}
	return &coreServers{of: v, moved: moved, core: known(v.Core), leaving: known(v.CoreLeaving)}
}

// addressesOf returns where a core server may be: the address in --core comes first, then the one
// that the server has registered.
func addressesOf(v *catalog.View, c catalog.CoreServer, listed []CoreServer) []string {
	var places []string
	if i := slices.IndexFunc(listed, func(l CoreServer) bool { return l.Name == c.Name }); i >= 0 {
		places = append(places, listed[i].Addr)
	}
	if srv, ok := v.Server(c.Name); ok && srv.Peer != "" {
		places = append(places, srv.Peer)
	}
	return append(places, c.Peer)
}

func (c *coreServers) all() []CoreServer { return slices.Concat(c.core, c.leaving) }

// find returns the core server of that name, or nil.
func (c *coreServers) find(name string) *CoreServer {
	for _, list := range [...][]CoreServer{c.core, c.leaving} {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}

// known returns the core servers as this server knows them.
func (n *Node) known() *coreServers {
	v, moved := n.View(), n.moved.Load()
	if k := n.cores.Load(); k != nil && k.of == v && k.moved == moved {
		return k
	}
	k := coreServersOf(v, n.Listed, moved)
	n.cores.Store(k)
	return k
}

// locate looks for core servers that do not answer where --core says, for example because they
// have moved. They may have registered another address.
func (n *Node) locate(ctx context.Context) {
	for tick := time.NewTicker(lookEvery); ; {
		select {
		case <-ctx.Done():
			tick.Stop()
			return
		case <-tick.C:
		}
		v, down := n.View(), n.Peers.Down()
		if v == nil || !v.Founded {
			continue
		}
		for _, c := range slices.Concat(v.Core, v.CoreLeaving) {
			have := n.known().find(c.Name)
			if c.Name == n.Process.Name || !down[c.Server] || have == nil {
				continue
			}
			for _, addr := range addressesOf(v, c, n.Listed) {
				if addr == have.Addr {
					continue
				}
				if _, err := n.formation.ask(ctx, CoreServer{Name: c.Name, Addr: addr}); err == nil {
					n.relocate(v, c.Name, addr)
					break
				}
			}
		}
	}
}

// relocate uses another address for a core server from now on.
func (n *Node) relocate(v *catalog.View, name, addr string) {
	moved := map[string]string{}
	if known := n.moved.Load(); known != nil {
		maps.Copy(moved, *known)
	}
	moved[name] = addr
	n.moved.Store(&moved)
	n.logger.Info("a core server is at another address", "peer", name, "address", addr)
	n.SetPeers(v)
}

// Core returns the core servers. Their seats are those of the realm group's present epoch.
func (n *Node) Core() []CoreServer {
	list, epoch := slices.Clone(n.known().core), uint64(epochOfReplica(n.replica()))
	for i := range list {
		list[i].Seat |= epoch << 48
	}
	return list
}

// IsCore reports whether this server is a core server.
func (n *Node) IsCore() bool {
	return slices.ContainsFunc(n.known().core, func(c CoreServer) bool { return c.Name == n.Process.Name })
}

// self returns this server as a core server, also while it leaves them. It returns nil if this
// is an auxiliary server.
func (n *Node) self() *CoreServer { return n.known().find(n.Process.Name) }

// others returns the other core servers, with those that leave.
func (n *Node) others() []CoreServer {
	return slices.DeleteFunc(n.known().all(), func(c CoreServer) bool { return c.Name == n.Process.Name })
}

// hosts reports whether a replica of the realm group may be on a server. Only the group knows
// the places of replicas to which it has assigned the id.
func (n *Node) hosts(server, replica uint64) bool {
	k := n.known()
	for _, list := range [...][]CoreServer{k.core, k.leaving} { // without an allocation for each message
		for i := range list {
			if list[i].ID == server && (cluster.AssignedByGroup(replica) || list[i].Seat == seatNumber(replica)) {
				return true
			}
		}
	}
	return false
}

// errNoReplica means that this server has no replica of the realm group: it is an auxiliary
// server, or has just become a core server.
var errNoReplica error = noReplica{}

type noReplica struct{}

func (noReplica) Error() string {
	return "this core server has no copy of the realm definition's log yet"
}

func (noReplica) Is(target error) bool { return target == cluster.ErrMayHaveForgotten }

// heldReplica returns this directory's replica of the realm group and its seat, both 0 if there is
// none. If the directory has lost the replica's copy, it also returns an error.
func (n *Node) heldReplica() (seat, replica uint64, err error) {
	for seat, replica := range n.Seats.Of(catalog.RealmGroup) { // at most one
		there, err := n.Engines.Exists(datadir.RealmMode, n.copyNumber(replica))
		if err == nil && !there {
			err = fmt.Errorf("%w: the copy of replica %d of the realm group is not in this directory", cluster.ErrMayHaveForgotten, replica)
		}
		return seat, replica, err
	}
	there, err := n.Engines.Exists(datadir.RealmMode, catalog.RealmGroup)
	if err != nil || !there {
		return 0, 0, err
	}
	log, err := n.Engines.Log(datadir.RealmMode, catalog.RealmGroup)
	if err != nil {
		return 0, 0, err
	}
	return log.Copy().ReplicaID, log.Copy().ReplicaID, nil
}

// replica returns this directory's replica of the realm group, 0 if there is none.
func (n *Node) replica() uint64 {
	_, id, _ := n.heldReplica() // start reports the error
	return id
}

// drop deletes this directory's replica of the realm group, which must not be needed any more.
func (n *Node) drop() error {
	n.epochs.Lock()
	defer n.epochs.Unlock()
	return n.dropReplica()
}

// dropReplica is drop while epochs is held.
func (n *Node) dropReplica() error {
	n.stop()
	seat, replica, err := n.heldReplica()
	if err != nil && !errors.Is(err, cluster.ErrMayHaveForgotten) || err == nil && replica == 0 {
		return err
	}
	if err := n.Engines.Remove(datadir.RealmMode, n.copyNumber(replica)); err != nil {
		return fmt.Errorf("delete this server's copy of the realm group: %w", err)
	}
	return n.Seats.Take(catalog.RealmGroup, seat, 0)
}

// ownID returns the id of this server, 0 if it is not known yet. An identity file from before
// release 0.2.0 lacks that of a core server.
func (n *Node) ownID(id *datadir.Identity) uint64 {
	if id.Server != 0 {
		return id.Server
	}
	if v := n.View(); v != nil {
		if srv, ok := v.Server(n.Process.Name); ok {
			return srv.ID
		}
	}
	if !id.Realm.Zero() {
		return n.formation.self.ID
	}
	return 0
}

// Everyone returns the names of all servers of the realm by id.
func (n *Node) Everyone(v *catalog.View) map[uint64]string {
	servers := map[uint64]string{}
	for _, srv := range v.Servers {
		servers[srv.ID] = srv.Name
	}
	for _, c := range n.Core() {
		servers[c.ID] = c.Name // one that was never up has not registered
	}
	return servers
}
