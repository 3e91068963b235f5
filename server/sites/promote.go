package sites

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/datadir"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/guard"
	"github.com/perdure/perdure/server/process"
	"github.com/perdure/perdure/server/realmnode"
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
	p, others, err := s.preview(ctx, v, site, m)
	if err != nil {
		return nil, fault.SiteRefused("nothing was changed: %v", err)
	}
	if m.GetConfirm() == "" {
		return p.report, nil
	}
	if !p.report.GetAlready() {
		// A client that gives up must not leave the site with stopped replicas.
		if p, err = s.promote(context.WithoutCancel(ctx), p, m.GetRelease()); err != nil {
			return nil, fault.SiteRefused("site %s is not promoted yet, and its servers may have stopped their replicas; repeat the command: %v", site.Name, err)
		}
	}
	if err := s.awaitServing(ctx, p, len(others) > 0); err != nil {
		return nil, fault.SiteRefused("site %s is promoted, but %v", site.Name, err)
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
	switch {
	case site == nil:
		return nil, nil, fault.NoSuchSite(m.GetSite(), v.SiteNames())
	case m.GetConfirm() != "" && m.GetConfirm() != v.Realm.Name:
		return nil, nil, fault.SiteRefused("nothing was changed: this realm is %s, not %.64q", v.Realm.Name, m.GetConfirm())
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

// preview is the first step. It also returns the answers of the other site.
func (s *Sites) preview(ctx context.Context, v *catalog.View, site *catalog.SiteView, m *perdurepb.PromoteSiteRequest) (p *plan, others map[string]testimony, err error) {
	var asking sync.WaitGroup
	asking.Go(func() { others, _ = s.askAll(ctx, v, v.Sites[1-site.Index].Servers, survey{}) })
	answers, _ := s.askAll(ctx, v, site.Servers, survey{Logs: true}) // the plan names the servers that take no part
	asking.Wait()
	if p, err = newPlan(site, answers); err != nil {
		return nil, nil, err
	}
	var heard catalog.Promotions
	for _, t := range slices.AppendSeq(slices.Collect(maps.Values(answers)), maps.Values(others)) {
		heard = heard.Join(t.Heard)
	}
	unchanged := heard == p.view.Promotions && p.allSettled()
	if unchanged && p.view.KeepsRealm(p.site) && p.anyone(func(t testimony) bool { return t.LeadsRealm }) {
		p.next, p.report = p.view, &perdurepb.PromoteSiteResponse{Realm: p.view.Realm.Name, Promotion: heard.Number(), Already: true, Missing: p.missing()}
		return p, others, nil
	}
	onlyWaits := unchanged && p.anyone(func(t testimony) bool { return t.Waits })
	for _, name := range slices.Sorted(maps.Keys(others)) {
		// A leader that has not heard of a pledge yet is about to stop.
		if t := others[name]; (t.LeadsRealm || len(t.Leads) > 0) && t.Has == heard && !onlyWaits {
			return nil, nil, fmt.Errorf("site %s is not lost: its server %s answers, and leads; perdure site switch %s moves the work without a loss", v.Sites[1-site.Index].Name, name, site.Name)
		}
	}
	if err := p.decide(p.view.NextPromotion(heard, site.Index, p.forgetful()), m.GetRelease()); err != nil {
		return nil, nil, err
	}
	if m.GetConfirm() != "" && !m.GetRelease() {
		err = p.unreleased()
	}
	return p, others, err
}

// promote takes the other steps, and returns the plan that it has carried out.
func (s *Sites) promote(ctx context.Context, preview *plan, release bool) (*plan, error) {
	pledge := datadir.Pledge{Promotions: preview.next.Promotions, Promoter: process.Random64()}
	s.Process.Logger.Warn("an operator promotes a site", "site", preview.site.Name, "promotion", pledge.Promotions.Number(), "release", release)
	answers, refusals := s.askAll(ctx, preview.view, slices.Collect(maps.Keys(preview.answers)), survey{Logs: true, Pledge: &pledge})
	p, err := newPlan(preview.site, answers)
	if err == nil {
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

// awaitServing waits until the realm and all clusters with sites have leaders in the promoted site. met says that
// the other site has answered.
func (s *Sites) awaitServing(ctx context.Context, p *plan, met bool) error {
	for {
		if !p.next.Promotions.Covers(s.Realm.Heard()) {
			return fmt.Errorf("server %s has heard of another promotion meanwhile; see perdure status, and repeat the command if this site is to continue", s.Process.Name)
		}
		why, final := s.lacks(ctx, p, met)
		if why == "" {
			return nil
		}
		if final || !process.Pause(ctx, realmnode.Retry) {
			return errors.New(why)
		}
	}
}

// lacks returns what does not serve yet, or "". final says that an operator must act.
func (s *Sites) lacks(ctx context.Context, p *plan, met bool) (why string, final bool) {
	const advice = "; see perdure status, and repeat the command if that lasts"
	v := s.Realm.View()
	answers, _ := s.askAll(ctx, v, slices.Collect(maps.Keys(p.answers)), survey{})
	var serving, held []uint64
	leader := false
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
		case !met && slices.Contains(held, c.ID):
			return fmt.Sprintf("cluster %s has standby: sync, and confirms nothing without site %s; run perdure site release %[2]s", c.Name, c.StandbySite), true
		case c.Beginning != nil || !slices.Contains(serving, c.ID):
			why = "cluster " + c.Name + " does not serve yet" + advice
		}
	}
	return why, false
}
