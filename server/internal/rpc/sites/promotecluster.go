package sites

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/server/repairplan"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// While the realm has a leader, its log can record the promotion of one cluster. That needs no number and no pledge:
//
//  1. The plan, from the running logs. It changes nothing.
//  2. The realm records a switch to the site. No vote moves, because the other site is silent.
//  3. The standbys end their replicas, and the plan is made again from their logs.
//  4. The realm forms the cluster again from that state, and releases it from the other site.
//
// A repeated command continues behind step 2.

// promoteCluster is PromoteSite for a request that names a cluster.
func (s *Sites) promoteCluster(ctx context.Context, m *perdurepb.PromoteSiteRequest) (*perdurepb.PromoteSiteResponse, error) {
	if !s.realmLives(ctx) {
		return nil, fault.SiteRefused("nothing was changed: the promotion of one cluster needs a leader of the realm; "+
			"if the other site is lost, run perdure site promote %s without --cluster", m.GetSite())
	}
	v := s.Realm.View()
	parts, err := named(v, m.GetCluster())
	if err != nil {
		return nil, err
	}
	p, err := s.survey(ctx, v, v.SiteNamed(m.GetSite()))
	if err == nil {
		err = p.previewParts(v, m)
	}
	if err != nil {
		return nil, fault.SiteRefused("nothing was changed: %v", err)
	}
	if p.report.GetAlready() {
		return s.already(ctx, p)
	}
	if m.GetConfirmCluster() == "" {
		return p.report, nil
	}
	if err := s.formInSite(context.WithoutCancel(ctx), p, parts, m.GetRelease()); err != nil {
		return nil, fault.SiteRefused("cluster %s is not promoted yet; repeat the command: %v", p.only, err)
	}
	s.Process.Events.Add(eventlog.SitePromoted, p.only, "cluster %s is promoted in site %s%s", p.only, p.site.Name, guard.By(ctx))
	if err := s.awaitServing(ctx, p); err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_SITE_REFUSED, "cluster %s is promoted, but %v", p.only, err).Because(cause.PartlyPromoted)
	}
	return p.report, nil
}

// previewParts completes the plan of the first step, or refuses. It asks no server.
func (p *plan) previewParts(v *catalog.View, m *perdurepb.PromoteSiteRequest) error {
	p.view, p.next, p.only = v, v, v.WholeName(m.GetCluster())
	parts := v.Parts(p.only)
	if err := p.checkLost(parts); err != nil {
		return err
	}
	_, err := p.decideParts(parts, m.GetConfirmCluster() == "" || m.GetRelease())
	return err
}

// realmLives reports whether a leader of the realm soon confirms the view. This server may have just started.
func (s *Sites) realmLives(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for s.Realm.Halted() != "" || s.Realm.Confirm(ctx) != nil {
		if !process.Pause(ctx, realmnode.Retry) {
			return false
		}
	}
	return true
}

// checkLost returns an error unless the parts of a cluster have lost the other site, and this one can continue them.
func (p *plan) checkLost(parts []*catalog.ClusterView) error {
	other := p.view.Sites[1-p.site.Index].Name
	for _, c := range parts {
		_, there := repairplan.Lacking(c.In(other), func(svc *catalog.ServiceView) bool { _, ok := p.others[svc.ServerName]; return ok })
		elected := func(t testimony) bool { return t.elected(c.ID) }
		switch {
		case p.settled(c):
		case c.Unswitchable() != "":
			return errors.New(c.Unswitchable())
		case p.anyone(elected):
			return fmt.Errorf("cluster %s has a leader in site %s; see perdure status", c.Name, p.site.Name)
		case slices.ContainsFunc(slices.Collect(maps.Values(p.others)), elected):
			return fmt.Errorf("cluster %s is not lost: it has a leader in site %s; perdure site switch %s --cluster %s moves it without a loss",
				c.Name, other, p.site.Name, p.only)
		case there && !c.Switching:
			return fmt.Errorf("a majority of the servers of cluster %s in site %s answers; if they have lost their data, run perdure cluster force-quorum %s",
				c.Name, other, p.only)
		}
	}
	return nil
}

// decideParts makes the report, and returns the plans of the parts that are not active in the site yet, by id.
func (p *plan) decideParts(parts []*catalog.ClusterView, release bool) (map[uint64]promotion.Plan, error) {
	p.report = &perdurepb.PromoteSiteResponse{Realm: p.view.Realm.Name, Promotion: p.view.Promotions.Number(), Cluster: p.only}
	plans := map[uint64]promotion.Plan{}
	for _, c := range parts {
		if p.settled(c) {
			continue
		}
		decided, err := p.decideCluster(c, false)
		if err != nil {
			return nil, err
		}
		plans[c.ID] = decided
		for _, svc := range c.In(p.site.Name) {
			if _, ok := p.answers[svc.ServerName]; !ok && !slices.Contains(p.report.Missing, svc.ServerName) {
				p.report.Missing = append(p.report.Missing, svc.ServerName)
			}
		}
	}
	if p.report.Already = len(plans) == 0; release {
		return plans, nil
	}
	return plans, p.unreleased()
}

// formInSite takes the steps behind the first one.
func (s *Sites) formInSite(ctx context.Context, p *plan, parts []*catalog.ClusterView, release bool) error {
	s.Process.Logger.Warn("an operator promotes a cluster", "cluster", p.only, "site", p.site.Name, "release", release)
	turn := catalog.SwitchSite{Site: p.site.Name, Revision: p.view.Revision}
	for _, c := range parts {
		turn.Clusters = append(turn.Clusters, c.ID)
	}
	if err := s.record(ctx, catalog.Guarded(turn.Encode(), "", true)); err != nil { // publishers wait, so the edit lock does not count
		return err
	}
	p.view = s.Realm.View()
	parts, end := p.view.Parts(p.only), map[uint64]uint64{}
	for _, c := range parts {
		if c.Switching && c.Active == p.site.Name {
			end[c.ID] = c.Resizing
		} else if !p.settled(c) {
			return errors.New("another command has changed it meanwhile")
		}
	}
	var refusals error
	p.answers, refusals = s.askAll(ctx, p.view, slices.Collect(maps.Keys(p.answers)), survey{Logs: true, End: end})
	plans, err := p.decideParts(parts, release)
	if err != nil {
		return errors.Join(err, refusals)
	}
	var released catalog.Release
	for _, c := range parts {
		decided, ok := plans[c.ID]
		if !ok {
			continue
		}
		var missing []uint64
		for _, svc := range c.Present() {
			if _, ended := p.answers[svc.ServerName]; !ended {
				missing = append(missing, svc.ReplicaID)
			}
		}
		if err := s.Repair.FormInSite(ctx, c, decided, missing); err != nil {
			return err
		}
		if c.Standby == realm.StandbySync {
			released.Clusters = append(released.Clusters, catalog.Released{Cluster: c.ID, Count: c.Releases + 1})
		}
	}
	p.report.Promoted = true
	return s.record(ctx, released.Encode())
}

// record submits a command to the realm, and returns when the view has it.
func (s *Sites) record(ctx context.Context, command []byte) error {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	result, err := s.Realm.Submit(ctx, command, true)
	if err != nil {
		return err
	}
	if result.Code != catalog.OK {
		return errors.New(result.Detail)
	}
	return s.Realm.Confirm(ctx)
}

// endStandbys ends the replicas here of clusters that switch to this site. switches has the revisions, by cluster.
func (s *Sites) endStandbys(ctx context.Context, switches map[uint64]uint64) error {
	if err := s.Realm.Confirm(ctx); err != nil {
		return err
	}
	v := s.Realm.View()
	if err := s.Realm.SaveView(); err != nil { // after a restart, only the view keeps new replicas away
		return err
	}
	for id, revision := range switches {
		c := v.ClusterByID(id)
		if c == nil || !c.Switching || c.Resizing != revision {
			return fmt.Errorf("server %s knows another change of cluster %d", s.Process.Name, id)
		}
		for _, svc := range c.Services {
			if svc.ServerName != s.Process.Name {
				continue
			}
			if err := s.Repair.EndStandby(ctx, c, svc.ReplicaID); err != nil {
				return err
			}
		}
	}
	return nil
}
