package chaos

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/integration/harness"
)

// backUp makes a backup with the command. If that ends with 0, the backup restores, and has all that was
// confirmed before it began.
var backUp = fault{name: "backup", kind: operation, do: func(u *turn) error {
	return u.backUp(u.fleet.Connect(), "")
}}

// backupAtDeposed begins a backup at a leader that stands still and is cut off, after the others have
// confirmed more messages. The leader continues before it has heard of them.
var backupAtDeposed = fault{name: "backup-at-deposed", kind: alone, do: func(u *turn) error {
	n := u.fleet.Node(u.partOf("witness").Leader)
	var addresses []string
	for _, other := range u.others(n) {
		addresses = append(addresses, other.Client)
	}
	ctx := u.call()
	u.cutsOff()
	n.Pause()
	defer n.Resume()
	u.separate([]*harness.Node{n}, u.others(n), bothWays)
	sleep(ctx, u.stretch(2*time.Second)) // for the election
	c, err := client.Connect(ctx, strings.Join(addresses, ","), u.security.options(time.Hour)...)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	p, err := c.Publisher(ctx, "witness")
	if err == nil {
		err = u.testify(ctx, u.witness, p, 100)
	}
	if err != nil {
		return err
	}
	defer time.AfterFunc(time.Second, n.Resume).Stop()
	u.mayFail = true
	return u.backUp(n.Client, "at a deposed leader", "--timeout", "5s")
}}

// backup is one that ended with 0.
type backup struct {
	dir   string
	began time.Time
	when  string // the special situation, or ""
}

func (u *turn) backUp(connect, when string, flags ...string) error {
	b := backup{began: time.Now(), when: when}
	b.dir = filepath.Join(u.dir, "backup-"+b.began.Format("150405.000"))
	u.say("%s %s", b.dir, when)
	ctx := u.call()
	if u.rehearsal { // its stores grow for 90 minutes
		ctx = u.callFor(u.patience)
	}
	if _, err := u.perdure(ctx, connect, append([]string{"backup", "--all", b.dir}, flags...)...); err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.backups = append(u.mu.backups, b)
	return nil
}

const bySchedule = "by the schedule"

// series returns the place of the backups that the servers make.
func (r *run) series() string { return filepath.Join(r.dir, "scheduled") }

// scheduled returns the good backups that the servers have begun after a time, the oldest first. It waits for the first one.
func (r *run) scheduled(after time.Time) (list []backup) {
	if r.schedule == 0 {
		return nil
	}
	place, err := backups.Open(r.series(), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	defer place.Close()
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for end := time.Now().Add(r.patience + r.schedule); len(list) == 0 && time.Now().Before(end); <-poll.C {
		var entries []*backups.Entry
		entries, err = place.List(r.ctx)
		for _, e := range entries {
			if e.State == backups.Good && e.Made.After(after) {
				list = append(list, backup{dir: e.Dir, began: e.Made})
				r.count("scheduled backups")
			}
		}
	}
	if len(list) == 0 {
		r.violate(backupRestores, "the servers have made no good backup: %v", err)
		return nil
	}
	list[len(list)/2].when = bySchedule // the newest ones were made after the faults
	return list
}

// checkBackups lets the command check all backups. It restores the newest ones into new servers, and audits
// them there. Those of special situations go first.
func (r *run) checkBackups(scheduled []backup) {
	const most = 3
	list := append(scheduled, r.mu.backups...)
	for _, b := range list {
		if _, err := r.perdure(r.ctx, r.fleet.Connect(), "restore", b.dir, "--check"); err != nil {
			r.violate(backupRestores, "%v", err)
		}
	}
	slices.Reverse(list)
	slices.SortStableFunc(list, func(a, b backup) int { return cmp.Compare(min(len(b.when), 1), min(len(a.when), 1)) })
	if i := slices.IndexFunc(list, func(b backup) bool { return b.when == bySchedule }); i >= most && r.rehearsal {
		list[most-1] = list[i] // a long run has many special situations
	}
	for i, b := range list[:min(len(list), most)] {
		where := strings.TrimSpace(filepath.Base(b.dir) + " " + b.when)
		f := harness.New(r.t, 3)
		r.startServers(f, r.program, fmt.Sprintf("restored-%d-", i+1))
		if _, err := r.perdure(r.ctx, f.Connect(), "restore", b.dir, "--timeout", r.patience.String()); err != nil {
			r.violate(backupRestores, "%s: %v", where, err)
		} else {
			r.audit(f, where, b.began, true)
			r.count("backups restored")
		}
		for _, n := range f.Nodes {
			n.Kill()
		}
	}
}
