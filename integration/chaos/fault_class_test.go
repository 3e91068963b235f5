package chaos

import (
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// changeClass gives the stores of some workloads another storage class. Stores that have moved before
// return to the class of their cluster.
var changeClass = fault{name: "class", kind: operation, do: func(u *turn) error {
	def, _, err := newest(u.call(), u.admin)
	if err != nil {
		return err
	}
	away := slices.DeleteFunc(u.allowed(), func(d realm.Durability) bool { return d == def.Clusters[0].Durability })
	all := u.movable(def, "")
	if hasParts(def) && (len(away) == 0 || u.rng.IntN(3) > 0) {
		return u.setClass(u.admin, def, 0, all...)
	}
	if len(away) == 0 {
		return errNotNow
	}
	return u.setClass(u.admin, def, pick(u.rng, away), all[:1+u.rng.IntN(len(u.few(all)))]...)
}}

// classBehindLink changes the class of stores while the leader of their part cannot hear of it. That leader is
// an auxiliary server with a majority, and has no way to the leader of the realm, or to any core server.
var classBehindLink = fault{name: "class-behind-link", kind: alone, notSites: true, do: func(u *turn) error {
	def, _, err := newest(u.call(), u.admin)
	if err != nil {
		return err
	}
	nodes, moving := u.fleet.Nodes, u.movable(def, "main")
	if len(moving) < 2 {
		return errNotNow
	}
	core, old, next := nodes[:3], nodes[3], nodes[4]
	class := pick(u.rng, slices.DeleteFunc(slices.Clone(classes), func(d realm.Durability) bool { return d == u.home() }))
	if err := u.gather(); err != nil {
		return err
	}
	servers := []*harness.Node{core[2], old, next}
	if u.sites != "" {
		voters, standbys, err := u.trio()
		if err != nil {
			return err
		}
		if err := u.withoutGate(); err != nil { // the core servers have the standbys
			return err
		}
		servers, old, next = slices.Concat(voters, standbys), voters[0], voters[1]
	} else if _, err := u.admin.ChangeCoreServers(u.call(), names(core)); err != nil {
		return err
	}
	if err := u.arrangeOn(servers...); err != nil {
		return err
	}
	if err := u.setClass(u.admin, def, class, moving[0]); err != nil || !u.heals() { // a new part would wait for all its services
		return err
	}
	if err := errors.Join(u.leadFrom(old, u.partOf("witness")), u.leadFrom(next, u.partOf(moving[0].stores[0].name))); err != nil {
		return err
	}
	if servers, err := u.admin.CoreServers(u.call()); err == nil && u.rng.IntN(3) == 0 {
		core = slices.DeleteFunc(slices.Clone(core), func(n *harness.Node) bool {
			return !slices.ContainsFunc(servers.Servers, func(s admin.CoreServer) bool { return s.Name == n.Name && s.State == "leader" })
		})
	}
	c, err := client.Connect(u.call(), next.Client, u.security.options(time.Hour)...) // this server reaches all others
	if err != nil {
		return err
	}
	defer c.Close(u.ctx)
	u.separate([]*harness.Node{old}, core, bothWays)
	sleep(u.ctx, 3*time.Second)
	err = u.setClass(admin.New(c), def, class, u.few(moving[1:])...)
	sleep(u.ctx, 3*time.Second) // the clients write meanwhile
	// The fault has occurred if the realm has the change. A leader that cannot hear of it must refuse to resume.
	changed, _, unread := newest(u.call(), admin.New(c))
	if unread == nil {
		_, s := changed.Store(moving[1].stores[0].name)
		u.mayFail = s.Durability == class
	}
	return err
}}

func hasParts(def *realm.Realm) bool {
	return slices.ContainsFunc(def.Clusters, func(c realm.Cluster) bool {
		return slices.ContainsFunc(c.Stores, func(s realm.Store) bool { return s.Durability != 0 })
	})
}

// setClass changes the class of the workloads' stores. 0 is the class of their cluster.
func (u *turn) setClass(admin *admin.Client, def *realm.Realm, class realm.Durability, moving ...workload) error {
	stores := storesOf(moving)
	var clusters []string
	for _, name := range stores {
		if c, _ := def.Store(name); !slices.Contains(clusters, c.Name) {
			clusters = append(clusters, c.Name)
		}
	}
	u.say("to class %v: %v", class, stores)
	return u.move(admin, clusters, moving, func(def *realm.Realm) error {
		for _, name := range stores {
			_, s := def.Store(name)
			s.Durability = class
		}
		return nil
	})
}

// gather leaves each cluster one part, with the durability of the run.
func (u *turn) gather() error {
	def, _, err := newest(u.call(), u.admin)
	if err == nil && hasParts(def) {
		err = u.setClass(u.admin, def, 0, u.workloads...)
	}
	if err != nil {
		return err
	}
	return u.arrange(func(c *realm.Cluster) error {
		c.Durability = u.home()
		c.Services[0].Description = time.Now().String() // a part without stores remains until the next definition
		return nil
	})
}
