package sites

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/server/repairplan"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// catchUpTimeout is how long the standbys may need for the entries that the voters have when a switch is requested.
// A site that needs longer is far behind, or gets a copy.
const catchUpTimeout = 5 * time.Second

// SwitchSite implements perdurepb.AdminServer.
func (s *Sites) SwitchSite(ctx context.Context, m *perdurepb.SwitchSiteRequest) (*perdurepb.SwitchSiteResponse, error) {
	if err := s.Realm.Forming(); err != nil {
		return nil, err
	}
	for {
		if err := s.Realm.Confirm(ctx); err != nil { // an old view may show the site as active
			return nil, fault.Of(err)
		}
		sw, err := s.planSwitch(ctx, s.Realm.View(), m)
		if err != nil {
			return nil, err
		}
		r, err := s.Realm.SubmitAs(ctx, m, sw.command.Encode(), true)
		if err == nil && r.Code == catalog.Conflict && process.Pause(ctx, realmnode.Retry) {
			continue // a definition came between
		}
		if err == nil && r.Code == catalog.Refused {
			return nil, fault.SiteRefused("nothing was changed: %s", r.Detail)
		}
		if f := realmnode.ChangeFault(ctx, r, err, "the site was not switched, or it is not known whether it was; repeat the command"); f != nil {
			return nil, f
		}
		for _, c := range sw.moving {
			s.Process.Logger.Info("an operator switches a cluster", "cluster", c.Name, "site", m.GetSite())
			s.Process.Events.Add(eventlog.SiteSwitched, c.Name, "cluster %s switches to site %s%s", c.Name, m.GetSite(), guard.By(ctx))
		}
		if sw.answer.Revision = r.Revision; !m.GetNoWait() {
			if err := s.awaitSwitch(ctx, sw); err != nil {
				return nil, err
			}
		}
		return sw.answer, nil
	}
}

// plannedSwitch is a switch that the servers are ready for.
type plannedSwitch struct {
	command    catalog.SwitchSite
	moving     []*catalog.ClusterView // active in the other site
	awaitsCore bool
	answer     *perdurepb.SwitchSiteResponse
}

// planSwitch decides what a request switches. It returns an error if that could not end now.
func (s *Sites) planSwitch(ctx context.Context, v *catalog.View, m *perdurepb.SwitchSiteRequest) (*plannedSwitch, error) {
	site := v.SiteNamed(m.GetSite())
	if site == nil {
		return nil, fault.NoSuchSite(m.GetSite(), v.SiteNames())
	}
	clusters, err := named(v, m.GetCluster())
	if err != nil {
		return nil, err
	}
	sw := &plannedSwitch{command: catalog.SwitchSite{Site: site.Name, Revision: v.Revision, Core: m.GetCluster() == ""}, answer: &perdurepb.SwitchSiteResponse{}}
	for _, c := range clusters {
		if c.Active != site.Name {
			if why := c.Unswitchable(); why != "" {
				return nil, fault.SiteRefused("nothing was changed: %s", why)
			}
			sw.moving = append(sw.moving, c)
		}
		if c.Active != site.Name || c.Switching {
			sw.answer.Clusters = append(sw.answer.Clusters, c.Name)
		}
		sw.command.Clusters = append(sw.command.Clusters, c.ID)
	}
	if sw.command.Core && (!v.KeepsRealm(site) || v.CoreChanging) {
		s.Peers.AwaitStarting(ctx, v, site.Core)
		if err := s.planCore(v, site, sw); err != nil {
			return nil, err
		}
	}
	return sw, s.awaitCaughtUp(ctx, sw.moving)
}

// named returns the parts of a cluster. Without a name, it returns all clusters with sites.
func named(v *catalog.View, cluster string) (clusters []*catalog.ClusterView, err error) {
	if cluster != "" {
		// A part never goes alone: all parts of a cluster are active in one site.
		if clusters = v.Parts(v.WholeName(cluster)); len(clusters) == 0 {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_CLUSTER, "no cluster %q in the realm's revision %v", cluster, usertext.Revision(v.Revision))
		}
	}
	for i := range v.Clusters {
		if c := &v.Clusters[i]; cluster == "" && c.HasSites() {
			clusters = append(clusters, c)
		}
	}
	return clusters, nil
}

// planCore adds the move of the core servers to a switch. The realm group takes the new ones in only when all of
// them run. So if one is down, the switch does not wait for that.
func (s *Sites) planCore(v *catalog.View, site *catalog.SiteView, sw *plannedSwitch) error {
	var silent []string
	down := s.Peers.Down()
	for _, name := range site.Core {
		srv, ok := v.Server(name)
		if !ok {
			return fault.SiteRefused("nothing was changed: core server %s of site %s has never run; start it", name, site.Name)
		}
		if down[srv.ID] {
			silent = append(silent, name)
		}
	}
	if 2*len(silent) > len(site.Core) {
		return fault.SiteRefused("nothing was changed: these core servers of site %s do not answer: %s; start them, or mend the network", site.Name, strings.Join(silent, ", "))
	}
	if sw.answer.Core, sw.awaitsCore = site.Core, len(silent) == 0; !sw.awaitsCore {
		sw.answer.Warnings = append(sw.answer.Warnings, realmStays(site, silent))
	}
	return nil
}

// realmStays says that the realm waits for core servers of a site, and what an operator can do.
func realmStays(site *catalog.SiteView, silent []string) string {
	return fmt.Sprintf("the realm needs its former core servers until these of site %s run: %s; keep the former ones running; start the others, "+
		"or give the site other core servers in the definition and repeat perdure site switch %[1]s", site.Name, strings.Join(silent, ", "))
}

// realmIn reports whether the realm is on the core servers of a site, or on its way there. While it moves, the site that
// it leaves still keeps it.
func realmIn(v *catalog.View, site *catalog.SiteView) (keeps, gets bool) {
	left := func(s *catalog.SiteView) bool {
		return v.CoreChanging && slices.ContainsFunc(v.CoreLeaving, func(c catalog.CoreServer) bool { return slices.Contains(s.Servers, c.Name) })
	}
	other := &v.Sites[1-site.Index]
	if v.KeepsRealm(site) {
		return !left(other), left(other)
	}
	return v.KeepsRealm(other) && left(site), v.CoreFollows == site.Name
}

// awaitCaughtUp returns an error unless a majority of the standbys of each cluster soon has what the voters have now.
func (s *Sites) awaitCaughtUp(ctx context.Context, clusters []*catalog.ClusterView) error {
	answers := s.Services.AskSites(ctx, clusters)
	ends := make(map[uint64]uint64, len(clusters))
	for _, c := range clusters {
		if why := absent(c, answers[c.ID]); why != "" {
			return fault.SiteRefused("nothing was changed: %s", why)
		}
		ends[c.ID] = lastEntry(c, answers[c.ID])
	}
	clusters = slices.Clone(clusters)
	for end := time.Now().Add(catchUpTimeout); ; answers = s.Services.AskSites(ctx, clusters) {
		// A cluster that switches back has no need to catch up: its votes may not have moved yet.
		clusters = slices.DeleteFunc(clusters, func(c *catalog.ClusterView) bool { return c.Switching || behind(c, answers[c.ID], ends[c.ID]) == "" })
		if len(clusters) == 0 {
			return nil
		}
		if c := clusters[0]; time.Now().After(end) || !process.Pause(ctx, realmnode.SettleEvery) {
			return fault.SiteRefused("nothing was changed: %s", behind(c, answers[c.ID], ends[c.ID]))
		}
	}
}

// absent says which servers a switch of a cluster lacks, or returns "" if it lacks none.
func absent(c *catalog.ClusterView, answers hosted.Answers) string {
	answered := func(svc *catalog.ServiceView) bool { _, ok := answers[svc.ServerID]; return ok }
	if lacking, majority := repairplan.Lacking(c.Standbys(), answered); !majority {
		return fmt.Sprintf("cluster %s needs a majority of its services in site %s, and these servers do not answer: %s; start them, or mend the network", c.Name, c.StandbySite, serversOf(lacking))
	}
	if lacking, majority := repairplan.Lacking(c.Services, answered); !majority && !c.Switching {
		return fmt.Sprintf("a switch needs both sites, and these servers of cluster %s in site %s do not answer: %s; if they are lost, run perdure site promote %s --cluster %s",
			c.Name, c.Active, serversOf(lacking), c.StandbySite, c.Defined())
	}
	return ""
}

// lastEntry returns the last entry that a majority of a cluster's voters has.
func lastEntry(c *catalog.ClusterView, answers hosted.Answers) uint64 {
	last := make([]uint64, len(c.Services))
	for i := range c.Services {
		m, _ := answers.Member(&c.Services[i])
		last[i] = m.Last
	}
	slices.Sort(last)
	return last[len(last)/2]
}

// behind says which standbys lack an entry, or returns "" if a majority has it.
func behind(c *catalog.ClusterView, answers hosted.Answers, entry uint64) string {
	lacking, majority := repairplan.Lacking(c.Standbys(), func(svc *catalog.ServiceView) bool {
		m, _ := answers.Member(svc)
		return m.Leader && !m.Lost && m.Last >= entry
	})
	if majority {
		return ""
	}
	return fmt.Sprintf("site %s is far behind in cluster %s, or knows no leader, on the servers %s; repeat the command when perdure site ls shows that it has caught up", c.StandbySite, c.Name, serversOf(lacking))
}

func serversOf(services []catalog.ServiceView) string {
	names := make([]string, len(services))
	for i, svc := range services {
		names[i] = svc.ServerName
	}
	return strings.Join(names, ", ")
}

// awaitSwitch waits until the realm has recorded the end of a switch.
func (s *Sites) awaitSwitch(ctx context.Context, sw *plannedSwitch) error {
	ctx, cancel := process.BeforeDeadline(ctx)
	defer cancel()
	site := sw.command.Site
	for {
		v, changed := s.Realm.Watch()
		waits := "server " + s.Process.Name + " has not seen it yet"
		if v.Revision >= sw.answer.GetRevision() {
			var err error
			if waits, err = sw.unfinished(v); waits == "" {
				return err
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fault.Newf(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "the switch to site %s has begun and continues, but %s; see perdure status, and repeat the command to wait for it", site, waits)
		}
	}
}

// unfinished says what a switch still lacks in a view that has it, or returns "". The error says that it will not end.
func (sw *plannedSwitch) unfinished(v *catalog.View) (waits string, err error) {
	for _, id := range sw.command.Clusters {
		switch c := v.ClusterByID(id); {
		case c == nil || !c.HasSites():
		case c.Active != sw.command.Site:
			return "", fault.SiteRefused("another command has made site %s the active one of cluster %s meanwhile; see perdure site ls", c.Active, c.Name)
		case c.Switching:
			waits = "cluster " + c.Name + " has not moved its votes yet"
		}
	}
	if waits == "" && sw.awaitsCore && (v.CoreFollows != "" || v.CoreChanging) {
		waits = "the core servers have not moved yet"
	}
	return waits, nil
}
