package amqpapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// binding has the name of its target, also for a queue.
type binding struct {
	routing.Binding
	host *vhost.Host
}

// propertiesKey tells the bindings between two ends apart. Without arguments, it is the same as in RabbitMQ.
func propertiesKey(b routing.Binding) string {
	key := strings.ReplaceAll(url.QueryEscape(b.Key), "~", "%7E")
	if b.Args == "" {
		return cmp.Or(key, "~")
	}
	sum := sha256.Sum256(appendJSON(nil, b.Args.Sorted()))
	return key + "~" + base64.RawURLEncoding.EncodeToString(sum[:9])
}

// hasKey reports whether a binding has a properties key. Some tools give the routing key in its place, so only the decoded keys count, as in RabbitMQ.
func hasKey(b routing.Binding, given string) bool {
	escaped, sum, _ := strings.Cut(given, "~")
	key, err := url.QueryUnescape(escaped)
	if err != nil {
		key = escaped
	}
	_, ownSum, _ := strings.Cut(propertiesKey(b), "~")
	return key == b.Key && sum == ownSum
}

// target returns the end of the path to which bindings lead, if it has one.
func (c *call) target() (_ routing.Target, given bool) {
	if c.has("queue") {
		return routing.Target{Name: c.names["queue"]}, true
	}
	return routing.Target{Name: c.names["destination"], Exchange: true}, c.has("destination")
}

// bindings returns those that the path selects, with those of the default exchange.
func (c *call) bindings() (all []binding, _ error) {
	hosts, err := c.hosts()
	if err != nil {
		return nil, err
	}
	s := sizesOf(hosts...)
	if err := c.hold((s.bindings + s.queues) * itemBytes); err != nil {
		return nil, err
	}
	target, given := c.target()
	for _, h := range hosts {
		h.View(func(t *topology.Topology) {
			eachBinding(t, func(b routing.Binding) {
				if (!given || b.Target == target) && c.wants("exchange", b.Source) {
					all = append(all, binding{b, h})
				}
			})
		})
	}
	if c.has("key") {
		all = slices.DeleteFunc(all, func(b binding) bool { return !hasKey(b.Binding, c.names["key"]) })
	}
	slices.SortFunc(all, func(a, b binding) int {
		return cmp.Or(cmp.Compare(a.host.Name, b.host.Name), cmp.Compare(a.Source, b.Source), cmp.Compare(a.Target.Name, b.Target.Name),
			cmp.Compare(a.kind(), b.kind()), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Args, b.Args))
	})
	return all, nil
}

func eachBinding(t *topology.Topology, found func(routing.Binding)) {
	for q := range t.AllQueues() {
		if listed(q) {
			found(routing.Binding{Key: q.Name, Target: routing.Target{Name: q.Name}})
		}
	}
	for b := range t.AllBindings() {
		if b.Target.Exchange {
			found(b)
		} else if t.Alive(b.Target.Name) {
			b.Target.Name = t.QueueByID(b.Target.Name).Name
			found(b)
		}
	}
}

func (b binding) kind() string {
	if b.Target.Exchange {
		return "exchange"
	}
	return "queue"
}

func listBindings(c *call) (any, error) {
	all, err := c.bindings()
	if err != nil {
		return nil, err
	}
	return list(c, "key", all, func(b binding) object {
		return object{
			{"source", b.Source}, {"vhost", b.host.Name}, {"destination", b.Target.Name}, {"destination_type", b.kind()},
			{"routing_key", b.Key}, {"arguments", b.Args}, {"properties_key", propertiesKey(b.Binding)},
		}
	})
}

// methodFor returns one of two methods, by the target of a binding.
func methodFor(b routing.Binding, ofQueue, ofExchange wire.ID) *wire.Method {
	if b.Target.Exchange {
		return &wire.Method{ID: ofExchange, Exchange: b.Source, Destination: b.Target.Name, Key: b.Key, Args: b.Args}
	}
	return &wire.Method{ID: ofQueue, Exchange: b.Source, Queue: b.Target.Name, Key: b.Key, Args: b.Args}
}

func bind(c *call) (any, error) {
	given := c.readBody(maxBody)
	b := routing.Binding{Source: c.names["exchange"], Key: given.short("routing_key"), Args: given.arguments()}
	if given.err != nil {
		return nil, given.err
	}
	b.Target, _ = c.target()
	if _, err := c.change(methodFor(b, wire.QueueBind, wire.ExchangeBind)); err != nil {
		return nil, err
	}
	escape := func(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") } // clients decode it as a path or a query
	c.w.Header().Set("Location", escape(b.Target.Name)+"/"+escape(propertiesKey(b)))
	return http.StatusCreated, nil
}

func unbind(c *call) (any, error) {
	all, err := c.bindings()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errNotFound
	}
	var methods []*wire.Method
	for _, b := range all { // several differ only in what JSON does not show, such as the width of a number
		methods = append(methods, methodFor(b.Binding, wire.QueueUnbind, wire.ExchangeUnbind))
	}
	return http.StatusNoContent, c.carryOut(all[0].host, methods...)
}
