package catalog

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/usertext"
)

// SwitchSite makes a site the active one of some clusters, in a new revision of the same document. Their services
// keep their seats, and a resize moves the votes. A cluster may switch back before that has ended. Repeating the
// command is harmless.
type SwitchSite struct {
	Site     string
	Clusters []uint64 // with all their parts
	Revision uint64   // the newest one; after another, the command has no effect
	// Core makes the core servers of the site those of the realm, when no cluster is switching any more.
	Core bool
}

// Encode returns the command for the log.
func (c SwitchSite) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_SwitchSite{SwitchSite: &statepb.CatalogSwitchSite{
		Site: c.Site, Clusters: c.Clusters, Revision: c.Revision, Core: c.Core,
	}}})
}

// Forming reports whether a voter of the cluster has never run, or its group has not loaded its saved state yet.
func (c *ClusterView) Forming() bool {
	return c.StateHash != "" || slices.ContainsFunc(c.Services, func(s ServiceView) bool { return !s.Claimed })
}

// Unswitchable returns why a cluster cannot switch to its standby site now, or "" if its state allows that.
func (c *ClusterView) Unswitchable() string {
	switch {
	case !c.HasSites():
		return fmt.Sprintf("cluster %s has no sites", c.Name)
	case c.Beginning != nil:
		return fmt.Sprintf("cluster %s has not finished its promotion; repeat perdure site promote %s", c.Name, c.Active)
	case c.Forming():
		return fmt.Sprintf("cluster %s has not begun yet; see perdure status", c.Name)
	case c.Resizing != 0 && !c.Switching:
		return fmt.Sprintf("cluster %s is getting other services; wait until perdure status shows that it has them", c.Name)
	}
	return ""
}

func (m *Machine) switchSite(c *statepb.CatalogSwitchSite, stamp int64) Result {
	v := m.View()
	site := v.SiteNamed(c.GetSite())
	if site == nil {
		return m.result(Refused, fmt.Sprintf("the realm has no site %q", c.GetSite()))
	}
	var moving []*ClusterView
	for _, id := range c.GetClusters() {
		cluster := v.ClusterByID(id)
		if cluster == nil {
			return m.result(Conflict, fmt.Sprintf("there is no cluster %d; it was deleted meanwhile", id))
		}
		if cluster.Active != site.Name {
			moving = append(moving, cluster)
		}
	}
	number := m.siteNumber(site.Name)
	if len(moving) == 0 && (!c.GetCore() || v.CoreFollows == site.Name || v.CoreFollows == "" && v.KeepsRealm(site)) {
		return m.result(OK, "")
	}
	if c.GetRevision() != v.Revision {
		return m.result(Conflict, fmt.Sprintf("the realm is at revision %v, not %v; look at what changed and repeat the command",
			usertext.Revision(v.Revision), usertext.Revision(c.GetRevision())))
	}
	for _, cluster := range moving {
		if why := cluster.Unswitchable(); why != "" {
			return m.result(Refused, why)
		}
	}
	if c.GetCore() {
		if why := m.checkCore(site.Core); why != "" {
			return m.result(Refused, why)
		}
		m.meta.CoreFollows = number
	} else if m.meta.GetCoreFollows() != number {
		m.meta.CoreFollows = 0 // not all clusters will be there
	}
	m.repeatDefinition("perdure site switch "+site.Name, stamp)
	for _, cluster := range moving {
		page := m.clusterByID(cluster.ID)
		page.Active, page.Switching, page.Resizing = number, true, m.meta.GetRevision()
		m.put(clusterKey(page.GetId()), page)
	}
	m.followCore()
	return m.result(OK, "")
}

// repeatDefinition makes a new revision of the current document. file says which command did that.
func (m *Machine) repeatDefinition(file string, stamp int64) {
	m.meta.Revision++
	m.addRevision(Revision{Number: m.meta.GetRevision(), Stamp: stamp, File: file, Document: m.revisions[len(m.revisions)-1].Document})
	m.pack()
	m.putMeta()
}

// followCore moves the core servers to the site of a switch, if all clusters have finished that.
func (m *Machine) followCore() {
	if m.meta.GetCoreFollows() == 0 || slices.ContainsFunc(m.clusters, (*statepb.CatalogCluster).GetSwitching) {
		return
	}
	names := slices.Sorted(slices.Values(m.current.SiteNamed(m.siteName(m.meta.GetCoreFollows())).CoreServers()))
	if !m.hasCore(names) && m.checkCore(names) == "" { // a definition may have given the site other ones meanwhile
		m.moveCore(names)
	}
	m.meta.CoreFollows = 0
	m.putMeta()
}

// Release lets clusters confirm messages without their standby site, until that has caught up. Repeating it is harmless.
type Release struct{ Clusters []Released }

// Released is a cluster of a [Release].
type Released struct {
	Cluster uint64
	Count   uint64 // one more than ClusterView.Releases
}

// Encode returns the command for the log.
func (c Release) Encode() []byte {
	release := &statepb.CatalogRelease{}
	for _, r := range c.Clusters {
		release.Clusters = append(release.Clusters, &statepb.CatalogReleased{Cluster: r.Cluster, Count: r.Count})
	}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Release{Release: release}})
}

func (m *Machine) release(c *statepb.CatalogRelease) Result {
	if m.level() < LevelSites {
		return m.result(Refused, fmt.Sprintf("releasing a site needs level %d, and the realm has level %d", LevelSites, m.level()))
	}
	for _, r := range c.GetClusters() {
		if page := m.clusterByID(r.GetCluster()); page != nil && r.GetCount() == page.GetReleases()+1 {
			m.countRelease(page)
			m.put(clusterKey(page.GetId()), page)
			m.extend() // the count of changes orders the views
		}
	}
	return m.result(OK, "")
}

// countRelease raises the releases of a cluster. Its log may know a release that the realm lost when it was
// formed again. The revision has leapt then, so the counter leaps with it.
func (m *Machine) countRelease(page *statepb.CatalogCluster) {
	page.Releases, page.BornSync = max(page.GetReleases()+1, m.meta.GetRevision()), false
}
