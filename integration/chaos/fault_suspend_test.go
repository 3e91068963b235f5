package chaos

import (
	"errors"
	"time"
)

// suspend suspends a cluster for a while. If the command to resume it fails, heals repeats it.
var suspend = fault{name: "suspend", kind: operation, do: func(u *turn) error {
	name := "main"
	if u.hasSecond() && u.rng.IntN(3) == 0 {
		name = "second"
	}
	u.say("%s", name)
	u.unsettles(timeStood)
	_, err := u.admin.SuspendCluster(u.call(), name)
	u.lasts(2 * time.Second)
	return errors.Join(err, u.admin.ResumeCluster(u.call(), name))
}}
