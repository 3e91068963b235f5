package realm

import (
	"cmp"
	"fmt"
	"time"

	"github.com/perdure/perdure/message"
)

// Limits of a definition.
const (
	MaxDocument    = 1 << 20 // bytes of a document
	MaxServices    = 7       // services of a cluster with a vote
	MaxReaders     = 8       // read replicas of a cluster
	MaxWeight      = 10      // weight of a service, and its default
	maxDescription = 4096    // bytes of a description
	MaxPrefetch    = 1 << 20 // messages

	// Of scheduled backups.
	MinBackupEvery = time.Second
	MaxBackupEvery = 366 * 24 * time.Hour
	MaxBackupKeep  = 1000
)

// Defaults of a store and of durables.
const (
	DefaultMaxMessageSize   = int64(message.MaxMessageSize)
	DefaultStandardPrefetch = 1024
	defaultSharedPrefetch   = 256
	defaultBackupKeep       = 24

	pubSubTTL = time.Minute
)

// Names of the templates that every store has without listing them.
const (
	BuiltinStandard  = "ftl.standard.template"
	BuiltinShared    = "ftl.shared.template"
	BuiltinLastValue = "ftl.lastvalue.template"
	BuiltinMap       = "ftl.map.template"
	BuiltinPubSub    = "ftl.pubsub.template" // standard, for subscribers that need no messages of times without them
)

// Realm is a whole definition. A realm that Parse has returned, or Validate has
// accepted, is complete and consistent. It does not change any more, so it may be
// shared.
type Realm struct {
	Name      string
	Sites     []Location // none or two
	Clusters  []Cluster
	Endpoints []Endpoint
	Links     []Link
	Security  *Security // nil: everyone who can connect may do everything
	ReadWrite []Window  // empty: always; see Window
	// VirtualHosts are those of the section amqp. Their stores and endpoints are among those above.
	VirtualHosts []VirtualHost

	source   source
	warnings []Problem
}

// Cluster is a set of services that replicate the same stores.
type Cluster struct {
	Name       string // unique in the realm
	Durability Durability
	Tuning     Tuning
	Backup     Backup
	Services   []Service // 1, 3, 5 or 7 with a vote, and read replicas
	Stores     []Store
	ReadWrite  []Window // empty: whenever the realm is
	// PartOf is the cluster that this one is a part of, because its stores have another storage
	// class. Only Split sets it.
	PartOf string

	// Sites are none, or the two sites of the realm. Each has 1, 3, 5 or 7 of the services. Those of one site
	// vote, and the others stand by. A new cluster begins in the first site. Later the state of the realm
	// says which one is active.
	Sites      []string
	Standby    Standby // 0 without sites
	StandbyLog int64   // bytes of log that the cluster keeps for a standby site that is cut off; 0 without sites
}

// Backup configures scheduled backups. Each service of the cluster saves the state
// by itself, at the interval Every, and keeps only the newest files. If Every is 0,
// there are no backups.
type Backup struct {
	Every time.Duration
	Keep  int
}

// String is empty if there are no backups.
func (b Backup) String() string {
	if b.Every == 0 {
		return ""
	}
	return fmt.Sprintf("{every: %s, keep: %d}", b.Every, b.Keep)
}

// Tuning holds the times of a cluster. All can be changed while it runs.
type Tuning struct {
	Profile Profile // source of the values that the document does not give

	Tick            time.Duration // the time unit of a replica
	Heartbeat       time.Duration // of the leader to its followers
	ElectionTimeout time.Duration // silence until an election; each replica draws up to twice as much
	ClientHeartbeat time.Duration // between clients and the leader, when idle
	ClientTimeout   time.Duration // silence after which either side closes the connection
	SyncInterval    time.Duration // between syncs, with durability async
	SuspendGrace    time.Duration // for acknowledgements, when the cluster is suspended
}

// Service is the place of one replica: the server that hosts it.
type Service struct {
	Name        string // unique in the cluster
	Server      string
	Weight      int // 1 to 10; when a leader is elected, a higher weight is preferred. 0 only with NoLead
	Description string
	// Prefer gives the service the leadership back when it has been up to date for a while.
	// At most one service of a cluster has it.
	Prefer bool
	// Reader makes the service a read replica: it has all data and serves browsers, and takes
	// no part in majorities and elections. In documents it is voter: false.
	Reader bool
	// NoLead makes the service a voter that serves no clients. If it wins an election, it hands the
	// leadership over. In documents it is weight: 0, while an unset Weight is the default.
	NoLead bool
	// Durability is Memory for a read replica that keeps nothing on disk. 0 is that of the cluster.
	Durability Durability
}

// Store is a named sequence of messages.
type Store struct {
	Name                string     // unique in the realm
	Durability          Durability // its storage class; 0: that of the cluster
	PublisherMode       PublisherMode
	ByteLimit           int64               // bytes kept; 0 is no limit
	MessageLimit        int64               // messages kept; 0 is no limit
	MaxMessageSize      int64               // bytes of one message
	DynamicDurableLimit int64               // dynamic durables; 0 is no limit
	RefuseUnwanted      bool                // it refuses the messages that it would drop. In documents it is unwanted: refuse
	IndependentMaps     bool                // a put reaches only its map, and a publish reaches no map. In documents it is maps: independent
	Compression         message.Compression // that it asks of its publishers
	Retention           Retention
	Durables            []Durable
	Templates           []Template
	ReadWrite           []Window // empty: whenever the cluster is
}

// Durable is a static durable: one that the definition lists.
type Durable struct {
	Name     string // unique in the store
	Kind     Kind
	Matcher  string // canonical; empty matches every message
	Prefetch int    // unacknowledged messages that one subscriber may hold
	// Subjects are patterns for the member "subject" of the matcher. Parse and Validate move them into Matcher.
	Subjects []string
	// Template is empty, or names a template of the store. Parse and Validate give its kind, prefetch and rules to the
	// durable, wherever that has none. So Rules are always those in force.
	Template string
	// Off has the keys of the rules that the durable does not take from its template, although it has no value for
	// them. A document writes false, 0 or the default for these.
	Off []string
	Rules
}

// Template describes dynamic durables, which are created when subscribers ask for
// them. The subscriber gives the matcher.
type Template struct {
	Name     string // unique in the store
	Kind     Kind
	Prefetch int
	// OwnRules has the keys of the rules that a program may give to its durable, or AllRules. See [Template.Own].
	OwnRules []string
	// DeadLetterStores are the stores that such a rule may name, beside the template's DeadLetter.
	DeadLetterStores []string
	Rules
}

// Endpoint is the name by which clients reach a store.
type Endpoint struct {
	Name           string // unique in the realm
	Store          string
	Templates      []string          // at most one of each kind
	DefaultDurable string            // for subscribers that name no durable; may be empty
	Subscribers    map[string]string // subscriber name to static durable
	// Confined means that the endpoint reaches only its own durables: those above, and Durables. These
	// are names and patterns, as in a [Grant].
	Confined bool
	Durables []string
	// Subjects are the patterns of the subjects that lead to the endpoint, for clients that name no endpoint.
	// Those of two endpoints do not overlap.
	Subjects []string
}

// Warnings returns permitted values that are probably mistakes, in the order of the
// document. The caller must not change the result.
func (r *Realm) Warnings() []Problem { return r.warnings }

// Cluster returns the cluster of that name, or nil.
func (r *Realm) Cluster(name string) *Cluster {
	for i := range r.Clusters {
		if r.Clusters[i].Name == name {
			return &r.Clusters[i]
		}
	}
	return nil
}

// Store returns the store of that name and its cluster, or nil.
func (r *Realm) Store(name string) (*Cluster, *Store) {
	for i := range r.Clusters {
		if s := r.Clusters[i].Store(name); s != nil {
			return &r.Clusters[i], s
		}
	}
	return nil, nil
}

// Store returns the store of that name, or nil.
func (c *Cluster) Store(name string) *Store {
	for i := range c.Stores {
		if c.Stores[i].Name == name {
			return &c.Stores[i]
		}
	}
	return nil
}

// DurabilityOf returns the durability of a service's replica.
func (c *Cluster) DurabilityOf(s *Service) Durability { return cmp.Or(s.Durability, c.Durability) }

// Durable returns the static durable of that name, or nil.
func (s *Store) Durable(name string) *Durable {
	for i := range s.Durables {
		if s.Durables[i].Name == name {
			return &s.Durables[i]
		}
	}
	return nil
}

// Template returns the template of that name, own or built in.
func (s *Store) Template(name string) (Template, bool) {
	for _, t := range s.Templates {
		if t.Name == name {
			return t, true
		}
	}
	return Builtin(name)
}

// Builtin returns the built-in template of that name.
func Builtin(name string) (Template, bool) {
	t := Template{Name: name, OwnRules: []string{AllRules}}
	switch name {
	case BuiltinStandard:
		t.Kind = Standard
	case BuiltinShared:
		t.Kind = Shared
	case BuiltinLastValue:
		t.Kind = LastValue
	case BuiltinMap:
		t.Kind = Map
	case BuiltinPubSub:
		t.Kind, t.DurableTTL = Standard, pubSubTTL
	default:
		return Template{}, false
	}
	t.Prefetch = defaultPrefetch(t.Kind)
	return t, true
}

// laterTemplate reports whether a template is built in, and earlier versions do not know it.
func laterTemplate(name string) bool {
	return name == BuiltinLastValue || name == BuiltinMap || name == BuiltinPubSub
}

// defaultPrefetch returns the default prefetch of a kind.
func defaultPrefetch(k Kind) int {
	if k == Shared {
		return defaultSharedPrefetch
	}
	return DefaultStandardPrefetch
}

// DefaultTuning returns the values of a profile.
func DefaultTuning(p Profile) Tuning {
	t := Tuning{
		Profile:         p,
		Tick:            50 * time.Millisecond,
		Heartbeat:       100 * time.Millisecond,
		ElectionTimeout: 500 * time.Millisecond,
		ClientHeartbeat: time.Second,
		ClientTimeout:   5 * time.Second,
		SyncInterval:    100 * time.Millisecond,
		SuspendGrace:    5 * time.Second,
	}
	if p == FastProfile {
		t.Tick = 20 * time.Millisecond
		t.Heartbeat = 40 * time.Millisecond
		t.ElectionTimeout = 150 * time.Millisecond
	}
	return t
}

// fill replaces zero values by their defaults.
func (r *Realm) fill() {
	fillWindows(r.ReadWrite)
	for i := range r.Clusters {
		r.Clusters[i].fill()
	}
}

func (c *Cluster) fill() {
	if c.Durability == 0 {
		c.Durability = Sync
	}
	fillWindows(c.ReadWrite)
	c.Tuning.fill()
	if len(c.Sites) > 0 {
		c.Standby, c.StandbyLog = cmp.Or(c.Standby, StandbyAsync), cmp.Or(c.StandbyLog, defaultStandbyLog)
	}
	if c.Backup.Every != 0 && c.Backup.Keep == 0 {
		c.Backup.Keep = defaultBackupKeep
	}
	for i := range c.Services {
		if s := &c.Services[i]; s.NoLead {
			s.Weight = 0
		} else if s.Weight == 0 {
			s.Weight = MaxWeight
		}
	}
	for i := range c.Stores {
		c.Stores[i].fill()
	}
}

func (s *Store) fill() {
	if s.PublisherMode == 0 {
		s.PublisherMode = Confirm
	}
	if s.MaxMessageSize == 0 {
		s.MaxMessageSize = DefaultMaxMessageSize
	}
	fillWindows(s.ReadWrite)
	for i := range s.Templates {
		if t := &s.Templates[i]; t.Prefetch == 0 {
			t.Prefetch = defaultPrefetch(t.Kind)
		}
	}
	template := s.templateFinder()
	for i := range s.Durables {
		d := &s.Durables[i]
		if t, ok := template(d.Template); ok {
			d.Kind, d.Prefetch, t.DurableTTL = cmp.Or(d.Kind, t.Kind), cmp.Or(d.Prefetch, t.Prefetch), 0
			d.Rules = d.over(t.Rules, d.Kind, d.Off)
		}
		d.Prefetch = cmp.Or(d.Prefetch, defaultPrefetch(d.Kind))
	}
}

// fill replaces zero values by those of the profile.
func (t *Tuning) fill() {
	t.Profile = cmp.Or(t.Profile, DefaultProfile)
	from := DefaultTuning(t.Profile)
	for _, k := range tuningKeys {
		*k.field(t) = cmp.Or(*k.field(t), *k.field(&from))
	}
}

// ValidName checks a name as package message does. It saves callers from importing that
// package.
func ValidName(name string) error { return message.ValidName(name) }
