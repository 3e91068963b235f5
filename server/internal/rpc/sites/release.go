package sites

import (
	"context"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// releaseTimeout is how long ReleaseSite waits for the leaders of the clusters. It covers an election.
const releaseTimeout = 5 * time.Second

// ReleaseSite implements perdurepb.AdminServer. It does not respect the edit lock, because publishers are waiting.
func (s *Sites) ReleaseSite(ctx context.Context, m *perdurepb.ReleaseSiteRequest) (*perdurepb.ReleaseSiteResponse, error) {
	if err := s.Realm.Forming(); err != nil {
		return nil, err
	}
	if err := s.Realm.Confirm(ctx); err != nil { // with an old counter, the command would do nothing
		return nil, fault.Of(err)
	}
	clusters, err := releasable(s.Realm.View(), m)
	if err != nil {
		return nil, err
	}
	var release catalog.Release
	for _, c := range clusters {
		release.Clusters = append(release.Clusters, catalog.Released{Cluster: c.ID, Count: c.Releases + 1})
	}
	r, err := s.Realm.Submit(ctx, release.Encode(), true)
	if f := realmnode.ChangeFault(ctx, r, err, "the site was not released, or it is not known whether it was; repeat the command"); f != nil {
		return nil, f
	}
	answer := &perdurepb.ReleaseSiteResponse{}
	for _, c := range clusters {
		if c.Standby == realm.StandbySync || m.GetCluster() != "" {
			answer.Clusters = append(answer.Clusters, c.Name)
			s.Process.Logger.Warn("an operator releases the standby site of a cluster", "cluster", c.Name, "site", m.GetSite())
			s.Process.Events.Add(eventlog.SiteReleased, c.Name, "cluster %s continues without site %s until that has caught up%s", c.Name, m.GetSite(), guard.By(ctx))
		}
	}
	if len(answer.Clusters) > 0 {
		answer.Warnings = append(answer.Warnings, fmt.Sprintf("do not promote site %s until perdure site ls shows the clusters as protected again: "+
			"it lacks what they confirm from now on, and both sites would confirm messages", m.GetSite()))
	}
	for _, c := range s.awaitReleased(ctx, clusters) {
		answer.Unfinished = append(answer.Unfinished, c.Name)
		answer.Warnings = append(answer.Warnings,
			fmt.Sprintf("cluster %s has not heard of it yet; it follows when it has a leader that reaches the core servers", c.Name))
	}
	return answer, nil
}

// releasable returns the clusters that a request releases. These include clusters that have just lost standby: sync,
// or their sites: such a cluster waits for the standby site once more.
func releasable(v *catalog.View, m *perdurepb.ReleaseSiteRequest) ([]*catalog.ClusterView, error) {
	clusters, err := named(v, m.GetCluster())
	switch {
	case err != nil:
		return nil, err
	case slices.ContainsFunc(clusters, func(c *catalog.ClusterView) bool { return !c.HasSites() && len(c.All()) > len(c.Services) }):
		return clusters, nil // its former standbys are among those without a vote
	case v.SiteNamed(m.GetSite()) == nil:
		return nil, fault.NoSuchSite(m.GetSite(), v.SiteNames())
	}
	// During a switch, a cluster needs both sites.
	clusters = slices.DeleteFunc(clusters, func(c *catalog.ClusterView) bool { return c.StandbySite != m.GetSite() && !c.Switching })
	switch {
	case len(clusters) > 0:
		return clusters, nil
	case m.GetCluster() != "":
		return nil, fault.SiteRefused("nothing was changed: site %s does not stand by for cluster %s; perdure site ls shows the standby sites", m.GetSite(), m.GetCluster())
	}
	return nil, fault.SiteRefused("nothing was changed: site %s stands by for no cluster; name the site that is gone, as perdure site ls shows it", m.GetSite())
}

// awaitReleased waits until the leaders of clusters know of a release. It returns those that do not in time.
func (s *Sites) awaitReleased(ctx context.Context, clusters []*catalog.ClusterView) []*catalog.ClusterView {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	ctx, cancel = process.BeforeDeadline(ctx)
	defer cancel()
	clusters = slices.Clone(clusters)
	for {
		v, answers := s.Realm.View(), s.Services.AskSites(ctx, clusters)
		clusters = slices.DeleteFunc(clusters, func(c *catalog.ClusterView) bool {
			if now := v.ClusterByID(c.ID); now == nil || now.Releases == c.Releases {
				return now == nil
			}
			for _, st := range answers[c.ID] {
				if st.Leads && slices.Compare(st.Known[:], []uint64{v.Revision, v.Changes}) >= 0 {
					return true
				}
			}
			return false
		})
		if len(clusters) == 0 || !process.Pause(ctx, realmnode.Retry) {
			return clusters
		}
	}
}
