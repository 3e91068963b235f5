package catalog

import (
	"cmp"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// View is the state at one moment. All goroutines share it, so nothing in it may be
// changed.
type View struct {
	Founded bool
	RealmID [16]byte
	Core    []CoreServer // by name

	// CoreRevision counts the changes of the core servers. While CoreChanging is true, the
	// realm group does not have exactly those of Core yet, and may need those of CoreLeaving.
	CoreRevision uint64
	CoreChanging bool
	CoreLeaving  []CoreServer
	// CoreSeats counts how often a server has become a core server. The realm has never had more of them at once.
	CoreSeats uint64

	// Lock is the edit lock. It may have expired: only the log's time decides that.
	Lock         *Lock
	LockRevision uint64 // counts the changes of the lock

	Revision uint64       // the newest; 0: nothing was applied
	Realm    *realm.Realm // of Revision; nil if that is 0
	Clusters []ClusterView
	// Endpoints are by name.
	Endpoints    map[string]EndpointView
	Links        []LinkView             // in the order of the definition
	Servers      []Server               // ascending ids
	History      []Revision             // ascending; a decoded view has only the newest. See Revisions
	Claims       []ClaimView            // of the realm group
	Users        map[string]string      // that have a password: name to its hash, see PutUser
	OldPasswords map[string]OldPassword // by user; some may have ended
	// Changes counts the changes that are no part of the definition, such as those of Users.
	Changes uint64
	Access  Access
	Level   Level
	// Secret is random, and only servers may know it. It is empty below [LevelSecret].
	Secret []byte
	// Importing is true between a [SetUp] that says so and [EndSetUp].
	Importing bool

	Sites      []SiteView // none or two, by index
	Promotions Promotions // they stay when a definition removes the sites
	// CoreFollows is the site whose core servers take over the realm when no cluster is switching, or "".
	CoreFollows string

	Undecodable uint64 // how many invalid commands were skipped

	// Position says when the realm group had this state. The machine leaves it zero.
	Position Position

	pages     []page // the pages that Encode writes
	tokenBase uint64 // see RaiseTokens
	left      uint64 // see NextPromotion
	pairs     map[realm.Pair]*PairView

	moving   []Placed
	departed map[uint64][]Placed // by MovedFrom

	// Positions in Clusters, so that finding one among a thousand clusters is cheap.
	byID   map[uint64]int
	byName map[string]int
	parts  map[string][]int // by PartOf
}

// Position is a place in the history of the realm group. Its Index is 0 if the place is unknown.
type Position struct {
	Epoch uint16
	Index uint64 // of an entry of the log
}

// Before reports whether both positions are known, and p is the earlier one.
func (p Position) Before(q Position) bool {
	return p.Index != 0 && q.Index != 0 && cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Index, q.Index)) < 0
}

// WithPosition returns a copy of the view with a position.
func (v *View) WithPosition(p Position) *View {
	placed := *v
	placed.Position = p
	return &placed
}

// ClusterView is a cluster, which is also a group.
type ClusterView struct {
	ID              uint64
	Name            string
	PartOf          string           // the cluster that this one is a part of: see realm.Realm.Split
	Durability      realm.Durability // while it changes, the weaker of the two
	Tuning          realm.Tuning
	Backup          realm.Backup
	ReadWrite       []realm.Window
	Services        []ServiceView // those with a vote, in the order of the definition
	Readers         []ServiceView // the read replicas and the standbys, in the order of the definition
	Stores          []StoreView   // in the order of the definition
	CreatedRevision uint64
	Epoch           uint16 // how often the group was formed again
	EpochBase       uint16 // see ReserveEpochs
	StateHash       string // of the saved state that the cluster is to load, because its epoch begins with it
	Suspended       bool   // the cluster is to stay suspended after that
	// Resizing is the revision whose services the group does not have yet, 0 if it has them.
	// Leaving are the services of earlier revisions that the group still has.
	Resizing uint64
	Leaving  []ServiceView

	// The services of the Active site vote, and those of the StandbySite are among the Readers. Both names are
	// empty for a cluster without sites.
	Active, StandbySite string
	Standby             realm.Standby
	StandbyLog          int64
	Switching           bool   // with Resizing: some votes may still be in the standby site
	Releases            uint64 // rises with each [Release], and never falls
	// BornSync marks a group that began with standby: sync. Its leader takes no clients until the standby site
	// has its first copy. A release, a promotion or a change to standby: async clears the mark.
	BornSync bool
	// Era is the number of the last promotion that gave the cluster a new epoch, or 0. InPlace means that the
	// present epoch is that one, and continues the log. Otherwise the epoch began with a new group.
	Era       uint64
	InPlace   bool
	Beginning *Beginning // with InPlace, until [Begun]
	Began     *Beginning // with InPlace, also afterwards
	Absent    []uint64   // with InPlace: the seats of the voters that took no part, so their old copies may not run
	// LosslessSeats are the seats of the epoch before, if a lossless [FormAgain] has begun the present one.
	LosslessSeats []uint64

	replicas []uint64

	// Positions in Stores. A copy of the cluster may have further stores behind these.
	storeByID   map[uint64]int
	storeByName map[string]int
}

// Present returns the services with and without a vote.
func (c *ClusterView) Present() []ServiceView { return slices.Concat(c.Services, c.Readers) }

// All returns the services with and without a vote, and those that leave the cluster.
func (c *ClusterView) All() []ServiceView { return slices.Concat(c.Services, c.Readers, c.Leaving) }

// Service returns the service of a replica that the realm assigned, or nil.
func (c *ClusterView) Service(replica uint64) *ServiceView {
	for _, list := range [...][]ServiceView{c.Services, c.Readers, c.Leaving} {
		for i := range list {
			if list[i].ReplicaID == replica {
				return &list[i]
			}
		}
	}
	return nil
}

// Replicas returns the first replicas of the services with and without a vote, in the order in
// which [FormAgain] names them. A definition that only reorders the services does not change it.
func (c *ClusterView) Replicas() []uint64 { return slices.Clone(c.replicas) }

// ServiceView is a service, the place of one replica.
type ServiceView struct {
	Name        string
	ServerName  string
	ServerID    uint64 // 0 until a server of that name registers
	ReplicaID   uint64 // up to MaxReplica
	Weight      int
	Description string
	Prefer      bool // gets the leadership back when it has been up to date for a while
	Claimed     bool
	Tag         uint64 // of the claim
	// Late means that the service was not there when the group began. Its first replica
	// never runs; the group gives it another one.
	Late       bool
	Reader     bool             // it is a read replica, without a vote
	NoLead     bool             // see realm.Service; its Weight is 0
	Durability realm.Durability // of its replica
	Site       string           // of its server; "" if that is in none
	Standby    bool             // with Reader: it gets a vote when its site becomes the active one
}

// ClaimView is a claim on a replica of the realm group.
type ClaimView struct{ Replica, Server, Tag uint64 }

// StoreView is a store.
type StoreView struct {
	ID                  uint64
	Name                string
	PublisherMode       realm.PublisherMode
	ByteLimit           int64 // 0: none
	MessageLimit        int64 // 0: none
	MaxMessageSize      int64
	DynamicDurableLimit int64 // 0: none
	RefuseUnwanted      bool
	IndependentMaps     bool
	Compression         realm.Compression
	Retention           realm.Retention
	Durables            []DurableView
	Templates           []realm.Template // without the built-in ones
	LetterStores        []string         // to which its durables may send dead letters, ascending
	BuiltinLetters      string           // the one of them for durables that name none; "": these delete their failed messages
	ReadWrite           []realm.Window
	Endpoints           []string    // that lead to it, ascending by id
	Outgoing, Incoming  []*PairView // the pairs of links from it and to it, in the order of the definition
	CreatedRevision     uint64
	// MovedFrom is the cluster or part that had the store under the id MovedID, before its last move.
	// It is 0 if the store never moved.
	MovedFrom, MovedID uint64
	// Moving says that the data of the store may still be in MovedFrom. That cluster is in the view then.
	Moving bool
	// Epochs is how many more epochs of the cluster the store has had than its present part.
	Epochs int64

	durables map[string]int // positions in Durables, if there are more than fewDurables
}

// fewDurables are found faster without an index.
const fewDurables = 16

// DurableView is a static durable.
type DurableView struct {
	ID              uint64
	Name            string
	Kind            realm.Kind
	Matcher         string // canonical; empty: every message
	Prefetch        int
	CreatedRevision uint64
	realm.Rules
}

// EndpointView is an endpoint with everything that it refers to.
type EndpointView struct {
	ID              uint64
	Name            string
	ClusterID       uint64
	Cluster         string
	StoreID         uint64
	Store           string
	Templates       []realm.Template // resolved, at most one of each kind
	DefaultDurable  string           // empty: none
	Subscribers     map[string]string
	Confined        bool // see realm.Endpoint
	Durables        []string
	Subjects        []string
	CreatedRevision uint64
}

// Reaches reports whether clients can use a durable through the endpoint.
func (e EndpointView) Reaches(durable string) bool {
	defined := realm.Endpoint{DefaultDurable: e.DefaultDurable, Subscribers: e.Subscribers, Confined: e.Confined, Durables: e.Durables}
	return defined.Reaches(durable)
}

// Template returns the endpoint's template for durables of a kind.
func (e EndpointView) Template(k realm.Kind) (realm.Template, bool) {
	for _, t := range e.Templates {
		if t.Kind == k {
			return t, true
		}
	}
	return realm.Template{}, false
}

// Durable returns the static durable of that name, or nil.
func (s *StoreView) Durable(name string) *DurableView {
	return find(s.Durables, s.durables, name, func(d *DurableView) string { return d.Name })
}

// Store returns the store of that id, or nil.
func (c *ClusterView) Store(id uint64) *StoreView {
	return find(c.Stores, c.storeByID, id, func(s *StoreView) uint64 { return s.ID })
}

// find returns the element with a key, or nil. index has the positions of the first elements.
func find[T any, K comparable](list []T, index map[K]int, key K, keyOf func(*T) K) *T {
	if i, ok := index[key]; ok {
		return &list[i]
	}
	for i := len(index); i < len(list); i++ {
		if keyOf(&list[i]) == key {
			return &list[i]
		}
	}
	return nil
}

// Cluster returns the cluster of that name, or nil.
func (v *View) Cluster(name string) *ClusterView {
	if i, ok := v.byName[name]; ok {
		return &v.Clusters[i]
	}
	return nil
}

// ClusterByID returns the cluster of that id, or nil.
func (v *View) ClusterByID(id uint64) *ClusterView {
	if i, ok := v.byID[id]; ok {
		return &v.Clusters[i]
	}
	return nil
}

// Defined returns the name of the cluster in the document.
func (c *ClusterView) Defined() string { return cmp.Or(c.PartOf, c.Name) }

// StoreByName returns the store of that name, or nil.
func (c *ClusterView) StoreByName(name string) *StoreView {
	return find(c.Stores, c.storeByName, name, func(s *StoreView) string { return s.Name })
}

// Parts returns the clusters that are parts of the named one, the first one first.
func (v *View) Parts(cluster string) (parts []*ClusterView) {
	if c := v.Cluster(cluster); c != nil && c.PartOf == "" {
		parts = append(parts, c)
	}
	for _, i := range v.parts[cluster] {
		parts = append(parts, &v.Clusters[i])
	}
	return parts
}

// Store returns the store of that id and its cluster, or nil.
func (v *View) Store(id uint64) (*ClusterView, *StoreView) {
	for i := range v.Clusters {
		if s := v.Clusters[i].Store(id); s != nil {
			return &v.Clusters[i], s
		}
	}
	return nil, nil
}

// Server returns the server of that name.
func (v *View) Server(name string) (Server, bool) {
	for _, s := range v.Servers {
		if s.Name == name {
			return s, true
		}
	}
	return Server{}, false
}

// ServerByID returns the server of that id.
func (v *View) ServerByID(id uint64) (Server, bool) {
	for _, s := range v.Servers {
		if s.ID == id {
			return s, true
		}
	}
	return Server{}, false
}

// Foresee returns the result that an Apply of the document would have, and changes nothing. It also returns
// the definition, or nil if the document is invalid. Its problems have lines, while those of Apply have only
// paths. Foresee may take long: see [Apply.Encode].
func (v *View) Foresee(file string, document []byte) (Result, *realm.Realm) {
	next, stored, err := v.Site().Read(file, document)
	if err != nil {
		return invalid(v.Revision, err), nil
	}
	r, next := v.Judge(next)
	if newest, ok := v.At(0); ok && slices.Equal(newest.Document, stored) {
		r.Changes = nil // the machine ignores that document, even if an earlier release has read it with other defaults
	}
	return r, next
}

// Site returns what the short forms of a definition need to know about the realm.
func (v *View) Site() realm.Site {
	s := realm.Site{Present: v.Realm, SafeDefaults: v.Level >= LevelSafe, Moving: len(v.Moving()) > 0}
	if newest, ok := v.At(0); ok {
		s.Document = newest.Document
	}
	for _, c := range v.Core {
		s.Core = append(s.Core, c.Name)
	}
	return s
}

// Judge is Foresee for a definition that [realm.Read] has returned.
func (v *View) Judge(next *realm.Realm) (Result, *realm.Realm) {
	next = realm.Keeping(v.Realm, next.Split())
	r := evaluate(v.Realm, next, true, v.Level)
	if r.Code == OK {
		r = v.judgeSites(next, r)
	}
	r.Revision = v.Revision
	return r, next
}

// Registered reports whether a server of that name has registered.
func (v *View) Registered(name string) bool {
	_, ok := v.Server(name)
	return ok
}

// View returns the present state. It returns the same pointer until something changes.
func (m *Machine) View() *View {
	if m.view != nil {
		return m.view
	}
	v := &View{
		Founded:      len(m.meta.GetRealmId()) > 0,
		Revision:     m.meta.GetRevision(),
		Realm:        m.current,
		Endpoints:    make(map[string]EndpointView, len(m.endpoints)),
		History:      m.revisions[:len(m.revisions):len(m.revisions)],
		Users:        m.users,
		OldPasswords: m.oldPasswords,
		Changes:      m.extended.GetChanges(),
		Access:       m.viewAccess(),
		Level:        m.level(),
		Secret:       m.extended.GetSecret(),
		Importing:    m.extended.GetImporting(),
		pages:        m.viewPages(),
	}
	copy(v.RealmID[:], m.meta.GetRealmId())
	v.Undecodable = m.meta.GetUndecodable()
	v.Core, v.CoreLeaving = m.viewCore(m.meta.GetCore()), m.viewCore(m.meta.GetCoreLeaving())
	v.CoreRevision, v.CoreChanging = m.meta.GetCoreRevision(), m.meta.GetCoreChanging()
	v.CoreSeats = max(m.meta.GetLastSeat(), uint64(len(v.Core)))
	v.Lock, v.LockRevision = lockOf(m.meta.GetLock()), m.meta.GetLockRevision()
	for _, c := range m.meta.GetClaims() {
		v.Claims = append(v.Claims, ClaimView{Replica: c.GetReplica(), Server: c.GetServer(), Tag: c.GetTag()})
	}
	for _, s := range m.servers {
		srv := serverOf(s)
		srv.Core = m.keepsRealm(srv.Name) // the page may have only what the server's own --core said
		v.Servers = append(v.Servers, srv)
	}
	m.viewSites(v)
	defined := m.names()
	v.Clusters = make([]ClusterView, 0, len(m.clusters))
	v.byID, v.byName = make(map[uint64]int, len(m.clusters)), make(map[string]int, len(m.clusters))
	v.parts = map[string][]int{}
	for i, c := range m.clusters {
		v.Clusters = append(v.Clusters, m.viewCluster(c, defined.clusters[c.GetName()]))
		v.byID[c.GetId()], v.byName[c.GetName()] = i, i
		if of := v.Clusters[i].PartOf; of != "" {
			v.parts[of] = append(v.parts[of], i)
		}
	}
	for _, e := range m.endpoints {
		v.addEndpoint(e, defined)
	}
	v.addBuiltinLetters()
	v.addMoves(m.clusters)
	v.addLinks(m.links, defined)
	m.view = v
	return v
}

// names finds the elements of a definition by name. It is for callers that need many of
// them.
type names struct {
	clusters  map[string]*realm.Cluster
	endpoints map[string]*realm.Endpoint
	stores    map[string]placedStore
	links     map[string]bool
}

// placedStore is a store with its cluster.
type placedStore struct {
	cluster *realm.Cluster
	store   *realm.Store
}

// newNames returns the names of r, which may be nil.
func newNames(r *realm.Realm) names {
	n := names{clusters: map[string]*realm.Cluster{}, endpoints: map[string]*realm.Endpoint{}, stores: map[string]placedStore{}, links: map[string]bool{}}
	if r == nil {
		return n
	}
	for i := range r.Clusters {
		c := &r.Clusters[i]
		n.clusters[c.Name] = c
		for k := range c.Stores {
			n.stores[c.Stores[k].Name] = placedStore{c, &c.Stores[k]}
		}
	}
	for i := range r.Endpoints {
		n.endpoints[r.Endpoints[i].Name] = &r.Endpoints[i]
	}
	for i := range r.Links {
		n.links[r.Links[i].Name] = true
	}
	return n
}

func (m *Machine) viewCluster(page *statepb.CatalogCluster, c *realm.Cluster) ClusterView {
	out := ClusterView{
		ID: page.GetId(), Name: c.Name, PartOf: c.PartOf, Durability: c.Durability, Tuning: c.Tuning, Backup: c.Backup, ReadWrite: c.ReadWrite,
		CreatedRevision: page.GetCreated(), Epoch: uint16(page.GetEpoch()), EpochBase: uint16(page.GetEpochBase()), StateHash: page.GetStateHash(), Suspended: page.GetSuspended(), Resizing: page.GetResizing(),
	}
	m.viewStandby(&out, page, c)
	for _, l := range page.GetLeaving() {
		had := c.Durability
		if l.GetDurability() != 0 {
			had = realm.Durability(narrow(l.GetDurability()))
		}
		if !l.GetReader() { // receipts never depended on it
			out.Durability = min(out.Durability, had) // the constants ascend with what a message survives
		}
		standby := l.GetSite() != 0 && page.GetActive() != 0 && l.GetSite() != page.GetActive()
		out.Leaving = append(out.Leaving, ServiceView{
			Name: l.GetService(), ServerName: l.GetServer(), ServerID: m.serverID(l.GetServer()), ReplicaID: l.GetId(), Claimed: true,
			Reader: l.GetReader() || standby, Durability: had, Site: m.siteName(l.GetSite()), Standby: standby,
		})
	}
	for _, s := range c.Services {
		svc := m.viewService(page, s)
		svc.Durability = c.DurabilityOf(&s)
		if svc.Reader {
			out.Readers = append(out.Readers, svc)
		} else {
			out.Services = append(out.Services, svc)
		}
	}
	for _, r := range page.GetReplicas() {
		out.replicas = append(out.replicas, r.GetId())
	}
	out.Stores = slices.Grow(out.Stores, len(c.Stores))
	out.storeByID, out.storeByName = make(map[uint64]int, len(c.Stores)), make(map[string]int, len(c.Stores))
	for i, s := range page.GetStores() {
		out.Stores = append(out.Stores, viewStore(s, &c.Stores[i]))
		out.storeByID[s.GetId()], out.storeByName[s.GetName()] = i, i
	}
	return out
}

func (m *Machine) viewService(page *statepb.CatalogCluster, s realm.Service) ServiceView {
	out := ServiceView{
		Name: s.Name, ServerName: s.Server, ServerID: m.serverID(s.Server),
		Weight: s.Weight, Description: s.Description, Prefer: s.Prefer, Reader: !m.votes(page, &s), NoLead: s.NoLead,
		Site: m.current.SiteOf(s.Server),
	}
	out.Standby = out.Reader && !s.Reader
	for _, r := range page.GetReplicas() {
		if r.GetService() == s.Name {
			out.ReplicaID = r.GetId()
		}
	}
	for _, c := range page.GetClaims() {
		if c.GetReplica() == out.ReplicaID {
			out.Claimed, out.Tag, out.Late = true, c.GetTag(), c.GetTag() == nobody
		}
	}
	return out
}

func viewStore(page *statepb.CatalogStore, s *realm.Store) StoreView {
	out := StoreView{
		ID: page.GetId(), Name: s.Name, PublisherMode: s.PublisherMode,
		ByteLimit: s.ByteLimit, MessageLimit: s.MessageLimit, RefuseUnwanted: s.RefuseUnwanted, IndependentMaps: s.IndependentMaps,
		MaxMessageSize: s.MaxMessageSize, DynamicDurableLimit: s.DynamicDurableLimit, Retention: s.Retention, Compression: s.Compression,
		Templates: s.Templates, ReadWrite: s.ReadWrite, CreatedRevision: page.GetCreated(), MovedFrom: page.GetMovedFrom(), MovedID: page.GetMovedId(), Epochs: page.GetMovedEpochs(),
	}
	out.LetterStores = slices.Compact(slices.Sorted(s.LetterStores()))
	for i, d := range s.Durables {
		p := page.GetDurables()[i]
		out.Durables = append(out.Durables, DurableView{
			ID: p.GetId(), Name: d.Name, Kind: d.Kind, Matcher: d.Matcher,
			Prefetch: d.Prefetch, CreatedRevision: p.GetCreated(), Rules: d.Rules,
		})
	}
	if len(s.Durables) > fewDurables {
		out.durables = make(map[string]int, len(s.Durables))
		for i := range s.Durables {
			out.durables[s.Durables[i].Name] = i
		}
	}
	return out
}

// addBuiltinLetters gives each store the built-in store of its cluster. AMQP's queues follow their protocol instead.
func (v *View) addBuiltinLetters() {
	if v.Level < LevelSafe || v.Realm == nil {
		return
	}
	virtual := v.Realm.VirtualStores()
	for i := range v.Clusters {
		c := &v.Clusters[i]
		name := realm.BuiltinLetters(c.Name)
		if c.StoreByName(name) == nil {
			continue
		}
		for j := range c.Stores {
			if s := &c.Stores[j]; virtual[s.Name] == nil && !realm.IsBuiltinLetters(s.Name) {
				s.BuiltinLetters = name
				s.LetterStores = slices.Compact(slices.Sorted(slices.Values(append(s.LetterStores, name))))
			}
		}
	}
}

func (v *View) addEndpoint(page *statepb.CatalogEndpoint, defined *names) {
	e := defined.endpoints[page.GetName()]
	out := EndpointView{
		ID: page.GetId(), Name: e.Name, Store: e.Store, DefaultDurable: e.DefaultDurable,
		Subscribers: e.Subscribers, Confined: e.Confined, Durables: e.Durables, Subjects: e.Subjects, CreatedRevision: page.GetCreated(),
	}
	at := defined.stores[e.Store]
	for _, name := range e.Templates {
		if t, ok := at.store.Template(name); ok {
			out.Templates = append(out.Templates, t)
		}
	}
	cluster := v.Cluster(at.cluster.Name)
	store := cluster.StoreByName(e.Store)
	out.Cluster, out.ClusterID, out.StoreID = cluster.Name, cluster.ID, store.ID
	v.Endpoints[e.Name], store.Endpoints = out, append(store.Endpoints, e.Name)
}
