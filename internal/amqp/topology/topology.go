package topology

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/routing"
)

// Changes has new values by their keys. The value "" deletes its key.
type Changes map[string]string

// index has a set of ids for each key. It keeps no empty set.
type index[K comparable] map[K]map[string]struct{}

func (x index[K]) set(key K, id string, present bool) {
	if !present {
		if delete(x[key], id); len(x[key]) == 0 {
			delete(x, key)
		}
		return
	}
	if x[key] == nil {
		x[key] = map[string]struct{}{}
	}
	x[key][id] = struct{}{}
}

// sorted returns a copy, so the caller may change the index meanwhile.
func (x index[K]) sorted(key K) []string { return slices.Sorted(maps.Keys(x[key])) }

// place puts a value into a map, or takes it out.
func place[K comparable, V any](m map[K]V, key K, v V, present bool) {
	if present {
		m[key] = v
	} else {
		delete(m, key)
	}
}

// Topology is the state of a virtual host. Only Apply and an Editor change it; all other methods may run beside each other.
type Topology struct {
	// ShortOfMemory, if set, reports whether the server is short of memory, and returns its limit.
	ShortOfMemory func() (short bool, limit uint64)
	// HasFullDisks, if set, reports whether a disk that keeps the topology is nearly full.
	HasFullDisks func() bool

	name    string
	entries map[string]string
	bytes   int64

	router      routing.Router
	routerBytes int64 // of all bindings

	gateways  map[string]*Gateway
	exchanges map[string]*Exchange // by name
	queues    map[string]*Queue    // by id, also those that are gone
	named     map[string]*Queue    // the others by name
	watched   map[string]*Queue    // by id: those that are gone or undecided, or may expire
	bindings  map[string]routing.Binding
	bound     map[routing.Binding]string // their ids
	consumers map[string]*Consumer

	from      index[string]         // bindings by their source
	to        index[routing.Target] // bindings by their target
	consuming index[string]         // consumers by their queue
	owned     index[Owner]          // exclusive queues, also those that are gone
	questions index[Owner]          // the keys of queues and consumers whose gateway owes an answer

	abandonedQueues    map[string]*Queue    // by id, without those that are gone or undecided
	abandonedExchanges map[string]*Exchange // by id

	policies   PolicySet
	unfinished map[string]*Queue // by id: see Unfinished
}

// New returns the topology of a virtual host without entries.
func New(name string) *Topology {
	t := &Topology{
		name: name, entries: map[string]string{}, gateways: map[string]*Gateway{}, exchanges: map[string]*Exchange{},
		queues: map[string]*Queue{}, named: map[string]*Queue{}, watched: map[string]*Queue{},
		bindings: map[string]routing.Binding{}, bound: map[routing.Binding]string{}, consumers: map[string]*Consumer{},
		from: index[string]{}, to: index[routing.Target]{}, consuming: index[string]{}, owned: index[Owner]{}, questions: index[Owner]{},
		abandonedQueues: map[string]*Queue{}, abandonedExchanges: map[string]*Exchange{}, unfinished: map[string]*Queue{},
	}
	for name, kind := range map[string]string{
		"": routing.Direct, "amq.direct": routing.Direct, "amq.fanout": routing.Fanout, "amq.topic": routing.Topic,
		"amq.headers": routing.Headers, "amq.match": routing.Headers,
	} {
		t.exchanges[name] = &Exchange{Name: name, Type: kind, Durable: true}
		t.router.Declare(name, kind, "")
	}
	return t
}

// Apply makes changes that lead from one stored state to another. It returns the ids of the queues whose entry or consumers have changed.
func (t *Topology) Apply(changes Changes) (queues []string) {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(changes)), func(key string) bool {
		return !isEntryKey(key) || changes[key] == t.entries[key]
	})
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(strings.IndexByte(order, a[0])-strings.IndexByte(order, b[0]), cmp.Compare(a, b))
	})
	for _, key := range slices.Backward(keys) {
		if id := t.set(key, ""); id != "" {
			queues = append(queues, id)
		}
	}
	for _, key := range keys {
		if id := t.set(key, changes[key]); id != "" {
			queues = append(queues, id)
		}
	}
	slices.Sort(queues)
	return slices.Compact(queues)
}

// Clone returns a copy that shares nothing which changes.
func (t *Topology) Clone() *Topology {
	c := New(t.name)
	c.Apply(t.entries)
	return c
}

// Complete adds to changes the deletion of all keys that they lack. Apply then replaces the whole state.
func (t *Topology) Complete(changes Changes) {
	for key := range t.entries {
		if _, ok := changes[key]; !ok {
			changes[key] = ""
		}
	}
}

// set replaces one entry. It returns the id of the queue that this concerns, or "".
func (t *Topology) set(key, value string) (queue string) {
	if old := t.entries[key]; old != "" {
		queue = t.list(key, old, false)
		t.bytes -= int64(len(old) + entryCost)
	}
	if place(t.entries, key, value, value != ""); value != "" {
		queue = t.list(key, value, true)
		t.bytes += int64(len(value) + entryCost)
	}
	return queue
}

// list adds an entry to the indexes, or takes it out of them.
func (t *Topology) list(key, value string, present bool) (queue string) {
	switch prefix, id := splitKey(key); prefix {
	case GatewayPrefix:
		g := &Gateway{ID: id}
		decode(value, g.fields())
		place(t.gateways, id, g, present)
	case PolicyPrefix:
		t.listPolicy(id, value, present)
	case ExchangePrefix:
		x := &Exchange{ID: id}
		decode(value, x.fields())
		if !Reserved(x.Name) {
			t.listExchange(t.governed(x), present)
		}
	case QueuePrefix:
		t.listQueue(DecodeQueue(id, value), present)
		return id
	case BindingPrefix:
		var b routing.Binding
		decode(value, bindingFields(&b))
		t.listBinding(id, b, present)
	case ConsumerPrefix:
		c := &Consumer{ID: id}
		decode(value, c.fields())
		place(t.consumers, id, c, present)
		t.consuming.set(c.Queue, id, present)
		t.questions.set(c.Owner, key, present && unanswered(c.Asked))
		return c.Queue
	}
	return ""
}

func (t *Topology) listExchange(x *Exchange, present bool) {
	place(t.abandonedExchanges, x.ID, x, present && x.Abandoned)
	if place(t.exchanges, x.Name, x, present); present {
		alternate, _ := (x.Policy + x.Args).Get(alternateExchange).Text()
		t.router.Declare(x.Name, x.Type, alternate)
		t.router.Configure(x.Name, x.Args, t.queueName)
		for id := range t.from[x.Name] { // if only its entry has changed
			t.route(t.bindings[id], true)
		}
	} else {
		t.router.Remove(x.Name)
	}
}

func (t *Topology) listQueue(q *Queue, present bool) {
	place(t.queues, q.ID, q, present)
	place(t.watched, q.ID, q, present && (q.Gone || q.Unless > 0 || q.Expires > 0))
	place(t.unfinished, q.ID, q, present && q.Governed && !q.Gone && (q.Hindrance != "" || q.Changing()))
	place(t.abandonedQueues, q.ID, q, present && q.Abandoned && !q.Gone && q.Unless == 0)
	if q.Owner != (Owner{}) {
		t.questions.set(q.Owner, QueuePrefix+q.ID, present && !q.Gone && unanswered(q.Asked))
		t.owned.set(q.Owner, q.ID, present)
	}
	if q.Gone { // its bindings route nothing, so an alternate exchange gets their messages
		for id := range t.to[routing.Target{Name: q.ID}] {
			t.route(t.bindings[id], !present)
		}
		return
	}
	place(t.named, q.Name, q, present)
	t.route(routing.Binding{Key: q.Name, Target: routing.Target{Name: q.ID}}, present)
}

func (t *Topology) listBinding(id string, b routing.Binding, present bool) {
	place(t.bindings, id, b, present)
	place(t.bound, b, id, present)
	t.from.set(b.Source, id, present)
	t.to.set(b.Target, id, present)
	if present {
		t.routerBytes += b.Bytes()
	} else {
		t.routerBytes -= b.Bytes()
	}
	t.route(b, present)
}

func (t *Topology) route(b routing.Binding, present bool) {
	if q := t.queues[b.Target.Name]; present && (b.Target.Exchange || q == nil || !q.Gone) {
		t.router.Bind(b)
	} else {
		t.router.Unbind(b)
	}
}

// Router returns the router. Its targets are ids of queues.
func (t *Topology) Router() *routing.Router { return &t.router }

// Gateway returns a gateway by its id, or nil.
func (t *Topology) Gateway(id string) *Gateway { return t.gateways[id] }

// Exchange returns an exchange by its name, or nil.
func (t *Topology) Exchange(name string) *Exchange { return t.exchanges[name] }

// Queue returns a queue by its name, or nil.
func (t *Topology) Queue(name string) *Queue { return t.named[name] }

// QueueByID returns a queue by its id, also one that is gone, or nil.
func (t *Topology) QueueByID(id string) *Queue { return t.queues[id] }

// Alive reports whether the queue with an id exists, and is not gone.
func (t *Topology) Alive(id string) bool { return t.queues[id] != nil && !t.queues[id].Gone }

// Consumers returns how many consumers the queue with an id has.
func (t *Topology) Consumers(queue string) int { return len(t.consuming[queue]) }

// FirstConsumer returns one consumer of the queue with an id, or nil. All gateways choose the same: the single active one, or the oldest of one gateway.
func (t *Topology) FirstConsumer(queue string) (first *Consumer) {
	for id := range t.consuming[queue] {
		if c := t.consumers[id]; first == nil || cmp.Or(cmp.Compare(c.Turn, first.Turn), len(c.ID)-len(first.ID), cmp.Compare(c.ID, first.ID)) < 0 {
			first = c
		}
	}
	return first
}

// ConsumerState reports whether the consumer with an id exists, and whether it may get messages.
func (t *Topology) ConsumerState(consumer string) (exists, active bool) {
	c := t.consumers[consumer]
	if c == nil || !t.Alive(c.Queue) {
		return false, false
	}
	if t.queues[c.Queue].SingleActive {
		for id := range t.consuming[c.Queue] {
			if t.consumers[id].Turn < c.Turn {
				return true, false
			}
		}
	}
	return true, true
}

// Counts returns how many queues, exchanges, bindings and consumers there are.
func (t *Topology) Counts() (queues, exchanges, bindings, consumers int) {
	return len(t.named), len(t.exchanges), len(t.bindings), len(t.consumers)
}

// AllGateways yields the gateways in any order.
func (t *Topology) AllGateways() iter.Seq[*Gateway] { return maps.Values(t.gateways) }

// AllExchanges yields the exchanges in any order.
func (t *Topology) AllExchanges() iter.Seq[*Exchange] { return maps.Values(t.exchanges) }

// AllQueues yields the queues that are not gone, in any order.
func (t *Topology) AllQueues() iter.Seq[*Queue] { return maps.Values(t.named) }

// AllBindings yields the bindings in any order, without those of the default exchange.
func (t *Topology) AllBindings() iter.Seq[routing.Binding] { return maps.Values(t.bindings) }

// AllConsumers yields the consumers in any order.
func (t *Topology) AllConsumers() iter.Seq[*Consumer] { return maps.Values(t.consumers) }

// Watched yields the queues that are gone or undecided, or may expire, in any order.
func (t *Topology) Watched() iter.Seq[*Queue] { return maps.Values(t.watched) }
