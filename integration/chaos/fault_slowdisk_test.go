package chaos

import "time"

// slowDisk delays each sync of a leader for so long that it hands over.
var slowDisk = fault{name: "slow-disk", kind: alone, inside: true, notSites: true, do: func(u *turn) error {
	leader := u.partOf("witness").Leader
	if u.mode != "sync" || leader == "" {
		return errNotNow
	}
	n := u.fleet.Node(leader)
	u.say("%s", n.Name)
	n.SlowDisk(true)
	u.undo = append(u.undo, func() { n.SlowDisk(false) })
	sleep(u.ctx, 10*time.Second)
	return nil
}}
