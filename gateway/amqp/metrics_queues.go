package amqp

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/metrics"
)

// queuesOfView is how many queues a scrape looks up in one view. Publishes may wait behind a long one.
const queuesOfView = 1000

// scrapedQueue is a queue that may get series of its own.
type scrapedQueue struct {
	*queueStats
	vhost   string
	purpose queuePurpose
}

// rank orders the queues for the places of a scrape. Those that can raise an alert come first.
func (q scrapedQueue) rank() int {
	switch {
	case q.backlog.Pending > 0 && q.purpose == "":
		return 0
	case q.backlog.Pending > 0:
		return 1
	case !q.Temporary():
		return 2
	}
	return 3
}

// collectQueues reports the queues and the waiting letters of the virtual hosts that this server leads.
func (g *gateway) collectQueues(out *metrics.Scrape, read metrics.ReadBacklogs) {
	var all []scrapedQueue
	hosts, unlisted, letters := g.virtualHosts(), map[string]uint64{}, letterGauges{}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		h := hosts[name].known()
		if h == nil {
			continue
		}
		durables, leads := read(h.Messages)
		if !leads {
			continue
		}
		queues := queuesAmong(h, durables)
		purposes := purposesOf(h, queues)
		for i := range queues {
			all = append(all, scrapedQueue{&queues[i], name, purposes[queues[i].ID]})
		}
		unlisted[name] = 0
		letters.addBuffers(h, durables)
		unsorted, _ := read(h.Letters)
		for _, b := range unsorted {
			letters.add(letterLabels{vhost: name}, letterGauge{b.Pending, b.OldestAge})
		}
	}
	listed, rest := chooseQueues(all, metrics.MaxQueues)
	for _, q := range listed {
		q.report(out)
	}
	for _, q := range rest {
		unlisted[q.vhost]++
	}
	for name, n := range unlisted {
		out.Count(metrics.AMQPUnlisted, n, name)
	}
	letters.limit(metrics.MaxQueues)
	for of, gauge := range letters {
		out.Count(metrics.AMQPWaitingLetters, gauge.count, of.vhost, of.queue, of.target)
		out.Value(metrics.AMQPOldestLetter, gauge.oldest.Seconds(), of.vhost, of.queue, of.target)
	}
}

// queuesAmong returns the queues that have one of the durables, in their order.
func queuesAmong(h *vhost.Host, durables []metrics.Backlog) []queueStats {
	queues := make([]queueStats, 0, len(durables))
	names := make(map[string]bool, len(durables)) // between two views, a new queue may take the name of a deleted one
	for part := range slices.Chunk(durables, queuesOfView) {
		h.View(func(t *topology.Topology) {
			for _, b := range part {
				id := queuename.IDOf(b.Durable)
				if q := t.QueueByID(id); t.Alive(id) && q.DurableName() == b.Durable && !names[q.Name] {
					names[q.Name] = true
					queues = append(queues, queueStats{q, t.Consumers(id), b})
				}
			}
		})
	}
	return queues
}

// chooseQueues splits the queues into those with series of their own, and the rest. Equal queues keep their order, so the choice seldom changes.
func chooseQueues(all []scrapedQueue, places int) (listed, rest []scrapedQueue) {
	if len(all) <= places {
		return all, nil
	}
	slices.SortStableFunc(all, func(a, b scrapedQueue) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.backlog.OldestAge, a.backlog.OldestAge))
	})
	return all[:places], all[places:]
}

func (q scrapedQueue) report(out *metrics.Scrape) {
	out.Count(metrics.AMQPQueueReady, q.backlog.Ready, q.vhost, q.Name)
	out.Count(metrics.AMQPQueueUnacked, q.backlog.Unacked, q.vhost, q.Name)
	out.Count(metrics.AMQPQueueConsumers, uint64(q.consumers), q.vhost, q.Name)
	out.Value(metrics.AMQPQueueOldest, q.backlog.OldestAge.Seconds(), q.vhost, q.Name)
	out.Count(metrics.AMQPQueueAcknowledged, q.backlog.Acknowledged, q.vhost, q.Name)
	if q.DeadLetters {
		out.Count(metrics.AMQPQueueLetters, q.unacknowledged(), q.vhost, q.Name)
		out.Value(metrics.AMQPQueueDropped, float64(q.DroppedLetters), q.vhost, q.Name)
	} else if !q.Temporary() {
		out.Count(metrics.AMQPQueueDiscarded, q.unacknowledged(), q.vhost, q.Name)
	}
	if q.purpose != "" {
		out.Count(metrics.AMQPQueuePurpose, 1, q.vhost, q.Name, string(q.purpose))
	}
}

// letterGauges has the waiting letters of a scrape.
type letterGauges map[letterLabels]letterGauge

type letterLabels struct{ vhost, queue, target string }

type letterGauge struct {
	count  uint64
	oldest time.Duration
}

func (all letterGauges) add(of letterLabels, g letterGauge) {
	all[of] = letterGauge{all[of].count + g.count, max(all[of].oldest, g.oldest)}
}

// addBuffers adds the dead-letter buffers among some durables. A dead-letter buffer outlasts its queues, and then has only the beginnings of their names.
func (all letterGauges) addBuffers(h *vhost.Host, durables []metrics.Backlog) {
	for _, b := range durables {
		found, ok := deadletter.Parse(b.Durable)
		if !ok || found == deadletter.Delayed() {
			continue
		}
		of := letterLabels{h.Name, found.From, found.To}
		h.View(func(t *topology.Topology) {
			if q := t.QueueByID(found.FromID); q != nil {
				of.queue = q.Name
			}
			if q := t.QueueByID(found.ToID); q != nil {
				of.target = q.Name
			}
		})
		all.add(of, letterGauge{b.Pending, b.OldestAge})
	}
}

// limit keeps the series with the oldest letters. It adds the others to the series of their virtual host.
func (all letterGauges) limit(places int) {
	if len(all) <= places {
		return
	}
	order := slices.SortedFunc(maps.Keys(all), func(a, b letterLabels) int { return cmp.Compare(all[b].oldest, all[a].oldest) })
	for _, of := range order[places:] {
		g := all[of]
		delete(all, of)
		all.add(letterLabels{vhost: of.vhost}, g)
	}
}
