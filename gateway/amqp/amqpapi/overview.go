package amqpapi

import (
	"cmp"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm"
)

// dialect is the version of RabbitMQ whose API this one follows. Frameworks check it.
const dialect = "4.2.0"

func identity() object {
	return object{{"product_name", "Perdure"}, {"product_version", version.Build()}, {"rabbitmq_version", dialect}}
}

func overview(c *call) (any, error) {
	hosts, err := c.hosts()
	if err != nil {
		return nil, err
	}
	queues, err := c.countAll(hosts)
	if err != nil {
		return nil, err
	}
	s, sum := sizesOf(hosts...), sumOf(queues)
	totals := object{{"queues", len(queues)}, {"exchanges", s.exchanges}, {"consumers", s.consumers}}
	if c.may(realm.MayReadRealm) && c.query.shows("object_totals") {
		if err := c.incomplete(); err != nil {
			return nil, err
		}
		for _, kind := range []amqpview.Kind{amqpview.Connections, amqpview.Channels} {
			n, err := c.countAtGateways(kind)
			if err != nil {
				return nil, err
			}
			totals = append(totals, member{string(kind), n})
		}
	}
	var types []object
	for _, name := range strings.Fields("direct fanout headers topic x-consistent-hash x-delayed-message") {
		types = append(types, object{{"name", name}, {"enabled", true}})
	}
	return slices.Concat(identity(), object{
		{"management_version", dialect}, {"cluster_name", c.host.Definition().Name}, {"node", nodeName(c.host.Name())},
		{"rates_mode", "basic"}, {"disable_stats", false}, {"exchange_types", types}, {"listeners", c.listeners()},
		{"object_totals", totals}, {"queue_totals", sum.lengths(&c.query)}, {"message_stats", sum.stats(&c.query)},
	}, unmeasured()), nil
}

// unmeasured returns the members without which rabbitmqadmin 2 refuses an overview.
func unmeasured() object {
	var churn object
	for _, name := range strings.Fields("connection_created connection_closed channel_created channel_closed queue_declared queue_created queue_deleted") {
		churn = append(churn, member{name, 0})
	}
	return object{{"erlang_version", "0"}, {"erlang_full_version", "none"}, {"statistics_db_event_queue", 0}, {"churn_rates", churn}}
}

// listeners describes the gateway and the API of this server.
func (c *call) listeners() []object {
	row := func(address, protocol, withTLS string) object {
		if c.web.TLS {
			protocol = withTLS
		}
		host, port := splitAddress(address)
		return object{{"node", nodeName(c.host.Name())}, {"protocol", protocol}, {"ip_address", host}, {"port", port}}
	}
	return []object{row(c.web.Door, "amqp", "amqp/ssl"), row(c.web.Address, "http", "https")}
}

func (c *call) may(p realm.Permission) bool { return c.host.PermitAll(c.who, p) == nil }

func whoami(c *call) (any, error) {
	tags := rabbit.TagsOf(c.host.Definition().Security, c.who.Subject)
	if len(tags) == 0 {
		tags = []string{"management"}
	}
	return object{{"name", c.userID()}, {"tags", tags}}, nil
}

func clusterName(c *call) (any, error) { return object{{"name", c.host.Definition().Name}}, nil }

// featureFlags has no stream_queue, because the gateway has no streams.
func featureFlags(c *call) (any, error) {
	var all []object
	for _, name := range []string{"implicit_default_bindings", "quorum_queue"} {
		all = append(all, object{{"name", name}, {"state", "enabled"}, {"stability", "required"}, {"provided_by", "perdure"}, {"desc", ""}, {"doc_url", ""}})
	}
	return list(c, "", all, asIs)
}

func (c *call) metadataOf(h *vhost.Host) object {
	v := cmp.Or(rabbit.HostIn(c.host.Definition(), h.Name), &realm.VirtualHost{})
	return object{{"description", v.Description}, {"tags", splitTags(v.Tags)}, {"default_queue_type", defaultTypeOf(h)}}
}

func defaultTypeOf(h *vhost.Host) (kind string) {
	h.View(func(t *topology.Topology) { kind = t.DefaultQueueType() })
	return kind
}

func listHosts(c *call) (any, error) {
	hosts, err := c.hosts()
	if err != nil {
		return nil, err
	}
	all, err := c.countAll(hosts)
	if err != nil {
		return nil, err
	}
	queues := byHost(all)
	return list(c, "vhost", hosts, func(h *vhost.Host) object {
		sum, metadata := sumOf(queues[h]), c.metadataOf(h)
		return slices.Concat(object{
			{"name", h.Name}, {"metadata", metadata}, {"tracing", false}, {"cluster_state", object{{nodeName(c.host.Name()), "running"}}},
			{"message_stats", sum.stats(&c.query)},
		}, metadata, sum.lengths(&c.query))
	})
}
