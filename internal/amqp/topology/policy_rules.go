package topology

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/amqp/pattern"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// Policy gives settings to the queues and exchanges whose names match its pattern. Nobody changes one that is in a PolicySet.
type Policy struct {
	ID, Name, Pattern, ApplyTo string
	Operator                   bool
	Priority                   int64
	Definition                 wire.Table // as it was given, also with keys that have no effect
	// Unsupported names a key or a value that Perdure lacks. The policy then sets nothing, but still hides those of a lower priority.
	Unsupported string

	pattern pattern.Pattern
	kinds   []string // that it applies to: exchangeKind, and types of queues
}

const (
	exchangeKind = "exchange"

	deadExchange = "dead-letter-exchange"
	deadKey      = "dead-letter-routing-key"
	deadStrategy = "dead-letter-strategy"
	overflow     = "overflow"
)

// The keys of policies. A queue has each as an argument with x- before it.
var (
	// Of limitKeys, the lowest number of the argument, the policy and the operator policy counts.
	limitKeys = []string{"message-ttl", "expires", "max-length", "max-length-bytes", "delivery-limit", "consumer-timeout"}
	// routeKeys are not for operator policies.
	routeKeys = []string{deadExchange, deadKey, deadStrategy, alternateExchange}
	// idleKeys only say how RabbitMQ stores or replicates a queue or a stream.
	idleKeys = []string{
		"ha-mode", "ha-params", "ha-sync-mode", "ha-sync-batch-size", "ha-promote-on-shutdown", "ha-promote-on-failure", "queue-mode", "queue-version",
		"queue-leader-locator", "queue-master-locator", "target-group-size", "initial-cluster-size", "max-in-memory-length", "max-in-memory-bytes",
		"max-age", "stream-max-segment-size-bytes", "stream-filter-size-bytes",
	}
	// foreignKeys make RabbitMQ pass over a whole policy for a type of queue.
	foreignKeys = map[string][]string{
		classic: {
			"max-age", "stream-max-segment-size-bytes", "initial-cluster-size", "delivery-limit", deadStrategy,
			"max-in-memory-length", "max-in-memory-bytes", "target-group-size",
		},
		quorum: {
			"max-priority", "queue-mode", "ha-mode", "ha-params", "ha-sync-mode", "ha-promote-on-shutdown", "ha-promote-on-failure",
			"queue-master-locator", "max-age", "stream-max-segment-size-bytes", "initial-cluster-size",
		},
	}
	// kindsOf has the values of ApplyTo.
	kindsOf = map[string][]string{
		"all": {exchangeKind, classic, quorum}, "exchanges": {exchangeKind}, "queues": {classic, quorum},
		"classic_queues": {classic}, "quorum_queues": {quorum}, "streams": {},
	}
)

// Prepare checks a policy, and makes it ready for a PolicySet. After an error it matches nothing.
func (p *Policy) Prepare() (err error) {
	p.ApplyTo, p.Definition, p.Unsupported, p.kinds = cmp.Or(p.ApplyTo, "all"), p.Definition.Sorted(), "", nil
	switch {
	case p.Name == "" || len(p.Name) > wire.MaxShort || !utf8.ValidString(p.Name):
		return fmt.Errorf("its name must have 1 to %d bytes of UTF-8", wire.MaxShort)
	case kindsOf[p.ApplyTo] == nil:
		return fmt.Errorf("apply-to is %.40q, and must be one of %q", p.ApplyTo, slices.Sorted(maps.Keys(kindsOf)))
	case len(p.Pattern) > maxPattern || len(p.Definition) > maxDefinition:
		return fmt.Errorf("its pattern may have %d bytes, and its definition %d", maxPattern, maxDefinition)
	}
	p.pattern, err = pattern.Compile(p.Pattern)
	if errors.Is(err, pattern.ErrLarge) {
		return err
	}
	if err != nil {
		return fmt.Errorf("its pattern cannot be read: %w; write it in the syntax of RE2", err)
	}
	for key, v := range p.Definition.All() {
		_, isNumber := v.Int()
		switch {
		case slices.Contains(limitKeys, key) && !isNumber:
			return fmt.Errorf("%s must be a whole number", key)
		case (key == overflow || slices.Contains(routeKeys, key)) && v.Kind != wire.KindString:
			return fmt.Errorf("%s must be a text", key)
		}
		p.Unsupported = cmp.Or(p.Unsupported, p.lacks(key, v))
	}
	p.kinds = slices.DeleteFunc(slices.Clone(kindsOf[p.ApplyTo]), func(kind string) bool {
		return slices.ContainsFunc(foreignKeys[kind], func(key string) bool { return p.Definition.Get(key).Kind != 0 })
	})
	return nil
}

// lacks describes a key or a value that Perdure does not support, or returns "".
func (p *Policy) lacks(key string, v wire.Value) string {
	check := between(0, math.MaxInt64)
	switch at := slices.IndexFunc(arguments, func(a argument) bool { return a.name == "x-"+key }); {
	case slices.Contains(idleKeys, key):
		return ""
	case key != overflow && !slices.Contains(limitKeys, key) && !slices.Contains(routeKeys, key):
		return key
	case p.Operator && slices.Contains(routeKeys, key):
		return key + " in an operator policy"
	case key == alternateExchange:
		check = exchangeName
	case at >= 0:
		check = arguments[at].check
	}
	if problem := check(v); problem != "" {
		return "this " + key + " (" + problem + ")"
	}
	return ""
}

func (p *Policy) fits(name, kind string) bool {
	return slices.Contains(p.kinds, kind) && p.pattern.Matches(name)
}

// PassedOver says why a policy does not apply to a queue that its pattern and its apply-to select. Otherwise it returns "".
func (p *Policy) PassedOver(q *Queue) string {
	kind := queueType(q.Args)
	if q.takesReplies() || slices.Contains(p.kinds, kind) || !slices.Contains(kindsOf[p.ApplyTo], kind) {
		return ""
	}
	for _, key := range foreignKeys[kind] {
		if p.Definition.Get(key).Kind != 0 && p.pattern.Matches(q.Name) {
			return fmt.Sprintf("%s queues ignore the whole policy, because they cannot have %s; give them a policy without that key", kind, key)
		}
	}
	return ""
}

// values returns the name of a policy, which may be nil, and what it sets.
func (p *Policy) values() (name string, _ wire.Table) {
	switch {
	case p == nil:
		return "", ""
	case p.Unsupported != "":
		return p.Name, ""
	}
	return p.Name, p.Definition
}

// Effect says which policies apply to a queue or an exchange, and has their merged definition. It is zero if none applies.
type Effect struct {
	Policy, OperatorPolicy string
	Definition             wire.Table
}

// PolicySet has prepared policies, the highest priority first. A set never changes, so its reader needs no lock.
type PolicySet []*Policy

// With returns the set with one more policy.
func (s PolicySet) With(p *Policy) PolicySet {
	at, _ := slices.BinarySearchFunc(s, p, func(a, b *Policy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return slices.Concat(s[:at], PolicySet{p}, s[at:])
}

// Find returns a policy or an operator policy by its name, or nil.
func (s PolicySet) Find(name string, operator bool) *Policy {
	for _, p := range s {
		if p.Name == name && p.Operator == operator {
			return p
		}
	}
	return nil
}

func (s PolicySet) choose(name, kind string, operator bool) *Policy {
	for _, p := range s {
		if p.Operator == operator && p.fits(name, kind) {
			return p
		}
	}
	return nil
}

// Ties returns a warning for each policy that loses only by its name. kind is "exchange", or the type of a queue.
func (s PolicySet) Ties(name, kind string) (warnings []string) {
	for _, operator := range []bool{false, true} {
		first := s.choose(name, kind, operator)
		for _, p := range s {
			if first != nil && p != first && p.Operator == operator && p.Priority == first.Priority && p.fits(name, kind) {
				warnings = append(warnings, fmt.Sprintf("the policies %q and %q have one priority and match the same names; "+
					"RabbitMQ may take either, and Perdure takes the first", first.Name, p.Name))
			}
		}
	}
	return warnings
}

// ForExchange returns the effect on an exchange, and the values that override its arguments.
func (s PolicySet) ForExchange(name string, args wire.Table) (e Effect, overrides wire.Table) {
	e.Policy, e.Definition = s.choose(name, exchangeKind, false).values()
	if v := e.Definition.Get(alternateExchange); v.Kind != 0 && args.Get(alternateExchange).Kind == 0 {
		overrides = wire.NewTable(wire.Field{Name: alternateExchange, Value: v})
	}
	return e, overrides
}

// ForQueue is ForExchange for a queue. The values are in the order of their names.
func (s PolicySet) ForQueue(name string, args wire.Table) (e Effect, overrides wire.Table) {
	var capping wire.Table
	kind := queueType(args)
	e.Policy, e.Definition = s.choose(name, kind, false).values()
	e.OperatorPolicy, capping = s.choose(name, kind, true).values()
	for key, v := range capping.All() {
		if slices.Contains(limitKeys, key) {
			v = stricter(v, e.Definition.Get(key))
		}
		e.Definition = e.Definition.With(wire.Field{Name: key, Value: v}).Sorted()
	}
	hasExchange := e.Definition.Get(deadExchange).Kind != 0 || args.Get("x-"+deadExchange).Kind != 0
	for key, v := range e.Definition.All() {
		own, wins := args.Get("x-"+key), false
		switch key {
		case overflow:
			wins = own.Kind == 0 || kind == quorum && own != v
		case deadExchange, deadStrategy:
			wins = own.Kind == 0
		case deadKey:
			wins = own.Kind == 0 && hasExchange
		default:
			wins = slices.Contains(limitKeys, key) && stricter(v, own) != own
		}
		if wins {
			overrides += wire.NewTable(wire.Field{Name: "x-" + key, Value: v})
		}
	}
	return e, overrides
}

// stricter returns the lower of two limits, and b if they are equal. A negative one is no limit, and b may be missing.
func stricter(a, b wire.Value) wire.Value {
	x, _ := a.Int()
	y, given := b.Int()
	if !given || x >= 0 && (y < 0 || x < y) {
		return a
	}
	return b
}
