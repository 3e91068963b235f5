package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// upgradeInStorm upgrades a share of the servers, while the faults of a storm happen.
func (r *run) upgradeInStorm(storm context.Context, share float64) {
	for r.hazards.mixed && sleep(storm, 2*time.Second) && r.upgradeOne(share) {
	}
}

// beforeUpgrade spends two thirds of the time on rounds with servers of two releases, if the run has an old
// program. Then it upgrades the remaining servers as docs/upgrading.md says. It reports whether the realm works.
func (r *run) beforeUpgrade() bool {
	if r.old == "" {
		return true
	}
	r.hazards.mixed = true
	if !r.rounds(r.time * 2 / 3) {
		return false
	}
	r.time /= 3
	r.prepare(r.rng("upgrade"))
	for r.upgradeOne(1) {
		if !r.recovers() {
			return false
		}
		r.hazards.frail = nil
	}
	r.hazards.mixed = false
	r.upgraded()
	return true
}

// upgradeOne restarts a server with the new program, unless a fault is in the way. It reports false if the share
// of the servers has been upgraded before.
func (r *run) upgradeOne(share float64) bool {
	old := r.hazards.stillOld(r.fleet.Nodes)
	if float64(len(r.fleet.Nodes)-len(old)+1) > share*float64(len(r.fleet.Nodes)) {
		return false
	}
	u := &turn{run: r, name: "upgrade", rng: r.rng(fmt.Sprint("upgrade ", len(old)))}
	u.happen(fault{name: u.name, do: func(u *turn) error {
		n := pick(u.rng, old)
		if !u.spare(n, realm.Async) {
			return errNotNow
		}
		u.install(n)
		return nil
	}})
	return true
}

func (u *turn) install(n *harness.Node) {
	u.cycle(func(n *harness.Node) {
		n.Stop()
		n.Program, n.ServesHTTP = u.program, true
		u.hazards.mu.Lock()
		defer u.hazards.mu.Unlock()
		u.hazards.upgraded = append(u.hazards.upgraded, n)
	}, n)
}

// upgradeStuck upgrades a server that has not returned from a loss of its data. The previous release may
// wait for ever there.
func (r *run) upgradeStuck(ctx context.Context) {
	if n := r.hazards.frail; slices.Contains(r.hazards.stillOld(r.fleet.Nodes), n) && n.Readyz(ctx) != nil {
		(&turn{run: r, name: "upgrade a server that is stuck", rng: r.rng("stuck")}).install(n)
	}
}

func (h *hazards) stillOld(servers []*harness.Node) []*harness.Node {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(servers), func(n *harness.Node) bool { return slices.Contains(h.upgraded, n) })
}
