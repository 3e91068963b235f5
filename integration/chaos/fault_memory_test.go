package chaos

import (
	"context"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// shortOfMemory fills the memory of one voter. Its clusters then refuse messages, and the status names the server.
var shortOfMemory = fault{name: "short-of-memory", kind: alone, inside: true, do: func(u *turn) error {
	part := u.partOf("witness")
	n := u.fleet.Node(pick(u.rng, part.Voters()).Server)
	u.say("%s", n.Name)
	n.FillMemory(true)
	u.undo = append(u.undo, func() { n.FillMemory(false) })
	if err := u.await(func(ctx context.Context) error {
		status, err := u.status(ctx)
		if err != nil {
			return err
		}
		return harness.HasProblem(status, "server "+n.Name+" is short of memory")
	}); err != nil {
		u.violate(heals, "the status does not name the memory of %s: %v", n.Name, err)
	}
	u.lasts(3 * time.Second)
	return nil
}}
