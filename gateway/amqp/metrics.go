package amqp

import (
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/metrics"
)

// collect reports the metrics of the door. It never waits for a cluster.
func (d *door) collect(out *metrics.Scrape) {
	type use struct{ connections, blocked, channels, consumers uint64 }
	hosts, uses := d.virtualHosts(), map[*virtualHost]use{}
	for _, c := range d.openConnections() {
		u := uses[c.vhost]
		u.connections++
		if c.blocked.Load() {
			u.blocked++
		}
		for _, l := range c.lanes() {
			if ch, open := l.sight(amqpview.Origin{}); open {
				u.channels, u.consumers = u.channels+1, u.consumers+uint64(ch.Consumers)
			}
		}
		uses[c.vhost] = u
	}
	for name, v := range hosts {
		out.Count(metrics.AMQPConnections, uses[v].connections, name)
		out.Count(metrics.AMQPBlocked, uses[v].blocked, name)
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
	for of, n := range d.unroutables.snapshot() {
		out.Count(metrics.AMQPExchangeUnroutable, n, of.vhost, of.exchange)
	}
	out.Count(metrics.AMQPOpened, uint64(d.numbers.Load()))
	out.Count(metrics.AMQPPublished, d.counts.published.Load())
	out.Count(metrics.AMQPUnroutable, d.counts.unroutable.Load())
	out.Count(metrics.AMQPReturned, d.counts.returned.Load())
	out.Count(metrics.AMQPRefused, d.counts.refused.Load())
	out.Count(metrics.AMQPGivenUp, d.counts.givenUp.Load())
	out.Count(metrics.AMQPBets, d.counts.bets.won.Load(), "won")
	out.Count(metrics.AMQPBets, d.counts.bets.lost.Load(), "lost")
	out.Count(metrics.AMQPDelivered, d.counts.delivered.Load())
	out.Count(metrics.AMQPErrors, d.counts.channelErrors.Load(), "channel")
	out.Count(metrics.AMQPErrors, d.counts.connectionErrors.Load(), "connection")
}
