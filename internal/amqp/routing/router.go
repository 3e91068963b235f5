package routing

import (
	"slices"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// The types of exchanges.
const (
	Direct  = "direct"
	Fanout  = "fanout"
	Topic   = "topic"
	Headers = "headers"
	Hash    = "x-consistent-hash"
	Delayed = "x-delayed-message"
)

// Target is where a binding leads: a queue by its id, or an exchange by its name.
type Target struct {
	Name     string
	Exchange bool
}

// Binding leads the messages of an exchange that match it to a target.
type Binding struct {
	Source string
	Key    string
	Args   wire.Table
	Target Target
}

// Bytes returns about how much memory a router takes for the binding, in any type of exchange.
func (b Binding) Bytes() int64 {
	n := bindingBytes + int64(len(b.Key))
	for range b.Args.All() {
		n += argumentBytes
	}
	return n
}

// The parts of [Binding.Bytes].
const (
	bindingBytes  = 224
	argumentBytes = 48
)

// targets counts the bindings of each target. Bindings that differ only in what their exchange ignores share a place.
// Most keys have one target, and need no map.
type targets struct {
	one    Target
	count  int // of one, which is then not among the others
	others map[Target]int
}

func (t *targets) add(to Target, n int) {
	switch {
	case t.count > 0 && t.one == to, t.empty():
		t.one, t.count = to, max(t.count+n, 0)
	case t.others[to]+n <= 0:
		delete(t.others, to)
	case t.others == nil:
		t.others = map[Target]int{to: n}
	default:
		t.others[to] += n
	}
	if t.count == 0 {
		t.one = Target{}
	}
	if len(t.others) == 0 {
		t.others = nil
	}
}

func (t targets) empty() bool { return t.count == 0 && len(t.others) == 0 }

func (t targets) appendTo(dst []Target) []Target {
	if t.count > 0 {
		dst = append(dst, t.one)
	}
	for to := range t.others {
		dst = append(dst, to)
	}
	return dst
}

type exchange struct {
	kind      string // whose rules it follows
	delays    bool
	alternate string
	byKey     map[string]targets // a fanout has only the key ""
	patterns  node
	filters   map[Binding]filter
	hash      *rendezvous // only for the kind Hash
}

// Router has the exchanges and bindings of a virtual host. The zero Router has none. Route may run beside other calls of Route.
type Router struct {
	exchanges map[string]*exchange
	delaying  int // how many of them
}

// Declare adds an exchange without bindings. The exchange alternate, unless it is "", gets the messages that match no binding.
func (r *Router) Declare(name, kind, alternate string) {
	if r.exchanges == nil {
		r.exchanges = map[string]*exchange{}
	}
	r.Remove(name)
	r.exchanges[name] = &exchange{kind: kind, alternate: alternate, byKey: map[string]targets{}, filters: map[Binding]filter{}}
}

// Configure gives an exchange its arguments. It must follow Declare at once. queueName returns the name of the queue with an id.
func (r *Router) Configure(name string, args wire.Table, queueName func(id string) string) {
	x := r.exchanges[name]
	if x.kind == Delayed {
		x.kind, x.delays = RoutesAs(x.kind, args), true
		r.delaying++
	}
	if x.kind == Hash {
		x.hash = &rendezvous{header: args.Get(HashHeader), property: args.Get(HashProperty), weights: map[Binding]uint64{}, queueName: queueName}
	}
}

// Delays reports whether an exchange has the type Delayed.
func (r *Router) Delays() bool { return r.delaying > 0 }

// Remove removes an exchange, and the bindings whose source it is.
func (r *Router) Remove(name string) {
	if x := r.exchanges[name]; x != nil && x.delays {
		r.delaying--
	}
	delete(r.exchanges, name)
}

// Bind adds a binding that the router does not have. It ignores a binding whose source does not exist.
func (r *Router) Bind(b Binding) { r.count(b, 1) }

// Unbind removes a binding that Bind has added.
func (r *Router) Unbind(b Binding) { r.count(b, -1) }

func (r *Router) count(b Binding, n int) {
	switch x := r.exchanges[b.Source]; {
	case x == nil:
	case x.kind == Topic:
		x.patterns.count(pathOf(b.Key), b.Target, n)
	case x.kind == Headers && n > 0:
		x.filters[b] = newFilter(b.Args)
	case x.kind == Headers:
		delete(x.filters, b)
	case x.kind == Hash && n > 0:
		x.hash.weights[b] = max(Weight(b.Key), 1)
	case x.kind == Hash:
		delete(x.hash.weights, b)
	default:
		if x.kind == Fanout {
			b.Key = ""
		}
		t := x.byKey[b.Key]
		t.add(b.Target, n)
		if t.empty() {
			delete(x.byKey, b.Key)
		} else {
			x.byKey[b.Key] = t
		}
	}
}

// Message has what decides a route.
type Message struct {
	Key        string // of the publish
	Headers    wire.Table
	Properties *wire.Properties // nil only within [Router.Route]
}

// Route says where a message goes.
type Route struct {
	Queues   []string      // ids, ascending and each once
	Delayers []string      // the exchanges at which it waits, likewise
	Delay    time.Duration // for so long
	BadDelay bool          // it has passed a delayed exchange, because its header is invalid
}

// Len returns the number of its queues and delayed exchanges.
func (r Route) Len() int { return len(r.Queues) + len(r.Delayers) }

// Route returns the ids of the queues that a message with some keys and headers can reach, now or later.
// It passes through delayed exchanges, and follows all bindings of a hash exchange. Otherwise it is Follow.
func (r *Router) Route(budget *Budget, name string, keys []string, headers wire.Table) []string {
	return r.Follow(budget, name, keys, &Message{Headers: headers}).Queues
}

// Follow returns the route of a message from an exchange on. keys are all its routing keys, each once.
// The route is empty if it exceeds the budget. nil stands for a new budget.
func (r *Router) Follow(budget *Budget, name string, keys []string, m *Message) (route Route) {
	if budget == nil {
		budget = new(Budget)
	}
	seen, delayKnown := map[string]bool{}, m.Properties == nil
	var values map[string]wire.Value
	for next := append(make([]Target, 0, 8), Target{name, true}); len(next) > 0; {
		to := next[len(next)-1]
		next = next[:len(next)-1]
		if !to.Exchange {
			route.Queues = append(route.Queues, to.Name)
			continue
		}
		x := r.exchanges[to.Name]
		if x == nil || seen[to.Name] {
			continue
		}
		seen[to.Name] = true
		if x.delays && !delayKnown {
			delay, valid := DelayOf(m.Headers)
			route.Delay, route.BadDelay, delayKnown = delay, !valid, true
		}
		if x.delays && route.Delay > 0 {
			route.Delayers = append(route.Delayers, to.Name)
			continue
		}
		if x.kind == Headers && values == nil {
			values = plainValues(m.Headers)
		}
		next = x.match(next, keys, m, values, budget)
		if budget.Exceeded() {
			return Route{}
		}
	}
	slices.Sort(route.Delayers)
	slices.Sort(route.Queues)
	route.Queues = slices.Compact(route.Queues)
	return route
}

// match appends the targets of the bindings that match, or else the alternate exchange.
func (x *exchange) match(dst []Target, keys []string, m *Message, headers map[string]wire.Value, budget *Budget) []Target {
	before := len(dst)
	switch x.kind {
	case Fanout:
		dst = x.byKey[""].appendTo(dst)
	case Direct:
		budget.spend(lookupSteps * len(keys))
		for _, key := range keys {
			dst = x.byKey[key].appendTo(dst)
		}
	case Topic:
		dst = x.patterns.match(dst, keys, budget)
	case Hash:
		dst = x.hash.match(dst, m, budget)
	case Headers:
		for b, f := range x.filters {
			if budget.spend(1+len(f.fields)) && f.accepts(headers) {
				dst = append(dst, b.Target)
			}
		}
	}
	if len(dst) == before && x.alternate != "" {
		dst = append(dst, Target{x.alternate, true})
	}
	return dst
}
