package chaos

import (
	"errors"
	"time"
)

// pauseLink lets the backlog of a link grow for a while. If the command to resume it fails, heals repeats it.
var pauseLink = fault{name: "pause-link", kind: operation, do: func(u *turn) error {
	pairs := u.last.Load().Links
	if len(pairs) == 0 {
		return errNotNow
	}
	link := pick(u.rng, pairs).Link
	u.say("%s", link)
	_, pausing := u.admin.PauseLink(u.call(), link)
	u.lasts(5 * time.Second)
	_, resuming := u.admin.ResumeLink(u.call(), link)
	return errors.Join(pausing, resuming)
}}
