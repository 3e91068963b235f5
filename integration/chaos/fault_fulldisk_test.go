package chaos

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// fullDisk leaves a server no room for a while.
var fullDisk = fault{name: "full-disk", kind: crash, inside: true, do: func(u *turn) error {
	n := u.victim(realm.Memory)
	if n == nil {
		return errNotNow
	}
	u.say("%s", n.Name)
	n.FillDisk(true)
	u.lasts(6 * time.Second)
	n.FillDisk(false)
	return nil
}}

// fullDisks fills one disk, while the clients continue, and then all. The status names both states.
// A server with much garbage frees enough room within a second, before any status shows the shortage.
// So the fault keeps taking the freed room until the status warns, as a growing file of another program would.
var fullDisks = fault{name: "full-disks", kind: alone, inside: true, do: func(u *turn) error {
	part := u.partOf("witness")
	if part.Durability == "memory" {
		return errNotNow
	}
	var filled []*harness.Node
	warns := func(text string) {
		if err := u.await(func(context.Context) error {
			if warnings := u.partOf("witness").Warnings; !strings.Contains(strings.Join(warnings, "\n"), text) {
				for _, n := range filled {
					n.FillDisk(true)
				}
				return fmt.Errorf("its warnings are %q", warnings)
			}
			return nil
		}); err != nil {
			u.violate(heals, "the status does not say %q: %v", text, err)
		}
	}
	fill := func(n *harness.Node) {
		u.say("%s", n.Name)
		n.FillDisk(true)
		filled = append(filled, n)
		u.undo = append(u.undo, func() { n.FillDisk(false) })
	}
	first := u.fleet.Node(pick(u.rng, part.Voters()).Server)
	fill(first)
	warns("the disk of server " + first.Name + " is nearly full")
	u.continues()
	for _, n := range u.others(first) {
		fill(n)
	}
	warns("takes no messages now")
	u.lasts(3 * time.Second)
	return nil
}}
