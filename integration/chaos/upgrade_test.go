package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// holdLevel keeps a new realm of release 0.6 at level 0. This version has no such flag, and serves no client before the realm has risen.
const holdLevel = "--hold-level"

// rolling reports whether servers change their program during storms.
func (r *run) rolling() bool { return r.hazards.mixed || r.back != "" }

// upgradeInStorm does a share of the upgrade, while the faults of a storm happen.
func (r *run) upgradeInStorm(storm context.Context, share float64) {
	for r.rolling() && sleep(storm, 2*time.Second) && r.upgradeOne(share) {
	}
}

// beforeUpgrade spends two thirds of the time on rounds with servers of two releases, if the run has an old
// program. Then it upgrades the remaining servers as docs/operate/upgrading.md says. It reports whether the realm works.
func (r *run) beforeUpgrade() bool {
	if r.old == "" {
		return true
	}
	r.hazards.mixed = true
	if !r.rounds(r.time*2/3) || !r.finishUpgrade() {
		return false
	}
	r.time /= 3
	r.hazards.mixed = false
	return true
}

// finishUpgrade does the steps that the storms have left, and lets the realm recover after each. It reports whether the realm works.
func (r *run) finishUpgrade() bool {
	if !r.rolling() {
		return true
	}
	r.prepare(r.rng("upgrade"))
	for r.upgradeOne(1) {
		if !r.recovers() {
			return false
		}
		r.hazards.frail = nil
	}
	return true
}

// upgradeOne restarts a server with its next program, unless a fault is in the way. All servers get the new program,
// and with -back all get the old one after that. It reports false if the share of these steps has been done before.
func (r *run) upgradeOne(share float64) bool {
	names, programs := []string{"upgrade"}, []string{r.program}
	if r.back != "" {
		names, programs = append(names, "go-back"), append(programs, r.back)
	}
	lap, waiting := r.hazards.lap(r.fleet.Nodes)
	if size := len(r.fleet.Nodes); float64((lap+1)*size-len(waiting)+1) > share*float64(len(programs)*size) {
		return false
	}
	u := &turn{run: r, name: names[lap], rng: r.rng(fmt.Sprint(names[lap], " ", len(waiting)))}
	u.happen(fault{name: u.name, do: func(u *turn) error {
		n := pick(u.rng, waiting)
		if !u.spare(n, realm.Async) {
			return errNotNow
		}
		u.install(n, programs[lap])
		return nil
	}})
	return true
}

func (u *turn) install(n *harness.Node, program string) {
	u.cycle(func(n *harness.Node) {
		n.Stop()
		n.Program = program
		n.Flags = slices.DeleteFunc(n.Flags, func(flag string) bool { return flag == holdLevel })
		u.hazards.mu.Lock()
		defer u.hazards.mu.Unlock()
		u.hazards.upgraded = append(u.hazards.upgraded, n)
	}, n)
}

func (h *hazards) stillOld(servers []*harness.Node) []*harness.Node {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(servers), func(n *harness.Node) bool { return slices.Contains(h.upgraded, n) })
}

// lap returns how often all servers have changed their program, and the servers that have not changed it since.
func (h *hazards) lap(servers []*harness.Node) (lap int, waiting []*harness.Node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	lap = len(h.upgraded) / len(servers)
	return lap, slices.DeleteFunc(slices.Clone(servers), func(n *harness.Node) bool { return slices.Contains(h.upgraded[lap*len(servers):], n) })
}
