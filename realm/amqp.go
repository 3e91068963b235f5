package realm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/message"
)

// A virtual host brings three stores, each with an endpoint of its name. Parse and Validate add them behind those
// that the definition lists. So servers deploy, move, save and delete them like any others. Documents never have them.

// VirtualHost is a virtual host of AMQP.
type VirtualHost struct {
	Name           string // as clients give it; unique in the realm
	Cluster        string
	Durability     Durability // the storage class of its stores; 0: that of the cluster
	ByteLimit      int64      // of its messages; 0 is no limit
	MaxMessageSize int64
	QuorumDefaults QuorumDefaults      // 0: QuorumNone if release 0.4.0 was the first to use the virtual host, else QuorumRabbitMQ
	Compression    message.Compression // of its messages

	// RabbitMQ's management API keeps these. They have no effect.
	Description string
	Tags        string // with commas between them
}

// QuorumDefaults says what a new quorum queue gets without arguments.
type QuorumDefaults uint8

const (
	QuorumNone     QuorumDefaults = iota + 1 // nothing
	QuorumRabbitMQ                           // priorities and, with a dead letter exchange, a delivery limit
)

var quorumWords = []string{"none", "rabbitmq"}

func (q QuorumDefaults) String() string { return word(uint8(q), quorumWords) }

// Limits of virtual hosts.
const (
	maxVirtualHosts = 1000
	maxQueues       = 200_000 // of one virtual host

	// MessageRoom is what the store of a virtual host allows beyond MaxMessageSize: for properties, queues and the history of a dead letter.
	MessageRoom = 256 << 10

	maxVirtualName  = 255      // bytes; AMQP has no longer one
	defaultBodySize = 16 << 20 // as in RabbitMQ
	queuePrefetch   = 65_536
)

// The names of what the stores of a virtual host list.
const (
	QueueTemplate   = "queue"
	TopologyDurable = "topology"
	LettersDurable  = "letters"
)

// Stores returns the names of the virtual host's stores, which are also those of their endpoints. They follow from
// its name, and must never change.
func (v VirtualHost) Stores() (messages, topology, letters string) {
	return storename.Of(v.Name)
}

// parts returns the stores and endpoints of the virtual host.
func (v VirtualHost) parts() ([]Store, []Endpoint) {
	messages, topology, letters := v.Stores()
	stores := []Store{
		{
			Name: messages, Durability: v.Durability, ByteLimit: v.ByteLimit, DynamicDurableLimit: maxQueues, Compression: v.Compression,
			MaxMessageSize: min(v.MaxMessageSize+MessageRoom, message.HardMaxMessageSize),
			Templates:      []Template{{Name: QueueTemplate, Kind: Shared, Prefetch: queuePrefetch, OwnRules: []string{AllRules}, DeadLetterStores: []string{letters}}},
		},
		{Name: topology, Durability: v.Durability, Durables: []Durable{{Name: TopologyDurable, Kind: Map}}},
		{
			// It has no limit of its own, so a message can always leave its queue. The state machine counts its letters for the limit of the messages.
			Name: letters, Durability: v.Durability, MaxMessageSize: message.HardMaxMessageSize,
			Retention: Retention{Time: time.Second}, // without one, the store would keep the letters that its durable has delivered
			Durables:  []Durable{{Name: LettersDurable, Kind: Shared}},
		},
	}
	return stores, []Endpoint{
		{Name: messages, Store: messages, Templates: []string{QueueTemplate}},
		{Name: topology, Store: topology, DefaultDurable: TopologyDurable},
		{Name: letters, Store: letters, DefaultDurable: LettersDurable},
	}
}

// VirtualStores returns the virtual hosts by the names of their stores and endpoints.
func (r *Realm) VirtualStores() map[string]*VirtualHost {
	if len(r.VirtualHosts) == 0 {
		return nil
	}
	of := make(map[string]*VirtualHost, 3*len(r.VirtualHosts))
	for i := range r.VirtualHosts {
		v := &r.VirtualHosts[i]
		messages, topology, letters := v.Stores()
		of[messages], of[topology], of[letters] = v, v, v
	}
	return of
}

// listed returns the realm without the stores and endpoints of its virtual hosts. It returns r itself if there are none.
func (r *Realm) listed() *Realm {
	of := r.VirtualStores()
	if of == nil {
		return r
	}
	out := *r
	out.Clusters = slices.Clone(r.Clusters)
	for i := range out.Clusters {
		c := &out.Clusters[i]
		c.Stores = slices.DeleteFunc(slices.Clone(c.Stores), func(s Store) bool { return of[s.Name] != nil })
	}
	out.Endpoints = slices.DeleteFunc(slices.Clone(r.Endpoints), func(e Endpoint) bool { return of[e.Name] != nil })
	return &out
}

func virtualPath(index int) string { return fmt.Sprintf("amqp.vhosts[%d]", index) }

// addVirtualHosts checks the virtual hosts, and adds the stores and endpoints of the valid ones. With complete, the realm
// may have those already, and they stay as they are: the log has the stores that the version of its writer gave.
func (c checker) addVirtualHosts(r *Realm, complete bool) {
	if len(r.VirtualHosts) == 0 {
		return
	}
	if len(r.VirtualHosts) > maxVirtualHosts {
		c.errorf("amqp.vhosts", "there are %d; use at most %d", len(r.VirtualHosts), maxVirtualHosts)
		return
	}
	taken, hosts := map[string]bool{}, newNames("virtual host", "the realm")
	for _, name := range append(storeNames(r), namesOf(r.Endpoints)...) {
		taken[name] = true
	}
	for i := range r.VirtualHosts {
		v, path, before := &r.VirtualHosts[i], virtualPath(i), c.errors
		v.MaxMessageSize = cmp.Or(v.MaxMessageSize, defaultBodySize)
		if c.virtualHost(path, r, v, hosts); c.errors > before || r.Cluster(v.Cluster) == nil || v.Name == "" {
			continue
		}
		stores, endpoints := v.parts()
		if at := slices.IndexFunc(stores, func(s Store) bool { return taken[s.Name] }); at < 0 {
			cluster := r.Cluster(v.Cluster)
			cluster.Stores, r.Endpoints = slices.Concat(cluster.Stores, stores), append(slices.Clip(r.Endpoints), endpoints...)
		} else if !complete {
			c.errorf(join(path, "name"), "needs the name %q for a store and an endpoint of its own; rename the one that the definition lists", stores[at].Name)
		}
	}
}

func (c checker) virtualHost(path string, r *Realm, v *VirtualHost, hosts *names) {
	switch at := join(path, "name"); {
	case v.Name == "":
		c.errorf(at, "is missing; give the virtual host a name, such as /")
	case len(v.Name) > maxVirtualName || !utf8.ValidString(v.Name):
		c.errorf(at, "is not a name of AMQP; use 1 to %d bytes of UTF-8", maxVirtualName)
	default:
		c.take(hosts, at, v.Name)
		if meant := strings.NewReplacer("%2F", "/", "%2f", "/").Replace(v.Name); c.typed && meant != v.Name {
			c.warnf(at, "only a URL has %%2F for a slash, and clients decode it; did you mean %q?", meant)
		}
	}
	if at := join(path, "cluster"); v.Cluster == "" {
		c.errorf(at, "is missing; name the cluster that keeps its messages")
	} else if r.Cluster(v.Cluster) == nil {
		c.errorf(at, "there is no cluster %q; %s", v.Cluster, didYouMean(v.Cluster, "clusters", namesOf(r.Clusters)))
	}
	if v.Durability != 0 {
		c.choice(join(path, "durability"), uint8(v.Durability), durabilityWords)
	}
	if v.QuorumDefaults != 0 {
		c.choice(join(path, "quorum_defaults"), uint8(v.QuorumDefaults), quorumWords)
	}
	c.compression(path, v.Compression)
	c.notNegative(join(path, "byte_limit"), v.ByteLimit)
	c.messageSize(join(path, "max_message_size"), v.MaxMessageSize)
}

// apart refuses the ways into the stores of a virtual host that the definition could open.
func (c checker) apart(r *Realm) {
	of := r.VirtualStores()
	if of == nil {
		return
	}
	refuse := func(path, store string) {
		if v := of[store]; v != nil {
			c.errorf(path, "store %q belongs to virtual host %q; name another store", store, v.Name)
		}
	}
	for i, e := range r.Endpoints {
		if of[e.Name] == nil {
			refuse(fmt.Sprintf("endpoints[%d].store", i), e.Store)
		}
	}
	for i, l := range r.Links {
		for _, store := range slices.Concat(l.From, l.To) {
			refuse(fmt.Sprintf("links[%d]", i), store)
		}
	}
	for i := range r.Clusters {
		for j, s := range r.Clusters[i].Stores {
			for store := range s.LetterStores() {
				if of[s.Name] == nil {
					refuse(fmt.Sprintf("clusters[%d].stores[%d]", i, j), store)
				}
			}
		}
	}
}

// checkNewVirtualHosts refuses a virtual host that would take over a listed store. Its gateway would delete the durables there.
func checkNewVirtualHosts(c *collector, old, new *Realm, before map[string]*indexedStore) {
	had := positions(old.VirtualHosts)
	for i, v := range new.VirtualHosts {
		if _, stays := had[v.Name]; stays {
			continue
		}
		messages, topology, letters := v.Stores()
		for _, store := range []string{messages, topology, letters} {
			if before[store] != nil {
				c.errorf(join(virtualPath(i), "name"), "needs the name %q, which a store has now; delete that store with an earlier definition", store)
			}
		}
	}
}

// virtualHosts records the changes of virtual hosts. They replace those of their stores and endpoints, unless these delete messages.
func (d *differ) virtualHosts(old, new *Realm) {
	own := map[string]bool{}
	for _, v := range slices.Concat(old.VirtualHosts, new.VirtualHosts) {
		stores, _ := v.parts()
		for _, s := range stores {
			path := clusterPath(v.Cluster) + "." + byName("stores", s.Name)
			own[path], own[byName("endpoints", s.Name)] = true, true
			for _, inner := range []string{byName("templates", QueueTemplate), byName("durables", TopologyDurable), byName("durables", LettersDurable)} {
				own[path+"."+inner] = true
			}
		}
	}
	d.changes = slices.DeleteFunc(d.changes, func(c Change) bool { return own[c.Path] && !c.Destroys })
	pairs(old.VirtualHosts, new.VirtualHosts, func(o, n *VirtualHost) {
		v := cmp.Or(n, o)
		if o != nil && n != nil {
			d.set("durability", old.classOf(o), new.classOf(n))
		}
		messages, _, _ := v.Stores()
		virtualHostKeys.change(d, byName("amqp.vhosts", v.Name), o, n,
			fmt.Sprintf("in cluster %s; permissions name its endpoint %s", v.Cluster, messages), "its queues, exchanges and bindings go with its stores")
	})
}

// classOf returns the storage class of a virtual host.
func (r *Realm) classOf(v *VirtualHost) Durability {
	if c := r.Cluster(v.Cluster); c != nil && v.Durability == 0 {
		return c.Durability
	}
	return v.Durability
}

// quorumForm shows VirtualHost.QuorumDefaults. A plan must not call the missing key none.
var quorumForm = scalar(oneOf[QuorumDefaults](quorumWords), unlessZero(QuorumDefaults.String), func(q QuorumDefaults) string {
	if q == 0 {
		return "not set"
	}
	return q.String()
})

// amqpForm shows the section amqp. Its only key is the list of virtual hosts.
var amqpForm = form[[]VirtualHost]{
	read: amqpKeys.read,
	write: func(list *[]VirtualHost) string {
		if len(*list) == 0 {
			return ""
		}
		return "\n" + amqpKeys.inLines(list)
	},
}
