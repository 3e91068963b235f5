package chaos

import (
	"context"
	"slices"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// raiseLevel asks for the newest level. The cluster must refuse that while one of its servers runs the
// previous release.
var raiseLevel = fault{name: "level", kind: operation, routine: true, do: func(u *turn) error {
	if u.hold && u.hazards.mixed {
		return errNotNow
	}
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

// endHold lets the clients work for one more round, now that only the hold keeps level 0. It then checks that no level has risen,
// and raises all. It reports whether the realm works.
func (r *run) endHold() bool {
	if !r.rounds(r.time / 3) {
		return false
	}
	harness.Await(r.t, r.patience, "the status", func(ctx context.Context) error {
		s, err := r.admin.Status(ctx)
		if err != nil {
			return err
		}
		level := s.Level
		for _, c := range s.Clusters {
			level = max(level, c.Level)
		}
		if level > 0 {
			r.violate(levelWaits, "a group has level %d, although the servers hold level 0", level)
		}
		return nil
	})
	harness.Await(r.t, r.patience, "the end of the hold", func(ctx context.Context) error {
		_, err := r.admin.RaiseLevels(ctx)
		return err
	})
	r.hazards.holdEnded.Store(true)
	return true
}
