package watchdog

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/fitness"
	"github.com/perdure/perdure/server/internal/control/watchdog/judge"
)

// verdicts puts findings into words.
func (w *Watchdog) verdicts(v *catalog.View, up judge.Reached, sights []judge.Sight, found []judge.Finding) fitness.Verdicts {
	out := fitness.Verdicts{Clusters: map[uint64]*fitness.Verdict{}, Hung: map[uint64]bool{}, Disk: w.diskProblem()}
	if !slices.ContainsFunc(found, func(f judge.Finding) bool { return !f.Warns() }) {
		out.Unready = w.verdict(v, up, &sights[0], found[0].Cause)
	}
	useless := !slices.ContainsFunc(found, func(f judge.Finding) bool { return !f.Unfit })
	if useless {
		out.Clusters[fitness.AnyCluster] = out.Unready
	}
	var away []*fitness.Verdict
	for i, f := range found {
		if sights[i].Hangs() {
			out.Hung[sights[i].Cluster] = true
		}
		if !f.Unfit {
			continue
		}
		id, verdict := sights[i].Cluster, w.verdict(v, up, &sights[i], f.Cause)
		out.Clusters[id] = verdict
		// A network may keep a server away from the clusters of other servers on purpose.
		if !verdict.Disk && (useless || len(w.Services.Of(id)) > 0) {
			away = append(away, verdict)
		}
	}
	out.Network = networkProblem(away)
	return out
}

func (w *Watchdog) verdict(v *catalog.View, up judge.Reached, s *judge.Sight, cause judge.Cause) *fitness.Verdict {
	out := &fitness.Verdict{Server: w.Process.Name}
	c := v.ClusterByID(s.Cluster)
	if c == nil {
		out.Why = "it is cut off from most core servers"
		return out
	}
	out.Cluster = c.Name
	switch cause {
	case judge.HungDisk:
		out.Disk, out.Why = true, "its disk hangs"
	case judge.LeaderAway:
		leader, _ := v.ServerByID(s.Reported)
		out.Why = "it is cut off from the leader " + leader.Name
	default:
		var names []string
		for _, svc := range c.Services {
			if !up[svc.ServerID] && !slices.Contains(names, svc.ServerName) {
				names = append(names, svc.ServerName)
			}
		}
		out.Why = "it is cut off from " + strings.Join(names, ", ")
	}
	return out
}

// diskProblem also names a disk that has only the realm group.
func (w *Watchdog) diskProblem() findings.Finding {
	var dirs []string
	for _, d := range [...]realm.Durability{realm.Sync, realm.Async, realm.Memory} {
		if w.Engines.Hung(d) >= judge.DiskPatience {
			dirs = append(dirs, strings.ToValidUTF8(filepath.Join(w.Data, d.String()), "?"))
		}
	}
	if len(dirs) == 0 {
		return findings.Finding{}
	}
	text := fmt.Sprintf("the disk of server %s hangs: a write or sync in %s has taken more than %v",
		w.Process.Name, strings.Join(dirs, " and "), judge.DiskPatience)
	return findings.Finding{Kind: findings.DiskHung, Server: w.Process.Name, Text: text, Advice: "repair that disk, or kill the server", Problem: true}
}

// networkProblem describes the first verdict, and counts the others. A server cannot tell a cut from the end of the other servers.
func networkProblem(away []*fitness.Verdict) findings.Finding {
	if len(away) == 0 {
		return findings.Finding{}
	}
	text := away[0].Text()
	if len(away) > 1 {
		text += " (and from " + usertext.Count(len(away)-1, "more cluster") + ")"
	}
	const advice = "if the servers run, repair the network between them"
	return findings.Finding{Kind: findings.CutOff, Server: away[0].Server, Text: text, Advice: advice, Problem: true}
}

// announce raises an event when a problem begins, and when the last one has ended.
func (w *Watchdog) announce(before, now fitness.Verdicts) {
	raise := func(kind eventlog.Kind, text string) {
		w.Process.Events.Add(kind, "", "%s", text)
		w.errand("announce "+kind.Name, func() { // the log may be on the disk that hangs
			w.Changed()
			switch kind {
			case eventlog.ServerFit:
				w.Process.Logger.Info("the server serves its clusters again")
			case eventlog.DiskHung:
				w.Process.Logger.Warn("the disk hangs; the server sends clients away if others can serve them", "why", text)
			default:
				w.Process.Logger.Warn("the server sends clients away", "why", text)
			}
		})
	}
	if !before.Disk.Problem && now.Disk.Problem {
		raise(eventlog.DiskHung, now.Disk.String())
	}
	if !before.Network.Problem && now.Network.Problem {
		raise(eventlog.ServerCutOff, now.Network.String())
	}
	if (before.Disk.Problem || before.Network.Problem) && !now.Disk.Problem && !now.Network.Problem {
		raise(eventlog.ServerFit, w.Process.Name+" serves its clusters again")
	}
}
