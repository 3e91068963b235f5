package chaos

import (
	"slices"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// resize puts the cluster on three other servers, or on all five. With sites, it chooses three in each.
var resize = fault{name: "resize", kind: operation, routine: true, do: func(u *turn) error {
	servers := shuffled(u.rng, u.fleet.Nodes)[:pick(u.rng, []int{3, 3, 3, 5})]
	if u.sites != "" {
		servers = slices.Concat(shuffled(u.rng, u.site(east).servers)[:3], shuffled(u.rng, u.site(west).servers)[:3])
	}
	u.say("%v", names(servers))
	return u.edit(u.call(), func(c *realm.Cluster) error { place(c, servers...); return nil })
}}

// readReplica adds a service without a vote, or lets one trade places with a voter.
var readReplica = fault{name: "read-replica", kind: operation, routine: true, do: func(u *turn) error {
	return u.edit(u.call(), func(c *realm.Cluster) error {
		i := slices.IndexFunc(c.Services, func(s realm.Service) bool { return s.Reader })
		if other := u.rng.IntN(len(c.Services)); i >= 0 && !c.Services[other].Reader && u.together(c.Services[i].Server, c.Services[other].Server) {
			u.say("%s gets the vote of %s", c.Services[i].Server, c.Services[other].Server)
			c.Services[i] = serviceOn(u.fleet.Node(c.Services[i].Server), c.Services)
			c.Services[other] = serviceOn(u.fleet.Node(c.Services[other].Server), c.Services)
			c.Services[other].Reader = true
			return nil
		}
		return u.addReader(c, 0)
	})
}}

// memoryReplica puts a read replica into memory, or back. It adds one if there is none. That weakens no promise of the
// cluster, also when readReplica gives it a vote.
var memoryReplica = fault{name: "memory-replica", kind: operation, routine: true, do: func(u *turn) error {
	return u.edit(u.call(), func(c *realm.Cluster) error {
		u.hazards.volatile.Store(true)
		i := slices.IndexFunc(c.Services, func(s realm.Service) bool { return s.Reader })
		if i < 0 {
			return u.addReader(c, realm.Memory)
		}
		reader := &c.Services[i]
		if u.say("on %s, in memory before: %v", reader.Server, inMemory(*reader)); inMemory(*reader) {
			reader.Durability = 0
		} else {
			reader.Durability = realm.Memory
		}
		return nil
	})
}}

func inMemory(s realm.Service) bool { return s.Durability == realm.Memory }

func (u *turn) addReader(c *realm.Cluster, d realm.Durability) error {
	n := u.unused(c)
	if n == nil {
		return errNotNow
	}
	u.say("on %s", n.Name)
	reader := serviceOn(n, c.Services)
	reader.Reader, reader.Durability = true, d
	c.Services = append(c.Services, reader)
	return nil
}

// replace moves the services of a server to another one, with the command.
var replace = fault{name: "replace", kind: operation, routine: true, notSites: true, do: func(u *turn) error {
	c, err := u.cluster(u.call())
	if err != nil {
		return err
	}
	from, to := pick(u.rng, c.Services).Server, u.unused(c)
	if to == nil || !u.together(from, to.Name) {
		return errNotNow
	}
	u.say("%s by %s", from, to.Name)
	_, err = u.perdure(u.call(), u.fleet.Connect(), "server", "replace", from, to.Name)
	return err
}}

// unused returns a server without a service, or nil.
func (u *turn) unused(c *realm.Cluster) *harness.Node {
	for _, n := range shuffled(u.rng, u.fleet.Nodes) {
		if !slices.ContainsFunc(c.Services, func(s realm.Service) bool { return s.Server == n.Name }) {
			return n
		}
	}
	return nil
}
