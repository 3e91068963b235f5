package chaos

import (
	"slices"

	"github.com/perdure/perdure/realm"
)

// raiseLevel asks for the newest level. The cluster must refuse that while one of its servers runs the
// previous release.
var raiseLevel = fault{name: "level", kind: operation, routine: true, do: func(u *turn) error {
	u.say("begins")
	_, err := u.admin.RaiseLevels(u.call())
	if err != nil || !u.hazards.mixed {
		return err
	}
	c, err := u.cluster(u.call())
	if err != nil {
		return err
	}
	for _, n := range u.hazards.stillOld(u.fleet.Nodes) {
		if slices.ContainsFunc(c.Services, func(s realm.Service) bool { return s.Server == n.Name }) {
			u.violate(levelWaits, "the cluster has the newest level, although %s runs the previous release", n.Name)
		}
	}
	return nil
}}
