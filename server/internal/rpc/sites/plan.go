package sites

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/server/repairplan"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/internal/standby"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// plan is what a promotion does, according to the servers of its site.
type plan struct {
	site    *catalog.SiteView
	view    *catalog.View // the newest one that these servers have
	answers map[string]testimony
	others  map[string]testimony // of the other site, without logs
	only    string               // the cluster, if the promotion leaves the others and the realm alone

	next   *catalog.View
	pages  map[string][]byte
	report *perdurepb.PromoteSiteResponse
}

// newPlan finds the newest view among the answers of a site's servers. decide completes the plan.
func newPlan(site *catalog.SiteView, answers map[string]testimony) (*plan, error) {
	p := &plan{answers: answers}
	for name, t := range answers {
		v, err := catalog.DecodeView(t.View)
		if err != nil {
			return nil, fmt.Errorf("the definition of server %s: %w", name, err)
		}
		if p.view == nil || realmnode.Precedes(p.view, v, site.Index) {
			p.view = v
		}
	}
	if p.view == nil {
		return nil, fmt.Errorf("no server of site %s takes part", site.Name)
	}
	if p.site = p.view.SiteNamed(site.Name); p.site == nil || p.site.Index != site.Index {
		return nil, fmt.Errorf("revision %v of the definition has no site %s", usertext.Revision(p.view.Revision), site.Name)
	}
	return p, nil
}

// missing returns the servers of the site that have not answered.
func (p *plan) missing() []string {
	return slices.DeleteFunc(slices.Clone(p.site.Servers), func(name string) bool { _, ok := p.answers[name]; return ok })
}

// advice says how an operator gets more servers.
func (p *plan) advice() string {
	if len(p.missing()) == 0 {
		return "repeat the command"
	}
	return "start " + strings.Join(p.missing(), ", ") + ", with an empty data directory if the old one is lost"
}

// settled reports whether a cluster is active in the site, and stays so.
func (p *plan) settled(c *catalog.ClusterView) bool {
	return c.Active == p.site.Name && !c.Switching && c.Beginning == nil
}

// allSettled reports whether all clusters with sites are settled.
func (p *plan) allSettled() bool {
	for c := range withSites(p.view) {
		if !p.settled(c) {
			return false
		}
	}
	return true
}

// anyone reports whether ok is true for a server of the site.
func (p *plan) anyone(ok func(testimony) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.answers)), ok)
}

// core counts the core servers of the site that have answered, and those of them that have their data.
func (p *plan) core() (there, counted int) {
	for _, name := range p.site.Core {
		t, ok := p.answers[name]
		if !ok {
			continue
		}
		logs := slices.Concat(slices.Collect(maps.Values(t.Logs))...)
		if there++; len(logs) == 0 || slices.ContainsFunc(logs, func(l promotion.Log) bool { return l.Whole || l.Fenced || l.Remembers }) {
			counted++
		}
	}
	return there, counted
}

// forgetful reports whether so many servers have lost their data that the site may have forgotten a promotion.
func (p *plan) forgetful() bool {
	for c := range withSites(p.view) {
		if promotion.Forgetful(catalog.Seats(c.In(p.site.Name)), p.logs(c)) {
			return true
		}
	}
	_, counted := p.core()
	return 2*counted <= len(p.site.Core)
}

// checkCore returns an error unless enough core servers of the site have answered. One that has lost its
// data directory may have forgotten a pledge, so it counts only if all answer.
func (p *plan) checkCore() error {
	there, counted := p.core()
	if 2*counted <= len(p.site.Core) && there < len(p.site.Core) {
		return fmt.Errorf("only %d of the %d core servers of site %s answer with their data, and a majority is needed; %s", counted, len(p.site.Core), p.site.Name, p.advice())
	}
	return nil
}

// decide completes the plan for a pair of promotions. Its report says which clusters need a release.
func (p *plan) decide(promotions catalog.Promotions, release bool) (err error) {
	if err := p.checkCore(); err != nil {
		return err
	}
	other := p.view.Sites[1-p.site.Index]
	overrules := promotions[other.Index] > p.view.Promotions[other.Index]
	command := catalog.Promote{Site: p.site.Name, Promotions: promotions, Eras: map[uint64]catalog.Beginning{}, Release: release}
	p.report = &perdurepb.PromoteSiteResponse{Realm: p.view.Realm.Name, Promotion: promotions.Number(), Missing: p.missing()}
	if overrules {
		p.warn("site %s was promoted too; it stops, and what it has confirmed since then is set aside", other.Name)
	}
	for c := range withSites(p.view) {
		decided, err := p.decideCluster(c, overrules)
		if err != nil {
			return err
		}
		if !decided.Continues {
			command.Eras[c.ID] = beginning(decided, p.informed(c))
		}
		if p.settled(c) && !decided.Continues && p.standbysAnswer(c) {
			p.warn("cluster %s has lost data in site %s, and site %s may have more; see perdure site promote %[3]s --dry-run", c.Name, p.site.Name, other.Name)
		}
	}
	p.warnOfOthers(other)
	for _, l := range p.view.Links {
		if l.Paused {
			p.warn("link %s is paused, as far as site %s knows; if it has missed the resume, run perdure link resume %[1]s after the promotion", l.Name, p.site.Name)
		}
	}
	if p.view.Realm.Security != nil || len(p.view.Users) > 0 {
		p.warn("site %s continues with the users and permissions that it knows; if it was cut off, repeat the changes of that time, because a deleted user or an old password is valid again", p.site.Name)
	}
	p.next, p.pages, err = p.view.Promote(time.Now().UnixNano(), command)
	return err
}

// decideCluster plans one cluster, and adds it to the report.
func (p *plan) decideCluster(c *catalog.ClusterView, overrules bool) (promotion.Plan, error) {
	in := promotion.Cluster{
		Seats: catalog.Seats(c.In(p.site.Name)), Sync: c.Standby == realm.StandbySync, Settled: p.settled(c), Overrules: overrules,
		Lossless: c.Active == p.site.Name && c.Beginning != nil && c.Beginning.Lossless, Unheard: !p.otherSiteAnswers() || !p.standbysAnswer(c), Releases: c.Releases,
	}
	for _, t := range p.witnesses() {
		in.Releases = max(in.Releases, t.Releases[c.ID])
	}
	for _, svc := range c.Leaving {
		if svc.Site == p.site.Name && (svc.Standby || !svc.Reader) {
			in.Leaving = append(in.Leaving, svc.ReplicaID)
		}
	}
	out := &perdurepb.PromotedCluster{Cluster: c.Name, Sync: in.Sync}
	decided, err := promotion.Decide(in, p.logs(c))
	if errors.Is(err, promotion.ErrNeedsRelease) {
		out.NeedsRelease, err = err.Error(), nil
	}
	if err != nil {
		return decided, fmt.Errorf("cluster %s: %w; %s", c.Name, err, p.advice())
	}
	out.Continues, out.Lossless, out.Doubt = decided.Continues, decided.Lossless, decided.Doubt
	if decided.Lossless && !decided.Continues && p.only == "" { // for one cluster, the realm has just confirmed the view
		standby.UnlessReleased(out, p.informed(c))
	}
	out.LastIndex, out.LastEntry, out.File = decided.Last, decided.Time, decided.File.Name
	if source := c.Service(cmp.Or(decided.Source, decided.Keeper)); source != nil {
		out.Source, out.Server = source.Name, source.ServerName
	}
	for name, t := range p.answers {
		if decided.Source == 0 && !decided.Continues && slices.Contains(t.SetsAside, c.ID) {
			p.warn("server %s is still setting an older copy of cluster %s aside; the promotion can use that when perdure status lists its file", name, c.Name)
		}
	}
	standby.JudgePlan(out)
	if !decided.Lossless && !decided.Continues {
		p.warnOfResends(c)
	}
	p.report.Clusters = append(p.report.Clusters, out)
	return decided, nil
}

// witnesses returns the answers from both sites whose views have the promotions of the plan's view.
func (p *plan) witnesses() []testimony {
	all := slices.AppendSeq(slices.Collect(maps.Values(p.answers)), maps.Values(p.others))
	return slices.DeleteFunc(all, func(t testimony) bool { return t.Has != p.view.Promotions })
}

// informed returns the time up to which the plan knows all releases of a cluster, or 0.
func (p *plan) informed(c *catalog.ClusterView) (at int64) {
	if c.Active == p.site.Name && c.Beginning != nil { // the realm of an unfinished promotion knows nothing new of the other site
		return c.Beginning.Informed
	}
	for _, t := range p.witnesses() {
		at = max(at, t.Informed)
	}
	return at
}

// otherSiteAnswers reports whether so many core servers of the other site answer that one of them knows of each promotion there.
func (p *plan) otherSiteAnswers() bool {
	core := p.view.Sites[1-p.site.Index].Core
	silent := slices.DeleteFunc(slices.Clone(core), func(name string) bool { _, ok := p.others[name]; return ok })
	return 2*len(silent) < len(core)
}

// standbysAnswer reports whether the other site answers with the servers of a majority of a cluster's standbys.
func (p *plan) standbysAnswer(c *catalog.ClusterView) bool {
	_, majority := repairplan.Lacking(c.Standbys(), func(svc *catalog.ServiceView) bool { _, ok := p.others[svc.ServerName]; return ok })
	return majority
}

// stranded reports whether a cluster that is active in the site has lost so much data that only a promotion helps.
func (p *plan) stranded(c *catalog.ClusterView) bool {
	logs := p.logs(c)
	_, whole := repairplan.Lacking(c.Services, func(svc *catalog.ServiceView) bool {
		return slices.ContainsFunc(logs, func(l promotion.Log) bool { return l.Seat == svc.ReplicaID && l.Whole })
	})
	return !whole && !p.anyone(func(t testimony) bool { return t.elected(c.ID) }) && !p.standbysAnswer(c)
}

// logs returns what the servers have said of a cluster. A server with an older view may not know its seat, which is
// empty then.
func (p *plan) logs(c *catalog.ClusterView) (logs []promotion.Log) {
	for _, svc := range c.All() {
		if t, ok := p.answers[svc.ServerName]; ok {
			l := promotion.Log{Seat: svc.ReplicaID}
			if i := slices.IndexFunc(t.Logs[c.ID], func(l promotion.Log) bool { return l.Seat == svc.ReplicaID }); i >= 0 {
				l = t.Logs[c.ID][i]
			}
			l.Whole = l.Whole || l.Ended && p.only != "" // no replica continues such a log
			logs = append(logs, l)
		}
	}
	return logs
}

func beginning(decided promotion.Plan, informed int64) catalog.Beginning {
	b := catalog.Beginning{Source: decided.Source, Last: decided.Last, Term: decided.Term, Fresh: decided.Fresh, Lossless: decided.Lossless}
	b.StateHash, b.Informed = decided.File.Hash, informed
	for _, k := range decided.Kept {
		b.Kept = append(b.Kept, catalog.Kept{Seat: k.ID, Replica: k.Replica})
	}
	return b
}

// warnOfOthers names the clusters without sites that need the other site.
func (p *plan) warnOfOthers(other catalog.SiteView) {
	for i := range p.view.Clusters {
		c := &p.view.Clusters[i]
		left := slices.DeleteFunc(slices.Clone(c.Services), func(svc catalog.ServiceView) bool { return slices.Contains(other.Servers, svc.ServerName) })
		if !c.HasSites() && 2*len(left) <= len(c.Services) {
			p.warn("cluster %s has no sites, so it is not promoted; it needs servers of site %s", c.Name, other.Name)
		}
	}
}

func (p *plan) warn(format string, args ...any) {
	p.report.Warnings = append(p.report.Warnings, fmt.Sprintf(format, args...))
}

// unreleased returns an error if a cluster needs a release.
func (p *plan) unreleased() error {
	for _, c := range p.report.GetClusters() {
		if c.GetNeedsRelease() != "" {
			return fmt.Errorf("cluster %s: %s; add --release to accept that", c.GetCluster(), c.GetNeedsRelease())
		}
	}
	return nil
}
