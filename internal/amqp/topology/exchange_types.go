package topology

import (
	"slices"

	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// RoutesAs returns the type whose rules the exchange follows.
func (x *Exchange) RoutesAs() string { return routing.RoutesAs(x.Type, x.Args) }

// standardType reports whether AMQP itself has a type.
func standardType(kind string) bool {
	return slices.Contains([]string{routing.Direct, routing.Fanout, routing.Topic, routing.Headers}, kind)
}

// checkTypeArguments checks the arguments that the type of a new exchange reads. what describes the exchange.
func (x *Exchange) checkTypeArguments(what string) error {
	header, property := x.Args.Get(routing.HashHeader), x.Args.Get(routing.HashProperty)
	name, _ := property.Text()
	switch kind := x.RoutesAs(); {
	case standardType(kind):
	case kind != routing.Hash:
		return invalidArgument(routing.DelayedType, what, "it must be direct, fanout, topic, headers or x-consistent-hash")
	case header.Kind != 0 && property.Kind != 0:
		return invalidArgument(routing.HashHeader, what, "give either hash-header or hash-property")
	case header.Kind != 0 && header.Kind != wire.KindString:
		return invalidArgument(routing.HashHeader, what, "it must be the name of a header")
	case property.Kind != 0 && !slices.Contains([]string{"message_id", "correlation_id", "timestamp"}, name):
		return invalidArgument(routing.HashProperty, what, "it must be message_id, correlation_id or timestamp")
	}
	return nil
}

// compareTypeArguments refuses x if the exchange with its name and its type routes by other arguments.
// Only an import asks this. RabbitMQ's plugins accept such a declaration from a program, and keep the old arguments.
func (t *Topology) compareTypeArguments(x *Exchange) error {
	old := t.exchanges[x.Name]
	if old == nil || old.Type != x.Type {
		return nil
	}
	of := func(name string) difference { return difference{name, x.Args.Get(name), old.Args.Get(name)} }
	var all []difference
	if old.Type == routing.Delayed {
		all = append(all, of(routing.DelayedType))
	}
	if old.RoutesAs() == routing.Hash {
		all = append(all, of(routing.HashHeader), of(routing.HashProperty))
	}
	return inequivalent(t.describe("exchange", x.Name), all)
}

// checkBinding returns why a new binding does not fit the type of its source, or nil.
func (t *Topology) checkBinding(b routing.Binding) error {
	switch kind := t.exchanges[b.Source].RoutesAs(); {
	case kind == routing.Headers && !routing.ValidMatch(b.Args):
		return wire.Errorf(wire.PreconditionFailed, "Invalid x-match field value '%v'; expected all, any, all-with-x, or any-with-x", b.Args.Get("x-match"))
	case kind == routing.Hash && routing.Weight(b.Key) == 0:
		return wire.Errorf(wire.PreconditionFailed, "the binding key '%.40s' is not a weight; give a whole number from 1 to %d for %s",
			b.Key, routing.MaxWeight, t.describe("exchange", b.Source))
	}
	return nil
}

// queueName returns the name of the queue with an id. So a queue that is declared again gets the same keys of a hash exchange.
func (t *Topology) queueName(id string) string {
	if q := t.queues[id]; q != nil {
		return q.Name
	}
	return id
}
