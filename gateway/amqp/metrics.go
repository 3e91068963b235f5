package amqp

import (
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/metrics"
)

// collect reports the metrics of the gateway. It never waits for a cluster.
func (g *gateway) collect(out *metrics.Scrape) {
	type use struct{ connections, blocked, channels, consumers uint64 }
	hosts, uses := g.virtualHosts(), map[*virtualHost]use{}
	for _, c := range g.openConnections() {
		u := uses[c.vhost]
		u.connections++
		if c.blocked.Load() {
			u.blocked++
		}
		for _, ch := range c.allChannels() {
			if row, open := ch.channelRow(amqpview.Origin{}); open {
				u.channels, u.consumers = u.channels+1, u.consumers+uint64(row.Consumers)
			}
		}
		uses[c.vhost] = u
	}
	for name, v := range hosts {
		out.Count(metrics.AMQPConnections, uses[v].connections, name)
		out.Count(metrics.AMQPBlocked, uses[v].blocked, name)
		out.Count(metrics.AMQPStalled, uint64(v.stalled.Load()), name)
		out.Count(metrics.AMQPChannels, uses[v].channels, name)
		out.Count(metrics.AMQPConsumers, uses[v].consumers, name)
		if h := v.known(); h != nil {
			var queues, exchanges, bindings int
			h.View(func(t *topology.Topology) { queues, exchanges, bindings, _ = t.Counts() })
			out.Count(metrics.AMQPQueues, uint64(queues), name)
			out.Count(metrics.AMQPExchanges, uint64(exchanges), name)
			out.Count(metrics.AMQPBindings, uint64(bindings), name)
			out.Count(metrics.AMQPLetters, h.Moved.Load(), name, "routed")
			out.Count(metrics.AMQPLetters, h.Dropped.Load(), name, "dropped")
			out.Count(metrics.AMQPStore, 1, name, v.Messages)
			out.Count(metrics.AMQPStore, 1, name, v.Letters)
		}
	}
	for of, n := range g.unroutables.snapshot() {
		out.Count(metrics.AMQPExchangeUnroutable, n, of.vhost, of.exchange)
	}
	out.Count(metrics.AMQPOpened, uint64(g.numbers.Load()))
	out.Count(metrics.AMQPPublished, g.counts.published.Load())
	out.Count(metrics.AMQPUnroutable, g.counts.unroutable.Load())
	out.Count(metrics.AMQPReturned, g.counts.returned.Load())
	out.Count(metrics.AMQPRefused, g.counts.refused.Load())
	out.Count(metrics.AMQPGivenUp, g.counts.givenUp.Load())
	out.Count(metrics.AMQPOptimistic, g.counts.optimistic.committed.Load(), "won")
	out.Count(metrics.AMQPOptimistic, g.counts.optimistic.aborted.Load(), "lost")
	out.Count(metrics.AMQPDelivered, g.counts.delivered.Load())
	out.Count(metrics.AMQPErrors, g.counts.channelErrors.Load(), "channel")
	out.Count(metrics.AMQPErrors, g.counts.connectionErrors.Load(), "connection")
}
