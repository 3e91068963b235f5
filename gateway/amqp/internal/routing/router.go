package routing

import (
	"slices"

	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

// The types of exchanges.
const (
	Direct  = "direct"
	Fanout  = "fanout"
	Topic   = "topic"
	Headers = "headers"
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
	kind      string
	alternate string
	byKey     map[string]targets // a fanout has only the key ""
	patterns  node
	filters   map[Binding]filter
}

// Router has the exchanges and bindings of a virtual host. The zero Router has none. Route may run beside other calls of Route.
type Router struct{ exchanges map[string]*exchange }

// Declare adds an exchange without bindings. The exchange alternate, unless it is "", gets the messages that match no binding.
func (r *Router) Declare(name, kind, alternate string) {
	if r.exchanges == nil {
		r.exchanges = map[string]*exchange{}
	}
	r.exchanges[name] = &exchange{kind: kind, alternate: alternate, byKey: map[string]targets{}, filters: map[Binding]filter{}}
}

// Remove removes an exchange, and the bindings whose source it is.
func (r *Router) Remove(name string) { delete(r.exchanges, name) }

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

// Route returns the ids of the queues that get a message, ascending and each once. keys are its routing keys, each once.
// It returns none if it exceeds the budget. nil stands for a new budget.
func (r *Router) Route(budget *Budget, name string, keys []string, headers wire.Table) (dst []string) {
	if budget == nil {
		budget = new(Budget)
	}
	seen := map[string]bool{}
	var values map[string]wire.Value
	for next := append(make([]Target, 0, 8), Target{name, true}); len(next) > 0; {
		to := next[len(next)-1]
		next = next[:len(next)-1]
		if !to.Exchange {
			dst = append(dst, to.Name)
			continue
		}
		if x := r.exchanges[to.Name]; x != nil && !seen[to.Name] {
			seen[to.Name] = true
			if x.kind == Headers && values == nil {
				values = plainValues(headers)
			}
			next = x.match(next, keys, values, budget)
			if budget.Exceeded() {
				return nil
			}
		}
	}
	slices.Sort(dst)
	return slices.Compact(dst)
}

// match appends the targets of the bindings that match, or else the alternate exchange.
func (x *exchange) match(dst []Target, keys []string, headers map[string]wire.Value, budget *Budget) []Target {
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
