package catalog

import (
	"maps"
	"slices"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// definitionPage returns a realm in the form of logs and pages. Equal realms give equal
// messages.
func definitionPage(r *realm.Realm) *statepb.CatalogDefinition {
	out := &statepb.CatalogDefinition{Name: r.Name}
	for i := range r.Clusters {
		out.Clusters = append(out.Clusters, clusterDefinition(&r.Clusters[i]))
	}
	for _, e := range r.Endpoints {
		page := &statepb.CatalogDefinedEndpoint{
			Name: e.Name, Store: e.Store, Templates: e.Templates, DefaultDurable: e.DefaultDurable, Confined: e.Confined, Durables: e.Durables, Subjects: e.Subjects,
		}
		for _, name := range slices.Sorted(maps.Keys(e.Subscribers)) {
			page.Subscribers = append(page.Subscribers, &statepb.CatalogDefinedSubscriber{Name: name, Durable: e.Subscribers[name]})
		}
		out.Endpoints = append(out.Endpoints, page)
	}
	for _, s := range r.Sites {
		out.Sites = append(out.Sites, &statepb.CatalogDefinedSite{Name: s.Name, Servers: s.Servers, Core: s.Core})
	}
	for _, v := range r.VirtualHosts {
		out.VirtualHosts = append(out.VirtualHosts, &statepb.CatalogVirtualHost{
			Name: v.Name, Cluster: v.Cluster, Durability: uint32(v.Durability), ByteLimit: v.ByteLimit, MaxMessageSize: v.MaxMessageSize,
			QuorumDefaults: uint32(v.QuorumDefaults), Compression: uint32(v.Compression), Description: v.Description, Tags: v.Tags,
		})
	}
	out.Links = linkPages(r.Links)
	out.Security = securityPage(r.Security)
	out.ReadWrite = windowPages(r.ReadWrite)
	return out
}

func clusterDefinition(c *realm.Cluster) *statepb.CatalogDefinedCluster {
	out := &statepb.CatalogDefinedCluster{
		Name: c.Name, PartOf: c.PartOf, Durability: uint32(c.Durability), Profile: uint32(c.Tuning.Profile),
		BackupEvery: int64(c.Backup.Every), BackupKeep: uint32(c.Backup.Keep),
		ReadWrite: windowPages(c.ReadWrite), Sites: c.Sites, Standby: uint32(c.Standby), StandbyLog: c.StandbyLog,
	}
	for _, t := range times(&c.Tuning) {
		out.Times = append(out.Times, int64(*t))
	}
	for _, s := range c.Services {
		out.Services = append(out.Services, &statepb.CatalogDefinedService{
			Name: s.Name, Server: s.Server, Weight: uint32(s.Weight), Description: s.Description, Prefer: s.Prefer, Reader: s.Reader,
			NoLead: s.NoLead, Durability: uint32(s.Durability),
		})
	}
	for _, s := range c.Stores {
		page := &statepb.CatalogDefinedStore{
			Name: s.Name, PublisherMode: uint32(s.PublisherMode), ByteLimit: s.ByteLimit, MessageLimit: s.MessageLimit,
			MaxMessageSize: s.MaxMessageSize, DynamicDurableLimit: s.DynamicDurableLimit, RefuseUnwanted: s.RefuseUnwanted,
			IndependentMaps: s.IndependentMaps, Compression: uint32(s.Compression),
			ReadWrite: windowPages(s.ReadWrite), Retention: retentionPage(s.Retention),
		}
		for _, d := range s.Durables {
			page.Durables = append(page.Durables, &statepb.CatalogDefinedDurable{
				Name: d.Name, Kind: uint32(d.Kind), Matcher: d.Matcher, Prefetch: uint32(d.Prefetch), Rules: rulesPage(&d.Rules),
				Template: d.Template, Off: d.Off,
			})
		}
		for _, t := range s.Templates {
			page.Templates = append(page.Templates, &statepb.CatalogDefinedDurable{
				Name: t.Name, Kind: uint32(t.Kind), Prefetch: uint32(t.Prefetch), Rules: rulesPage(&t.Rules),
				OwnRules: t.OwnRules, DeadLetterStores: t.DeadLetterStores,
			})
		}
		out.Stores = append(out.Stores, page)
	}
	return out
}

// times returns the fields of a tuning in the order of the page. That order never
// changes; new fields are appended.
func times(t *realm.Tuning) []*time.Duration {
	return []*time.Duration{&t.Tick, &t.Heartbeat, &t.ElectionTimeout, &t.ClientHeartbeat, &t.ClientTimeout, &t.SyncInterval, &t.SuspendGrace}
}

// definition returns the realm of a page. The page may be damaged, so the caller must
// call Validate.
func definition(p *statepb.CatalogDefinition) *realm.Realm {
	r := &realm.Realm{Name: p.GetName()}
	for _, c := range p.GetClusters() {
		r.Clusters = append(r.Clusters, definedCluster(c))
	}
	for _, e := range p.GetEndpoints() {
		out := realm.Endpoint{
			Name: e.GetName(), Store: e.GetStore(), Templates: e.GetTemplates(), DefaultDurable: e.GetDefaultDurable(),
			Confined: e.GetConfined(), Durables: e.GetDurables(), Subjects: e.GetSubjects(),
		}
		if n := len(e.GetSubscribers()); n > 0 { // otherwise nil, as in a parsed definition
			out.Subscribers = make(map[string]string, n)
		}
		for _, s := range e.GetSubscribers() {
			out.Subscribers[s.GetName()] = s.GetDurable()
		}
		r.Endpoints = append(r.Endpoints, out)
	}
	for _, s := range p.GetSites() {
		r.Sites = append(r.Sites, realm.Location{Name: s.GetName(), Servers: s.GetServers(), Core: s.GetCore()})
	}
	for _, v := range p.GetVirtualHosts() {
		r.VirtualHosts = append(r.VirtualHosts, realm.VirtualHost{
			Name: v.GetName(), Cluster: v.GetCluster(), Durability: realm.Durability(narrow(v.GetDurability())),
			ByteLimit: v.GetByteLimit(), MaxMessageSize: v.GetMaxMessageSize(), QuorumDefaults: realm.QuorumDefaults(narrow(v.GetQuorumDefaults())),
			Compression: realm.Compression(narrow(v.GetCompression())), Description: v.GetDescription(), Tags: v.GetTags(),
		})
	}
	r.Links = definedLinks(p.GetLinks())
	r.Security = definedSecurity(p.GetSecurity())
	r.ReadWrite = definedWindows(p.GetReadWrite())
	return r
}

func definedCluster(p *statepb.CatalogDefinedCluster) realm.Cluster {
	c := realm.Cluster{Name: p.GetName(), PartOf: p.GetPartOf(), Durability: realm.Durability(narrow(p.GetDurability())), ReadWrite: definedWindows(p.GetReadWrite())}
	c.Sites, c.Standby, c.StandbyLog = p.GetSites(), realm.Standby(narrow(p.GetStandby())), p.GetStandbyLog()
	c.Tuning.Profile = realm.Profile(narrow(p.GetProfile()))
	for i, t := range times(&c.Tuning) {
		if i < len(p.GetTimes()) {
			*t = time.Duration(p.GetTimes()[i])
		}
	}
	c.Backup = realm.Backup{Every: time.Duration(p.GetBackupEvery()), Keep: int(p.GetBackupKeep())}
	for _, s := range p.GetServices() {
		c.Services = append(c.Services, realm.Service{
			Name: s.GetName(), Server: s.GetServer(), Weight: int(s.GetWeight()), Description: s.GetDescription(), Prefer: s.GetPrefer(), Reader: s.GetReader(),
			NoLead: s.GetNoLead(), Durability: realm.Durability(narrow(s.GetDurability())),
		})
	}
	for _, s := range p.GetStores() {
		out := realm.Store{
			Name: s.GetName(), PublisherMode: realm.PublisherMode(narrow(s.GetPublisherMode())),
			ByteLimit: s.GetByteLimit(), MessageLimit: s.GetMessageLimit(),
			MaxMessageSize: s.GetMaxMessageSize(), DynamicDurableLimit: s.GetDynamicDurableLimit(), RefuseUnwanted: s.GetRefuseUnwanted(),
			IndependentMaps: s.GetIndependentMaps(), Compression: realm.Compression(narrow(s.GetCompression())),
			ReadWrite: definedWindows(s.GetReadWrite()), Retention: definedRetention(s.GetRetention()),
		}
		for _, d := range s.GetDurables() {
			out.Durables = append(out.Durables, realm.Durable{
				Name: d.GetName(), Kind: realm.Kind(narrow(d.GetKind())), Matcher: d.GetMatcher(), Prefetch: int(d.GetPrefetch()), Rules: definedRules(d.GetRules()),
				Template: d.GetTemplate(), Off: d.GetOff(),
			})
		}
		for _, t := range s.GetTemplates() {
			out.Templates = append(out.Templates, realm.Template{
				Name: t.GetName(), Kind: realm.Kind(narrow(t.GetKind())), Prefetch: int(t.GetPrefetch()), Rules: definedRules(t.GetRules()),
				OwnRules: t.GetOwnRules(), DeadLetterStores: t.GetDeadLetterStores(),
			})
		}
		c.Stores = append(c.Stores, out)
	}
	return c
}

// narrow converts a number to 8 bits. A number that is too large stays invalid.
func narrow(n uint32) uint8 { return uint8(min(n, 255)) }
