package chaos

import (
	"time"

	"github.com/perdure/perdure/integration/faulty"
)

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

// pausedDisks lets the syncs of all servers hang for longer than their watchdogs wait. No server is better than another then.
var pausedDisks = fault{name: "paused-disks", kind: alone, inside: true, notSites: true, do: func(u *turn) error {
	if u.mode == "memory" {
		return errNotNow
	}
	u.say("all servers")
	u.cutsOff()
	for _, n := range u.others() {
		n.HangDisk(faulty.HangSyncs)
		u.undo = append(u.undo, func() { n.HangDisk(faulty.HangNothing) })
	}
	sleep(u.ctx, 11*time.Second)
	return nil
}}
