package amqpapi

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
)

type exchange struct {
	*topology.Exchange
	vhost string
}

func listExchanges(c *call) (any, error) {
	hosts, err := c.hosts()
	if err == nil && !c.has("exchange") {
		err = c.hold(sizesOf(hosts...).exchanges * itemBytes)
	}
	if err != nil {
		return nil, err
	}
	var all []exchange
	for _, h := range hosts {
		h.View(func(t *topology.Topology) {
			for x := range t.AllExchanges() {
				if c.wants("exchange", x.Name) {
					all = append(all, exchange{x, h.Name})
				}
			}
		})
	}
	slices.SortFunc(all, func(a, b exchange) int { return cmp.Or(cmp.Compare(a.vhost, b.vhost), cmp.Compare(a.Name, b.Name)) })
	return list(c, "exchange", all, func(x exchange) object {
		return object{
			{"name", x.Name}, {"vhost", x.vhost}, {"type", x.Type}, {"durable", x.Durable}, {"auto_delete", x.AutoDelete}, {"internal", x.Internal},
			{"arguments", x.Args}, {"policy", optional(x.Effect.Policy)},
		}
	})
}

func declareExchange(c *call) (any, error) {
	b := c.readBody(maxBody)
	m := &wire.Method{
		ID: wire.ExchangeDeclare, Exchange: c.names["exchange"], Type: cmp.Or(b.short("type"), routing.Direct), Args: b.arguments(),
		Durable: b.flag("durable", true), AutoDelete: b.flag("auto_delete", false), Internal: b.flag("internal", false),
	}
	if b.err != nil {
		return nil, b.err
	}
	return c.declare(m)
}

func deleteExchange(c *call) (any, error) {
	return c.change(&wire.Method{ID: wire.ExchangeDelete, Exchange: c.names["exchange"], IfUnused: c.query.ifUnused})
}
