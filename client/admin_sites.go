package client

import (
	"context"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const (
	// sitesTimeout is how long Sites waits for a server, which asks all others.
	sitesTimeout = 4 * time.Second
	// promoteTimeout is how long a promotion waits for a server, which waits until the clusters serve.
	promoteTimeout = 2 * time.Minute
)

// Sites describes the sites of a realm, and the clusters that have a standby site.
type Sites struct {
	Realm  string `json:"realm"`
	Server string `json:"server"` // the server that answered
	// Promotion is the number of the newest promotion, or 0.
	Promotion uint64         `json:"promotion"`
	Sites     []Site         `json:"sites"` // none or two
	Clusters  []ClusterSites `json:"clusters"`
	// Conflict says what an operator must do, if both sites were promoted.
	Conflict string   `json:"conflict,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Site is one of the two sites of a realm.
type Site struct {
	Name    string       `json:"name"`
	Servers []SiteServer `json:"servers"`
	// Promotion is the number of the newest promotion of this site, or 0.
	Promotion uint64 `json:"promotion"`
	// KeepsRealm says that its core servers keep the realm definition now.
	KeepsRealm bool `json:"keeps_realm"`
	// GetsRealm says that they are to keep it, and that the realm still needs its former core servers.
	GetsRealm bool `json:"gets_realm,omitempty"`
}

// SiteServer is a server of a site.
type SiteServer struct {
	Name    string `json:"name"`
	Core    bool   `json:"core"` // while its site keeps the realm
	Answers bool   `json:"answers"`
	Client  string `json:"client"`
	Problem string `json:"problem,omitempty"` // why it runs no replicas
}

// ClusterSites describes the sites of a cluster, or of one of its storage classes.
type ClusterSites struct {
	Cluster    string `json:"cluster"`
	PartOf     string `json:"part_of,omitempty"` // as in ClusterStatus
	Active     string `json:"active"`
	Standby    string `json:"standby"`
	Sync       bool   `json:"sync"`                // the definition has standby: sync
	Switching  bool   `json:"switching,omitempty"` // the votes still move to the active site
	Beginning  bool   `json:"beginning,omitempty"` // a promotion is not finished
	StandbyLog uint64 `json:"standby_log"`
	Standbys   int    `json:"standbys"` // services in the standby site
	// LastEntry is the time of the last change that the standby site has. It is zero if that is not known.
	LastEntry time.Time `json:"last_entry,omitzero"`
	// State and Loses are the verdict on all other fields. State is one of waiting, promoting, switching, no leader,
	// copying, async, protected, released and unprotected. Loses says in words what a promotion would lose now.
	State string `json:"state"`
	Loses string `json:"loses"`

	// Leader is the server that has reported all that follows. It is empty if no leader answered.
	Leader string `json:"leader"`
	// Protected says that the cluster confirms only what the standby site has.
	Protected bool `json:"protected"`
	// Released says that it has standby: sync, and confirms without the standby site until that has caught up.
	Released bool `json:"released"`
	// Waiting says that it confirms nothing, because it needs the standby site.
	Waiting    bool `json:"waiting"`
	StandbysUp int  `json:"standbys_up"`
	// Copying says that the standby site needs a whole new copy, or is getting one.
	Copying bool `json:"copying,omitempty"`
	// The lag is what a majority of the standby services lacks. A large one is an upper bound, unless LagEstimated is set.
	LagEstimated bool          `json:"lag_estimated,omitempty"`
	LagEntries   uint64        `json:"lag_entries"`
	LagMessages  uint64        `json:"lag_messages"`
	LagBytes     uint64        `json:"lag_bytes"`
	Lag          time.Duration `json:"lag"` // the age of the oldest of these entries
}

// Sites describes the sites. Any server answers, also in a standby site whose other site is gone.
func (a *Admin) Sites(ctx context.Context) (*Sites, error) {
	a.c.router.preferAnswering(ctx)
	r, err := ask(ctx, a.c.router, "list sites", reads, rpc(perdurepb.AdminClient.ListSites, &perdurepb.ListSitesRequest{}).within(sitesTimeout))
	if err != nil {
		return nil, err
	}
	all := &Sites{Realm: r.Realm, Server: r.Server, Promotion: r.Promotion, Sites: []Site{}, Clusters: []ClusterSites{}, Conflict: r.Conflict, Warnings: r.Warnings}
	for _, p := range r.Sites {
		site := Site{Name: p.Name, Promotion: p.Promotion, KeepsRealm: p.KeepsRealm, GetsRealm: p.GetsRealm}
		for _, s := range p.Servers {
			site.Servers = append(site.Servers, SiteServer{Name: s.Name, Core: s.Core, Answers: s.Answers, Client: s.Client, Problem: s.Problem})
		}
		all.Sites = append(all.Sites, site)
	}
	for _, p := range r.Clusters {
		all.Clusters = append(all.Clusters, *clusterSitesOf(p))
	}
	var unreached []string
	for _, site := range all.Sites {
		for _, s := range site.Servers {
			if !s.Answers && s.Client != "" && all.Promotion > 0 {
				unreached = append(unreached, s.Client)
			}
		}
	}
	all.Warnings = append(missedPromotion(a.lookAcross(ctx, unreached), all.Promotion), all.Warnings...)
	return all, nil
}

func clusterSitesOf(p *perdurepb.ClusterSites) *ClusterSites {
	if p == nil {
		return nil
	}
	return &ClusterSites{
		State: p.State, Loses: p.Loses, Copying: p.Copying, LagEstimated: p.LagEstimated,
		Cluster: p.Cluster, PartOf: p.PartOf, Active: p.Active, Standby: p.Standby, Sync: p.Sync, Switching: p.Switching, Beginning: p.Beginning,
		StandbyLog: p.StandbyLog, Standbys: int(p.Standbys), LastEntry: entryTime(p.LastEntry),
		Leader: p.Leader, Protected: p.Protected, Released: p.Released, Waiting: p.Waiting, StandbysUp: int(p.StandbysUp),
		LagEntries: p.LagEntries, LagMessages: p.LagMessages, LagBytes: p.LagBytes, Lag: time.Duration(p.LagMs) * time.Millisecond,
	}
}

func entryTime(stamp int64) time.Time {
	if stamp == 0 {
		return time.Time{}
	}
	return time.Unix(0, stamp).UTC()
}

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
func (a *Admin) SwitchSite(ctx context.Context, site, cluster string, opts ...EditOption) (*SiteSwitch, error) {
	var edit perdurepb.ChangeCoreServersRequest
	for _, o := range opts {
		o.changeCore(&edit)
	}
	r, err := ask(ctx, a.c.router, "switch site", repeats,
		rpc(perdurepb.AdminClient.SwitchSite, &perdurepb.SwitchSiteRequest{Site: site, Cluster: cluster, Owner: edit.GetOwner(), IgnoreLock: edit.GetIgnoreLock()}))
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
func (a *Admin) PlanPromotion(ctx context.Context, site string) (*Promotion, error) {
	return a.PlanClusterPromotion(ctx, site, "")
}

// PlanClusterPromotion is PlanPromotion for PromoteCluster. An empty cluster stands for the whole site.
func (a *Admin) PlanClusterPromotion(ctx context.Context, site, cluster string) (*Promotion, error) {
	return a.promote(ctx, "plan promotion", reads, &perdurepb.PromoteSiteRequest{Site: site, Cluster: cluster})
}

// PromoteCluster is PromoteSite for one cluster whose servers in the active site are lost, while the realm has a leader.
// The realm and the other clusters stay where they are. An empty cluster stands for the whole site.
func (a *Admin) PromoteCluster(ctx context.Context, site, cluster, realm string, release bool) (*Promotion, error) {
	if cluster == "" || realm == "" {
		return a.PromoteSite(ctx, site, realm, release)
	}
	return a.promote(ctx, "promote cluster", promotes, &perdurepb.PromoteSiteRequest{Site: site, Cluster: cluster, ConfirmCluster: realm, Release: release})
}

// PromoteSite makes a site the active one of all its clusters without the other site, which stops at its next contact.
// Confirmed messages that only the other site has are lost. The caller consents with the name of the realm. If a cluster
// has [PromotedCluster.NeedsRelease], release must be true. PromoteSite returns when the clusters serve. It refuses with
// ErrSiteRefused while a leader in the other site answers. A second call finishes an interrupted promotion.
func (a *Admin) PromoteSite(ctx context.Context, site, realm string, release bool) (*Promotion, error) {
	if realm == "" {
		return nil, refusal(ErrInvalidArgument, nil, "a promotion needs the name of the realm")
	}
	return a.promote(ctx, "promote site", promotes, &perdurepb.PromoteSiteRequest{Site: site, Confirm: realm, Release: release})
}

func (a *Admin) promote(ctx context.Context, what string, does effect, request *perdurepb.PromoteSiteRequest) (*Promotion, error) {
	var across map[string]*Status
	var looking sync.WaitGroup
	looking.Go(func() { across = a.lookAcross(ctx, a.c.router.known()) })
	a.c.router.preferAnswering(ctx)
	r, err := ask(ctx, a.c.router, what, does, rpc(perdurepb.AdminClient.PromoteSite, request).within(promoteTimeout))
	if looking.Wait(); err != nil {
		return nil, err
	}
	p := &Promotion{Realm: r.Realm, Number: r.Promotion, Promoted: r.Promoted, Already: r.Already, Clusters: []PromotedCluster{}, Missing: r.Missing, Warnings: r.Warnings}
	p.Cluster = r.Cluster
	for _, c := range r.Clusters {
		doubtAcross(across, request.Site, r.Realm, c)
		p.Clusters = append(p.Clusters, PromotedCluster{
			Cluster: c.Cluster, Continues: c.Continues, Source: c.Source, Server: c.Server, LastIndex: c.LastIndex, LastEntry: entryTime(c.LastEntry),
			Lossless: c.Lossless, Sync: c.Sync, NeedsRelease: c.NeedsRelease, File: c.File, Loses: c.Loses, Doubt: c.Doubt,
			UnlessReleasedAfter: entryTime(c.UnlessReleasedAfter),
		})
	}
	p.Warnings = append(stillLeading(across, request.Site, p), p.Warnings...)
	if p.Promoted {
		a.c.router.survey(ctx) // so that the next call avoids the old site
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
func (a *Admin) ReleaseSite(ctx context.Context, site, cluster string) (*SiteRelease, error) {
	a.c.router.preferAnswering(ctx)
	r, err := ask(ctx, a.c.router, "release site", repeats, rpc(perdurepb.AdminClient.ReleaseSite, &perdurepb.ReleaseSiteRequest{Site: site, Cluster: cluster}))
	if err != nil {
		return nil, err
	}
	return &SiteRelease{Clusters: append([]string{}, r.Clusters...), Warnings: r.Warnings, Unfinished: r.Unfinished}, nil
}
