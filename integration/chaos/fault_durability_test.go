package chaos

import (
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// changeDurability gives the cluster another durability. After a while it returns to that of the run.
var changeDurability = fault{name: "durability", kind: operation, do: func(u *turn) error {
	away := slices.DeleteFunc(u.allowed(), func(d realm.Durability) bool { return d == u.home() })
	if len(away) == 0 {
		return errNotNow
	}
	if err := u.setDurability(pick(u.rng, away)); errors.Is(err, errNotNow) {
		return err
	}
	u.lasts(5 * time.Second)
	return u.setDurability(u.home())
}}

// durabilityAndWipe changes the durability several times in a row, and a server comes back empty before the
// changes are complete. They must still end.
var durabilityAndWipe = fault{name: "durability-and-wipe", kind: alone, do: func(u *turn) error {
	if err := u.gather(); err != nil {
		return err
	}
	part := u.partOf("witness")
	followers := slices.DeleteFunc(part.Voters(), func(s client.ServiceStatus) bool {
		return s.Server == part.Leader || u.fleet.Node(s.Server) == u.spared
	})
	home := slices.Index(classes, u.home())
	for i := range classes {
		if err := u.setDurability(classes[(home+1+i)%len(classes)]); err != nil {
			return err
		}
	}
	n := u.fleet.Node(pick(u.rng, followers).Server)
	u.say("%s loses its disk", n.Name)
	destroy(n)
	u.start(n)
	return nil
}}

func (u *turn) setDurability(d realm.Durability) error {
	return u.edit(u.call(), func(c *realm.Cluster) error {
		if slices.ContainsFunc(c.Stores, func(s realm.Store) bool { return s.Durability == d }) {
			return errNotNow // these stores would move to another part
		}
		u.say("from %v to %v", c.Durability, d)
		c.Durability = d
		return nil
	})
}
