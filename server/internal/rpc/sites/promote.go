package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/server/repairplan"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// A promotion needs no leader. The server that an operator asks takes four steps:
//
//  1. It makes a plan from what the servers say while they run. All usual refusals come here, and change nothing.
//  2. The servers of the site pledge, and stop their replicas. From now on the other site stops when it hears of that.
//  3. It makes the plan again, from the stopped logs.
//  4. It begins a new realm group with the result. The reconcilers do the rest.
//
// After an interruption, the next promotion begins with step 1 and a greater number.

// PromoteSite implements perdurepb.AdminServer.
func (s *Sites) PromoteSite(ctx context.Context, m *perdurepb.PromoteSiteRequest) (*perdurepb.PromoteSiteResponse, error) {
	v, site, err := s.ownSite(m)
	if err != nil {
		return nil, err
	}
	ctx, cancel := process.BeforeDeadline(ctx)
	defer cancel()
	if m.GetCluster() != "" {
		return s.promoteCluster(ctx, m)
	}
	p, err := s.preview(ctx, v, site, m)
	if err != nil {
		return nil, fault.SiteRefused("nothing was changed: %v", err)
	}
	if p.report.GetAlready() {
		return s.already(ctx, p)
	}
	if m.GetConfirm() == "" {
		return p.report, nil
	}
	// A client that gives up must not leave the site with stopped replicas.
	if p, err = s.promote(context.WithoutCancel(ctx), p, m.GetRelease()); err != nil {
		return nil, fault.SiteRefused("site %s is not promoted yet, and its servers may have stopped their replicas; repeat the command: %v", site.Name, err)
	}
	if err := s.awaitServing(ctx, p); err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_SITE_REFUSED, "site %s is promoted, but %v", site.Name, err).Because(cause.PartlyPromoted)
	}
	return p.report, nil
}

// alreadyTimeout is how long a repeated promotion waits for its clusters. It covers an election.
const alreadyTimeout = 10 * time.Second

// already answers a request that has nothing to change. It succeeds only if the clusters serve.
func (s *Sites) already(ctx context.Context, p *plan) (*perdurepb.PromoteSiteResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, alreadyTimeout)
	defer cancel()
	if err := s.awaitServing(ctx, p); err != nil {
		return nil, fault.SiteRefused("site %s is active already, but %v", p.site.Name, err)
	}
	return p.report, nil
}

// ownSite checks a request, and returns the site if this server is in it.
func (s *Sites) ownSite(m *perdurepb.PromoteSiteRequest) (*catalog.View, *catalog.SiteView, error) {
	if err := s.Realm.Forming(); err != nil {
		return nil, nil, err
	}
	v := s.Realm.View()
	site := v.SiteNamed(m.GetSite())
	confirm := cmp.Or(m.GetConfirm(), m.GetConfirmCluster())
	switch {
	case site == nil:
		return nil, nil, fault.NoSuchSite(m.GetSite(), v.SiteNames())
	case m.GetCluster() != "" && m.GetConfirm() != "", m.GetCluster() == "" && m.GetConfirmCluster() != "":
		return nil, nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the promotion of one cluster takes confirm_cluster, and that of a site takes confirm")
	case confirm != "" && confirm != v.Realm.Name:
		return nil, nil, fault.SiteRefused("nothing was changed: this realm is %s, not %.64q", v.Realm.Name, confirm)
	case slices.Contains(site.Servers, s.Process.Name):
		return v, site, nil
	}
	f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s is not in site %s; ask one of %s", s.Process.Name, site.Name, strings.Join(site.Servers, ", "))
	down := s.Peers.Down()
	for _, name := range site.Servers {
		if srv, ok := v.Server(name); ok && srv.Client != "" && (f.Leader == nil || !down[srv.ID]) {
			f.Leader = &perdurepb.Leader{Server: srv.Name, Address: srv.Client}
		}
	}
	return nil, nil, f
}

// survey asks the running servers of both sites, and begins a plan.
func (s *Sites) survey(ctx context.Context, v *catalog.View, site *catalog.SiteView) (*plan, error) {
	var asking sync.WaitGroup
	var others map[string]testimony
	asking.Go(func() { others, _ = s.askAll(ctx, v, v.Sites[1-site.Index].Servers, survey{}) })
	answers, _ := s.askAll(ctx, v, site.Servers, survey{Logs: true}) // the plan names the servers that take no part
	asking.Wait()
	p, err := newPlan(site, answers)
	if err == nil {
		p.others = others
	}
	return p, err
}

// preview is the first step.
func (s *Sites) preview(ctx context.Context, v *catalog.View, site *catalog.SiteView, m *perdurepb.PromoteSiteRequest) (*plan, error) {
	p, err := s.survey(ctx, v, site)
	if err != nil {
		return nil, err
	}
	return p.preview(v, site, m)
}

// preview completes the plan of the first step, or refuses. It asks no server.
func (p *plan) preview(v *catalog.View, site *catalog.SiteView, m *perdurepb.PromoteSiteRequest) (_ *plan, err error) {
	var heard catalog.Promotions
	for _, t := range slices.AppendSeq(slices.Collect(maps.Values(p.answers)), maps.Values(p.others)) {
		heard = heard.Join(t.Heard)
	}
	unchanged := heard == p.view.Promotions && p.allSettled()
	stranded := slices.ContainsFunc(slices.Collect(withSites(p.view)), p.stranded)
	if unchanged && !stranded && p.view.KeepsRealm(p.site) && p.anyone(func(t testimony) bool { return t.LeadsRealm }) {
		p.next, p.report = p.view, &perdurepb.PromoteSiteResponse{Realm: p.view.Realm.Name, Promotion: heard.Number(), Already: true, Missing: p.missing()}
		return p, nil
	}
	onlyWaits := unchanged && p.anyone(func(t testimony) bool { return t.Waits })
	for _, name := range slices.Sorted(maps.Keys(p.others)) {
		// A leader that has not heard of a pledge yet is about to stop.
		if t := p.others[name]; (t.LeadsRealm || len(t.Leads) > 0) && t.Has == heard && !onlyWaits {
			return nil, fmt.Errorf("site %s is not lost: its server %s answers, and leads; %s", v.Sites[1-site.Index].Name, name, p.instead())
		}
	}
	if err := p.decide(p.view.NextPromotion(heard, site.Index, p.forgetful()), m.GetRelease()); err != nil {
		return nil, err
	}
	if m.GetConfirm() != "" && !m.GetRelease() {
		err = p.unreleased()
	}
	return p, err
}

// instead names the command that helps while a part of the other site works.
func (p *plan) instead() string {
	for c := range withSites(p.view) {
		_, there := repairplan.Lacking(c.Services, func(svc *catalog.ServiceView) bool { _, ok := p.others[svc.ServerName]; return ok })
		if c.Active != p.site.Name && !there || c.Active == p.site.Name && c.Switching && !p.standbysAnswer(c) {
			return fmt.Sprintf("if the servers of cluster %s there are lost, run perdure site promote %s --cluster %[1]s", c.Defined(), p.site.Name)
		}
		if p.settled(c) && p.stranded(c) {
			return fmt.Sprintf("start the servers of cluster %s there, empty if their disks are lost, and run perdure cluster force-quorum %[1]s", c.Defined())
		}
	}
	return "perdure site switch " + p.site.Name + " moves the work without a loss"
}

// promote takes the other steps, and returns the plan that it has carried out.
func (s *Sites) promote(ctx context.Context, preview *plan, release bool) (*plan, error) {
	pledge := datadir.Pledge{Promotions: preview.next.Promotions, Promoter: process.Random64()}
	s.Process.Logger.Warn("an operator promotes a site", "site", preview.site.Name, "promotion", pledge.Promotions.Number(), "release", release)
	answers, refusals := s.askAll(ctx, preview.view, slices.Collect(maps.Keys(preview.answers)), survey{Logs: true, Pledge: &pledge})
	p, err := newPlan(preview.site, answers)
	if err == nil {
		p.others = preview.others
		err = p.decide(pledge.Promotions, release)
	}
	if err == nil && !release {
		err = p.unreleased()
	}
	if err != nil && refusals != nil {
		return nil, refusals
	} else if err != nil {
		return nil, err
	}
	var epoch uint16
	for _, t := range answers {
		epoch = max(epoch, t.Epoch)
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	if err := s.Realm.Install(ctx, pledge, p.next, p.pages, epoch, slices.Collect(maps.Keys(answers))); err != nil {
		return nil, err
	}
	p.report.Promoted = true
	s.Process.Events.Add(eventlog.SitePromoted, "", "site %s is promoted (promotion %d)%s", p.site.Name, pledge.Promotions.Number(), guard.By(ctx))
	return p, nil
}

// awaitServing waits until the realm and all clusters with sites have leaders in the promoted site.
func (s *Sites) awaitServing(ctx context.Context, p *plan) error {
	for {
		if !p.next.Promotions.Covers(s.Realm.Heard()) {
			return fmt.Errorf("server %s has heard of another promotion meanwhile; see perdure status, and repeat the command if this site is to continue", s.Process.Name)
		}
		why, final := s.lacks(ctx, p)
		if why == "" {
			return nil
		}
		if final || !process.Pause(ctx, realmnode.Retry) {
			return errors.New(why)
		}
	}
}

// lacks returns what does not serve yet, or "". final says that an operator must act.
func (s *Sites) lacks(ctx context.Context, p *plan) (why string, final bool) {
	const advice = "; see perdure status, and repeat the command if that lasts"
	v := s.Realm.View()
	answers, _ := s.askAll(ctx, v, slices.Collect(maps.Keys(p.answers)), survey{})
	var serving, held []uint64
	leader := p.only != "" // it may be in the other site
	for _, t := range answers {
		if t.Has == p.next.Promotions {
			leader, serving, held = leader || t.LeadsRealm, append(serving, t.Serves...), append(held, t.Held...)
		}
	}
	if !leader || v.Promotions != p.next.Promotions {
		return "the realm has no leader yet" + advice, false
	}
	for c := range withSites(v) {
		switch {
		case p.only != "" && c.Defined() != p.only:
		case slices.Contains(held, c.ID):
			why = fmt.Sprintf("cluster %s has standby: sync, and confirms nothing without site %s; run perdure site release %[2]s", c.Name, c.StandbySite)
			if !p.standbysAnswer(c) && (p.only == "" || p.report.GetAlready()) { // the promotion of one cluster has just released it
				return why, true
			}
		case c.Beginning != nil || c.StateHash != "" || !slices.Contains(serving, c.ID):
			why = "cluster " + c.Name + " does not serve yet" + advice
		}
	}
	return why, false
}
