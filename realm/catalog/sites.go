package catalog

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// A realm may have two sites. Each has an index, which stays when a definition reorders or renames them. The page
// of a cluster with sites says which one is active. A definition never changes that: only [SwitchSite] and
// [View.Promote] do. Pages name a site by its index plus one, so that 0 is none.

// SiteView is a site.
type SiteView struct {
	Name    string
	Index   int      // 0 or 1
	Servers []string // in the order of the definition
	Core    []string // those of Servers that keep the realm while the site is active, sorted
}

// SiteNamed returns the site of that name, or nil.
func (v *View) SiteNamed(name string) *SiteView {
	return find(v.Sites, nil, name, func(s *SiteView) string { return s.Name })
}

// SiteOf returns the site of a server, or nil.
func (v *View) SiteOf(server string) *SiteView {
	return find(v.Sites, nil, true, func(s *SiteView) bool { return slices.Contains(s.Servers, server) })
}

// SiteNames returns the names of the sites, by index.
func (v *View) SiteNames() (names []string) {
	for _, s := range v.Sites {
		names = append(names, s.Name)
	}
	return names
}

// KeepsRealm reports whether the core servers of a site are those of the realm.
func (v *View) KeepsRealm(s *SiteView) bool {
	return len(v.Core) == len(s.Core) && !slices.ContainsFunc(v.Core, func(c CoreServer) bool { return !slices.Contains(s.Core, c.Name) })
}

// HasSites reports whether the cluster has a standby site.
func (c *ClusterView) HasSites() bool { return c.Active != "" }

// Standbys returns the services that get a vote when the standby site becomes the active one.
func (c *ClusterView) Standbys() []ServiceView {
	return slices.DeleteFunc(slices.Clone(c.Readers), func(s ServiceView) bool { return !s.Standby })
}

// In returns the services that vote or stand by in a site.
func (c *ClusterView) In(site string) []ServiceView {
	switch site {
	case "":
	case c.Active:
		return c.Services
	case c.StandbySite:
		return c.Standbys()
	}
	return nil
}

// siteName returns the name of a site as pages have it, or "".
func (m *Machine) siteName(site uint32) string {
	if site == 0 {
		return ""
	}
	return m.meta.GetSites()[site-1]
}

// siteNumber reverses siteName.
func (m *Machine) siteNumber(name string) uint32 {
	return uint32(1 + slices.Index(m.meta.GetSites(), name))
}

// votes reports whether a service of the current definition has a vote.
func (m *Machine) votes(page *statepb.CatalogCluster, s *realm.Service) bool {
	return !s.Reader && (page.GetActive() == 0 || m.current.SiteOf(s.Server) == m.siteName(page.GetActive()))
}

// sitesOf returns the sites of r by index. If r has none, these are the names of the last ones, without servers.
func (m *Machine) sitesOf(r *realm.Realm) (sites []realm.Location) {
	for _, name := range m.meta.GetSites() {
		if site := r.SiteNamed(name); site != nil {
			sites = append(sites, *site)
		} else {
			sites = append(sites, realm.Location{Name: name})
		}
	}
	return sites
}

// judgeSites adds to r what the state of the sites says about a definition.
func (v *View) judgeSites(next *realm.Realm, r Result) Result {
	problems := realm.CheckSites(v.Realm, next, func(cluster string) realm.Standing {
		c := v.Cluster(cluster)
		return realm.Standing{Active: c.Active, Resizing: c.Resizing != 0, Switching: c.Switching, Beginning: c.Beginning != nil}
	})
	if slices.ContainsFunc(problems, func(p realm.Problem) bool { return !p.Warning }) {
		return Result{Code: Invalid, Problems: problems, Detail: "the change is not possible; see the problems"}
	}
	if len(problems) > 0 {
		r.Problems = slices.Concat(r.Problems, problems)
	}
	return r
}

// placeSites gives indexes to the sites of the current definition, and an active site to the existing clusters
// that get sites. It returns the sites of before, by index. number writes the pages.
func (m *Machine) placeSites(before *realm.Realm) []realm.Location {
	old := m.sitesOf(before)
	if len(m.current.Sites) > 0 {
		next := realm.Successors(old, m.current.Sites)
		m.meta.Sites = []string{next[0].Name, next[1].Name}
		if len(old) > 0 && !slices.EqualFunc(old, next, sameCore) {
			m.leavePromotions()
		}
	} else {
		m.meta.CoreFollows = 0
	}
	for _, page := range m.clusters {
		switch now := m.names().clusters[page.GetName()]; {
		case now == nil:
		case len(now.Sites) == 0:
			page.Active = 0
		case page.GetActive() == 0:
			page.Active = m.siteNumber(m.current.Home(before.Cluster(page.GetName())))
		}
	}
	return old
}

// firstActive returns the site in which a new cluster begins. A new part begins where its cluster is active.
func (m *Machine) firstActive(c *realm.Cluster) uint32 {
	if len(c.Sites) == 0 {
		return 0
	}
	if i := slices.IndexFunc(m.clusters, func(p *statepb.CatalogCluster) bool { return p.GetName() == c.PartOf }); i >= 0 {
		return m.clusters[i].GetActive()
	}
	return m.siteNumber(c.Sites[0])
}

func (m *Machine) viewSites(v *View) {
	copy(v.Promotions[:], m.meta.GetPromotions())
	v.tokenBase, v.left, v.CoreFollows = m.meta.GetTokenBase(), m.meta.GetPromotionsLeft(), m.siteName(m.meta.GetCoreFollows())
	if m.current == nil || len(m.current.Sites) == 0 {
		return
	}
	for i, s := range m.sitesOf(m.current) {
		v.Sites = append(v.Sites, SiteView{Name: s.Name, Index: i, Servers: s.Servers, Core: slices.Sorted(slices.Values(s.CoreServers()))})
	}
}

func (m *Machine) viewStandby(out *ClusterView, page *statepb.CatalogCluster, c *realm.Cluster) {
	if active := page.GetActive(); active != 0 {
		out.Active, out.StandbySite = m.siteName(active), m.siteName(3-active)
	}
	out.Standby, out.StandbyLog, out.Switching, out.Releases = c.Standby, c.StandbyLog, page.GetSwitching(), page.GetReleases()
	b := page.GetBeginning()
	out.BornSync, out.Era, out.InPlace, out.Absent = page.GetBornSync(), page.GetPromoted(), b != nil, b.GetAbsent()
	if out.LosslessSeats = slices.Clone(page.GetLosslessSeats()); b != nil {
		out.Began = beginningOf(b)
	}
	if !b.GetBegun() {
		out.Beginning = out.Began
	}
}

// checkSites returns an error if the pages name other sites than the definition has.
func (m *Machine) checkSites() error {
	names := m.meta.GetSites()
	n := uint32(len(names))
	if n != 0 && (n != 2 || m.current == nil || names[0] == names[1]) || m.meta.GetCoreFollows() > n {
		return fmt.Errorf("the sites are %q, and the core servers follow site %d", names, m.meta.GetCoreFollows())
	}
	if m.current == nil {
		return nil
	}
	for _, s := range m.current.Sites {
		if m.siteNumber(s.Name) == 0 {
			return fmt.Errorf("site %q has no index", s.Name)
		}
	}
	for _, page := range m.clusters {
		c := m.names().clusters[page.GetName()]
		if c != nil && (len(c.Sites) == 0) != (page.GetActive() == 0) || page.GetActive() > n ||
			slices.ContainsFunc(page.GetLeaving(), func(l *statepb.CatalogLeaving) bool { return l.GetSite() > n }) {
			return fmt.Errorf("cluster %q has other sites than are defined", page.GetName())
		}
	}
	return nil
}
