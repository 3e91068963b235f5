package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/standby"
)

// promoteTimeout is how long a promotion waits for a server, which waits until the clusters serve.
const promoteTimeout = 2 * time.Minute

// SiteSwitch is the result of SwitchSite.
type SiteSwitch struct {
	Revision uint64   `json:"revision"`
	Clusters []string `json:"clusters"`       // none if the site was active already
	Core     []string `json:"core,omitempty"` // the new core servers, if they move
	// Warnings say what the switch still lacks. It has ended if there are none.
	Warnings []string `json:"warnings,omitempty"`
}

// SwitchSite makes a site the active one of a cluster. An empty cluster stands for all clusters with sites, and for the
// core servers. A switch needs both sites, and loses nothing: clients see a change of leader. SwitchSite returns when
// the votes have moved. If ctx ends before that, the switch continues. It may be called again.
func (a *Client) SwitchSite(ctx context.Context, site, cluster string, opts ...client.EditOption) (*SiteSwitch, error) {
	edit := editOf(opts)
	r, err := route.Ask(ctx, a.router, "switch site", route.Repeats,
		route.RPC(perdurepb.AdminClient.SwitchSite, &perdurepb.SwitchSiteRequest{Site: site, Cluster: cluster, Owner: edit.Owner, IgnoreLock: edit.IgnoreLock}))
	if err != nil {
		return nil, err
	}
	return &SiteSwitch{Revision: r.Revision, Clusters: append([]string{}, r.Clusters...), Core: r.Core, Warnings: r.Warnings}, nil
}

// Promotion says what PromoteSite did, or would do.
type Promotion struct {
	Realm    string `json:"realm"`
	Number   uint64 `json:"promotion"`
	Promoted bool   `json:"promoted"`
	// Cluster is set if only that cluster is promoted. Such a promotion has no number of its own.
	Cluster string `json:"cluster,omitempty"`
	// Already says that the site is active everywhere, so that nothing is left to do.
	Already  bool              `json:"already"`
	Clusters []PromotedCluster `json:"clusters"`
	Missing  []string          `json:"missing,omitempty"` // servers of the site that take no part
	Warnings []string          `json:"warnings,omitempty"`
}

// PromotedCluster says with what a cluster, or one of its storage classes, continues after a promotion.
type PromotedCluster struct {
	Cluster string `json:"cluster"`
	// Continues says that it is active in the site, and stays as it is. Otherwise it takes the log of the service
	// Source, up to the entry LastIndex of the time LastEntry. Source is empty if no service has data.
	Continues bool      `json:"continues"`
	Source    string    `json:"source,omitempty"`
	Server    string    `json:"server,omitempty"`
	LastIndex uint64    `json:"last_index,omitempty"`
	LastEntry time.Time `json:"last_entry,omitzero"`
	// Lossless is true if the promoted cluster has every confirmed message. UnlessReleasedAfter, if set, is when this site
	// last heard the other one. Lossless then holds only if no operator has run site release since.
	Lossless            bool      `json:"lossless"`
	UnlessReleasedAfter time.Time `json:"unless_released_after,omitzero"`
	Sync                bool      `json:"sync"`
	// File is set if Source has no log. The cluster then begins with this older state from the state directory of Server.
	File string `json:"file,omitempty"`
	// Loses says in words what the cluster loses, and Doubt why it is not lossless.
	Loses string `json:"loses"`
	Doubt string `json:"doubt,omitempty"`
	// NeedsRelease says why the promotion needs a release: it may lose confirmed messages in spite of standby: sync, or no log is left.
	NeedsRelease string `json:"needs_release,omitempty"`
}

// PlanPromotion returns what PromoteSite would do, and changes nothing. Its first warnings name the leaders in the other
// site that this client reaches.
func (a *Client) PlanPromotion(ctx context.Context, site string) (*Promotion, error) {
	return a.PlanClusterPromotion(ctx, site, "")
}

// PlanClusterPromotion is PlanPromotion for PromoteCluster. An empty cluster stands for the whole site.
func (a *Client) PlanClusterPromotion(ctx context.Context, site, cluster string) (*Promotion, error) {
	return a.promote(ctx, "plan promotion", route.Reads, &perdurepb.PromoteSiteRequest{Site: site, Cluster: cluster})
}

// PromoteCluster is PromoteSite for one cluster whose servers in the active site are lost, while the realm has a leader.
// The realm and the other clusters stay where they are. An empty cluster stands for the whole site.
func (a *Client) PromoteCluster(ctx context.Context, site, cluster, realm string, release bool) (*Promotion, error) {
	if cluster == "" || realm == "" {
		return a.PromoteSite(ctx, site, realm, release)
	}
	return a.promote(ctx, "promote cluster", route.Promotes, &perdurepb.PromoteSiteRequest{Site: site, Cluster: cluster, ConfirmCluster: realm, Release: release})
}

// PromoteSite makes a site the active one of all its clusters without the other site, which stops at its next contact.
// Confirmed messages that only the other site has are lost. The caller consents with the name of the realm. If a cluster
// has [PromotedCluster.NeedsRelease], release must be true. PromoteSite returns when the clusters serve. It refuses with
// ErrSiteRefused while a leader in the other site answers. A second call finishes an interrupted promotion.
func (a *Client) PromoteSite(ctx context.Context, site, realm string, release bool) (*Promotion, error) {
	if realm == "" {
		return nil, clienterr.Refusal(client.ErrInvalidArgument, nil, "a promotion needs the name of the realm")
	}
	return a.promote(ctx, "promote site", route.Promotes, &perdurepb.PromoteSiteRequest{Site: site, Confirm: realm, Release: release})
}

func (a *Client) promote(ctx context.Context, what string, does route.Effect, request *perdurepb.PromoteSiteRequest) (*Promotion, error) {
	var across map[string]*client.Status
	var looking sync.WaitGroup
	looking.Go(func() { across = a.StatusAcross(ctx, a.router.Known()) })
	a.router.PreferAnswering(ctx)
	r, err := route.Ask(ctx, a.router, what, does, route.RPC(perdurepb.AdminClient.PromoteSite, request).Within(promoteTimeout))
	if looking.Wait(); err != nil {
		return nil, err
	}
	p := &Promotion{Realm: r.Realm, Number: r.Promotion, Promoted: r.Promoted, Already: r.Already, Clusters: []PromotedCluster{}, Missing: r.Missing, Warnings: r.Warnings}
	p.Cluster = r.Cluster
	for _, c := range r.Clusters {
		doubtAcross(across, request.Site, r.Realm, c)
		p.Clusters = append(p.Clusters, PromotedCluster{
			Cluster: c.Cluster, Continues: c.Continues, Source: c.Source, Server: c.Server, LastIndex: c.LastIndex, LastEntry: clienterr.EntryTime(c.LastEntry),
			Lossless: c.Lossless, Sync: c.Sync, NeedsRelease: c.NeedsRelease, File: c.File, Loses: c.Loses, Doubt: c.Doubt,
			UnlessReleasedAfter: clienterr.EntryTime(c.UnlessReleasedAfter),
		})
	}
	p.Warnings = append(stillLeading(across, request.Site, p), p.Warnings...)
	if p.Promoted {
		a.router.Survey(ctx) // so that the next call avoids the old site
	}
	return p, nil
}

// SiteRelease is the result of ReleaseSite.
type SiteRelease struct {
	Clusters []string `json:"clusters"`
	Warnings []string `json:"warnings,omitempty"`
	// Unfinished has the clusters that have not heard of the release yet.
	Unfinished []string `json:"unfinished,omitempty"`
}

// ReleaseSite lets a cluster with standby: sync confirm messages without its standby site, until that has caught up. An
// empty cluster stands for all that stand by in the site. If the site is promoted meanwhile, both sites confirm messages.
func (a *Client) ReleaseSite(ctx context.Context, site, cluster string) (*SiteRelease, error) {
	a.router.PreferAnswering(ctx)
	r, err := route.Ask(ctx, a.router, "release site", route.Repeats,
		route.RPC(perdurepb.AdminClient.ReleaseSite, &perdurepb.ReleaseSiteRequest{Site: site, Cluster: cluster}))
	if err != nil {
		return nil, err
	}
	return &SiteRelease{Clusters: append([]string{}, r.Clusters...), Warnings: r.Warnings, Unfinished: r.Unfinished}, nil
}

// stillLeading warns of the servers outside a site that take messages for the clusters of its promotion.
func stillLeading(answers map[string]*client.Status, site string, plan *Promotion) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		s := answers[name]
		led := slices.DeleteFunc(s.TakesMessages(), func(name string) bool {
			return !slices.ContainsFunc(plan.Clusters, func(c PromotedCluster) bool { return c.Cluster == name })
		})
		if s.Realm == plan.Realm && s.Site() != site && len(led) > 0 {
			warnings = append(warnings, fmt.Sprintf("site %s is only cut off: its server %s answers this machine, and confirms messages for cluster %s; "+
				"stop it before the promotion, or keep clients away from it", s.Site(), name, strings.Join(led, ", ")))
		}
	}
	return warnings
}

// doubtAcross corrects the plan of a cluster if its leader in the other site says that it confirms without the promoted one.
func doubtAcross(answers map[string]*client.Status, site, realm string, plan *perdurepb.PromotedCluster) {
	for _, s := range answers {
		exposed := func(c client.ClusterStatus) bool {
			return c.Name == plan.Cluster && c.Sites != nil && c.Sites.Leader == s.Server && c.Sites.Released
		}
		if s.Realm == realm && s.Site() != site && !plan.Continues && plan.NeedsRelease == "" && slices.ContainsFunc(s.Clusters, exposed) {
			plan.Lossless, plan.UnlessReleasedAfter = false, 0
			plan.Doubt = fmt.Sprintf("site %s has released this site, and confirms messages without it", s.Site())
			standby.JudgePlan(plan)
		}
	}
}
