package amqp

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/metrics"
)

// oldestAge returns the age of the first message of a durable. It is 0 if there is none.
func oldestAge(d *client.DurableInfo) time.Duration {
	if d.FirstStamp == 0 {
		return 0
	}
	return max(time.Since(time.Unix(0, d.FirstStamp)), 1)
}

// backlogOf returns the figures by which the metrics judge a queue.
func backlogOf(d *client.DurableInfo) metrics.Backlog {
	return metrics.Backlog{
		Durable: d.Name, Pending: d.Pending, Ready: vhost.Ready(d), Unacked: d.Unacked, OldestAge: oldestAge(d), Expiring: d.FirstExpires,
		Acknowledged: d.Acked, Failed: d.Dropped.Failed, Expired: d.Dropped.Expired, Discarded: d.Dropped.Discarded,
		Paused: d.Paused, Suspended: d.Suspended,
	}
}

// statsOf returns the queues that have one of the durables.
func statsOf(h *vhost.Host, durables []*client.DurableInfo) []queueStats {
	backlogs := make([]metrics.Backlog, len(durables))
	for i, d := range durables {
		backlogs[i] = backlogOf(d)
	}
	return queuesAmong(h, backlogs)
}

// notice returns the kind of notice that the messages of a queue deserve, or "". A suspension explains why they wait, so it leaves only Parked.
func (q *queueStats) notice(p queuePurpose) string {
	b := health.Backlog{Subscribers: uint64(q.consumers), Ready: q.backlog.Ready}
	if q.consumers > 0 || p == "" { // the others are meant to keep their messages
		b.Paused = q.backlog.Paused
		b.Age = q.backlog.OldestAge
		b.Suspended = q.backlog.Suspended
	}
	switch b.State() {
	case health.Paused:
		return amqpview.Paused
	case health.NoSubscriber:
		return unreadNotices[p]
	case health.Stuck:
		return amqpview.Stuck
	}
	return ""
}

// unreadNotices has the notice for a queue without consumers. One that delays messages needs none.
var unreadNotices = map[queuePurpose]string{"": amqpview.NoConsumer, purposeParking: amqpview.Parked}

// addDetails gives details to the queues whose durables are known.
func addDetails(ctx context.Context, h *vhost.Host, all []*countedQueue, ways bool) error {
	prefix := deadletter.Prefix
	if slices.ContainsFunc(all, func(c *countedQueue) bool { return c.consumers == 0 && c.ready+c.unacked > 0 }) {
		prefix = "" // only such a queue needs its purpose, which depends on all others
	}
	durables, err := h.Durables(ctx, h.Messages, prefix)
	if err != nil {
		return err
	}
	var purposes map[string]queuePurpose
	if prefix == "" {
		purposes = purposesOf(h, statsOf(h, durables))
	}
	for _, c := range all {
		if c.info == nil {
			continue
		}
		s, p := queueStats{Queue: c.Queue, consumers: int(c.consumers), backlog: backlogOf(c.info)}, purposes[c.ID]
		c.oldest = s.backlog.OldestAge
		c.detail = &amqpview.QueueDetail{
			OldestAge: c.oldest, Arrived: c.info.Matched, Acknowledged: c.info.Acked, Delays: p == purposeDelay, Notice: s.notice(p),
		}
		if ways {
			c.detail.DeadLetters = deadLetterRoutes(h, c.Queue)
			waiting := slices.DeleteFunc(waitingIn(h, durables), func(w amqpview.WaitingLetters) bool { return w.From != c.Name && w.To != c.Name })
			c.detail.DeadLetters.Waiting = waiting[:min(len(waiting), amqpview.MaxNames)]
		}
	}
	return nil
}

func deadLetterTargetOf(q *topology.Queue) deadLetterTarget {
	if q.DeadKey == nil {
		return deadLetterTarget{exchange: q.DeadExchange, anyKey: true}
	}
	return deadLetterTarget{exchange: q.DeadExchange, key: *q.DeadKey}
}

// deadLetterRoutes follows the dead letters of a queue, and finds the queues whose letters can reach it.
func deadLetterRoutes(h *vhost.Host, q *topology.Queue) *amqpview.LetterWays {
	ways := new(amqpview.LetterWays)
	var all []*topology.Queue
	h.View(func(t *topology.Topology) {
		all, ways.ExchangeMissing = slices.Collect(t.AllQueues()), q.DeadLetters && t.Exchange(q.DeadExchange) == nil
	})
	graph, leadsHere := exchangeGraph{host: h}, map[deadLetterTarget]bool{}
	var targets map[string]bool
	if q.DeadLetters {
		ways.Exchange, ways.RoutingKey, targets = &q.DeadExchange, q.DeadKey, graph.queuesBehind(map[deadLetterTarget]bool{deadLetterTargetOf(q): true})
	}
	var from, to []string
	for _, other := range all {
		if targets[other.ID] {
			to = append(to, other.Name)
		}
		if !other.DeadLetters {
			continue
		}
		exit := deadLetterTargetOf(other)
		if _, known := leadsHere[exit]; !known {
			leadsHere[exit] = graph.queuesBehind(map[deadLetterTarget]bool{exit: true})[q.ID]
		}
		if leadsHere[exit] {
			from = append(from, other.Name)
		}
	}
	ways.From, ways.To = firstNames(from), firstNames(to)
	return ways
}

func firstNames(all []string) amqpview.Names {
	slices.Sort(all)
	return amqpview.Names{Names: append([]string{}, all[:min(len(all), amqpview.MaxNames)]...), Total: len(all)}
}

// waitingIn describes the dead-letter buffers with letters among some durables, the oldest first.
func waitingIn(h *vhost.Host, durables []*client.DurableInfo) (rows []amqpview.WaitingLetters) {
	for _, d := range durables {
		x, ok := deadletter.Parse(d.Name)
		if !ok || d.Pending == 0 || x == deadletter.Delayed() {
			continue
		}
		h.View(func(t *topology.Topology) { // a dead-letter buffer has only the beginning of a long name
			if q := t.QueueByID(x.FromID); q != nil {
				x.From = q.Name
			}
			if q := t.QueueByID(x.ToID); q != nil {
				x.To = q.Name
			}
		})
		rows = append(rows, amqpview.WaitingLetters{From: x.From, To: x.To, Messages: d.Pending, Age: oldestAge(d), StoredAs: d.Name})
	}
	slices.SortFunc(rows, func(a, b amqpview.WaitingLetters) int {
		return cmp.Or(cmp.Compare(b.Age, a.Age), cmp.Compare(a.StoredAs, b.StoredAs))
	})
	return rows
}

// heldIDs returns the ids of the first messages that each consumer of a queue holds, or of any queue for "". The caller holds the lock.
func (ch *channel) heldIDs(queue string) map[*subscription][]string {
	ids := map[*subscription][]string{}
	if !slices.ContainsFunc(slices.Collect(maps.Values(ch.mu.consumers)), func(k *consumer) bool { return queue == "" || k.queue == queue }) {
		return ids
	}
	for d := range ch.mu.state.Held() {
		if len(ids[d.sub]) < amqpview.MaxHeld {
			ids[d.sub] = append(ids[d.sub], strconv.FormatUint(uint64(d.ID()), 10))
		}
	}
	return ids
}
