package realmedit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// registerTimeout is how long a new cluster may wait for a server that is not
// registered: a server that was just started registers soon.
const registerTimeout = 3 * time.Second

// awaitDeployed waits until the leader of every cluster has applied a revision. It
// gives up early on new clusters that wait for an unregistered server, and on all
// others shortly before ctx ends. The realm has accepted the definition by then, so the
// call must not end with an unknown outcome. It returns warnings about these clusters,
// and about durables that a cluster does not have yet. unfinished are those of the clusters that have
// a leader, so they work with an earlier revision.
func (ed *Editor) awaitDeployed(ctx context.Context, revision uint64) (warnings []realm.Problem, unfinished []string, err error) {
	began := time.Now()
	ctx, cancel := process.BeforeDeadline(ctx)
	defer cancel()
	done := map[uint64]hosted.ClusterState{} // final: an applied revision stays applied
	suspended := map[uint64]bool{}           // as last heard from a leader
	pause := realmnode.Retry / 8             // a small definition arrives sooner than Retry
	for {
		v, changed := ed.Realm.Watch()
		if v.Revision < revision {
			select {
			case <-ctx.Done():
				return nil, nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "revision %v is applied, but server %s has not seen it yet",
					usertext.Revision(revision), ed.Process.Name)
			case <-changed:
			}
			continue
		}
		leaders := ed.Services.AskLeaders(ctx, v, func(c *catalog.ClusterView) bool { return done[c.ID].Revision < revision })
		for id, st := range leaders {
			suspended[id] = st.Suspended
			if st.Revision >= revision || st.Suspended && ed.Transfer.SealsLost(ctx, v, v.ClusterByID(id), revision) {
				done[id] = st
			}
		}
		late := time.Since(began) > registerTimeout
		warnings, missing := judgeDeployed(v, done, func(c *catalog.ClusterView) bool { return late && unregistered(c) })
		if missing == nil {
			return warnings, nil, nil
		}
		if !process.Pause(ctx, pause) { // poll, because the state of another server causes no event here
			warnings, missing = judgeDeployed(v, done, func(c *catalog.ClusterView) bool { return !suspended[c.ID] })
			if missing == nil {
				for i := range v.Clusters {
					c := &v.Clusters[i]
					_, led := suspended[c.ID]
					if _, taken := done[c.ID]; led && !taken {
						unfinished = append(unfinished, c.Name)
					}
				}
				return warnings, unfinished, nil
			}
			return nil, nil, fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "revision %v is applied to the realm, but %s, "+
				"and takes no definition that deletes something before",
				usertext.Revision(revision), fault.SuspendedText(missing.Name))
		}
		pause = min(2*pause, realmnode.Retry)
	}
}

// judgeDeployed returns a cluster that must still be waited for, or nil if there is
// none, and warnings about the others.
func judgeDeployed(v *catalog.View, done map[uint64]hosted.ClusterState, givenUp func(*catalog.ClusterView) bool) (warnings []realm.Problem, missing *catalog.ClusterView) {
	for i := range v.Clusters {
		c := &v.Clusters[i]
		st, ok := done[c.ID]
		switch {
		case ok:
			for _, text := range st.Unplaced {
				warnings = append(warnings, warning(c, text))
			}
		case givenUp(c) && len(absent(c)) > 0:
			warnings = append(warnings, warning(c, fmt.Sprintf("the definition is applied; cluster %s waits for server %s", c.Name, strings.Join(absent(c), ", "))))
		case givenUp(c) && keepsMoved(v, c) != "":
			warnings = append(warnings, warning(c, "the definition is applied; "+keepsMoved(v, c)))
		case givenUp(c) && c.HasSites():
			warnings = append(warnings, warning(c, fmt.Sprintf("the definition is applied; cluster %s has not taken it yet, and may be waiting for a site: see perdure status", c.Name)))
		case givenUp(c):
			warnings = append(warnings, warning(c, fmt.Sprintf("the definition is applied; cluster %s takes it when it has a leader: see perdure status", c.Name)))
		default:
			missing = c
		}
	}
	return warnings, missing
}

// keepsMoved says why a cluster takes no definition, if a store has left it for a cluster with sites. Otherwise it returns "".
func keepsMoved(v *catalog.View, c *catalog.ClusterView) string {
	for _, to := range v.Departed(c.ID) {
		if to.Cluster.HasSites() {
			return fmt.Sprintf("cluster %s takes it when both sites have store %s in %s; start the servers of site %s, or remove the key sites of cluster %s",
				c.Name, to.Store.Name, to.Cluster.Name, to.Cluster.StandbySite, to.Cluster.Defined())
		}
	}
	return ""
}

func warning(c *catalog.ClusterView, text string) realm.Problem {
	return realm.Problem{Path: "clusters[" + c.Name + "]", Message: text, Warning: true}
}

// absent returns the servers that have not claimed their service of a new cluster. The
// cluster cannot start without them.
func absent(c *catalog.ClusterView) (servers []string) {
	for _, svc := range c.Services {
		if !svc.Claimed {
			servers = append(servers, svc.ServerName)
		}
	}
	return servers
}

func unregistered(c *catalog.ClusterView) bool {
	return slices.ContainsFunc(c.Services, func(svc catalog.ServiceView) bool { return svc.ServerID == 0 })
}
