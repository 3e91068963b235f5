package chaos

import (
	"context"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
)

// These faults leave one voter half alive, until it names the cause itself. The actors must then make progress without it.
var (
	hungWrites = fault{name: "hung-writes", kind: alone, inside: true, do: func(u *turn) error { return u.hangDisk(faulty.HangWrites) }}
	hungSyncs  = fault{name: "hung-syncs", kind: alone, inside: true, do: func(u *turn) error { return u.hangDisk(faulty.HangSyncs) }}
)

var cutFromAll = fault{name: "cut-off", kind: alone, do: func(u *turn) error {
	n := u.sickVoter(u.partOf("witness"))
	if n == nil {
		return errNotNow
	}
	u.separate([]*harness.Node{n}, u.others(n), bothWays)
	u.admits(n, "is cut off from", nil)
	u.continues()
	return nil
}}

var cutFromLeader = fault{name: "cut-off-from-leader", kind: alone, do: func(u *turn) error {
	part := u.partOf("witness")
	followers := slices.DeleteFunc(part.Voters(), func(s client.ServiceStatus) bool { return s.Server == part.Leader })
	if part.Leader == "" || len(followers) < 2 {
		return errNotNow
	}
	n := u.fleet.Node(pick(u.rng, followers).Server)
	u.separate([]*harness.Node{n}, []*harness.Node{u.fleet.Node(part.Leader)}, bothWays)
	u.admits(n, "is cut off from the leader", func(own *client.Status) bool { // another server may lead by now
		c, err := harness.ClusterIn(own, part.Name)
		return err == nil && c.Leader != "" && c.Leader != part.Leader
	})
	u.continues()
	return nil
}}

// sickVoter returns the server of a voter, often the leader. It returns nil if the part cannot spare one.
func (u *turn) sickVoter(part client.ClusterStatus) *harness.Node {
	voters := part.Voters()
	if part.Leader == "" || len(voters) < 3 {
		return nil
	}
	return u.fleet.Node(pick(u.rng, []string{part.Leader, pick(u.rng, voters).Server}))
}

func (u *turn) hangDisk(what faulty.Hang) error {
	part := u.partOf("witness")
	n := u.sickVoter(part)
	if n == nil || part.Durability == "memory" {
		return errNotNow
	}
	u.say("%s; %s leads", n.Name, part.Leader)
	u.cutsOff()
	n.HangDisk(what)
	u.undo = append(u.undo, func() { n.HangDisk(faulty.HangNothing) })
	u.admits(n, "the disk of server "+n.Name+" hangs", nil)
	u.continues()
	return nil
}

// admits waits until the status of a server has a problem, or until unless reports that it has no reason for one.
func (u *turn) admits(n *harness.Node, problem string, unless func(*client.Status) bool) {
	if err := u.await(func(ctx context.Context) error {
		own, err := u.admin.StatusAt(ctx, n.Client)
		if err != nil || unless != nil && unless(own) {
			return err
		}
		return harness.HasProblem(own, problem)
	}); err != nil {
		u.violate(heals, "the status of %s does not say %q: %v", n.Name, problem, err)
	}
}
